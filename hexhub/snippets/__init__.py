"""The commands and configuration that users copy from the web UI, emails, the CLI and the manual.

`recipes` has each tool's complete setup. Every other snippet performs one action on one repository.
Tests enumerate `CATALOG` and pass every entry to the tool that consumes it.

Each client command names the hub explicitly, because clients default to hex.pm and would send the
API key there. `tests/end_to_end/client_setup/test_complete_setup.py` runs the blocks that `/setup` serves.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from hexhub.snippets import (
    ci_workflows,
    commands,
    config_files,
    dependency_bots,
    recipes,
    setups,
)
from hexhub.snippets.lock_check import lock_check
from hexhub.snippets.setup_script import profile_name
from hexhub.snippets.target import KEY_PLACEHOLDER, Secret, Target, Vendor

__all__ = [
    "CATALOG",
    "KEY_PLACEHOLDER",
    "Secret",
    "Snippet",
    "Target",
    "Vendor",
    "profile_name",
    "render",
]


@dataclass(frozen=True, slots=True)
class Snippet:
    """A catalog entry. `file` is where the text belongs; it is empty for a shell command."""

    template: Callable[[Target], str]
    file: str = ""

    @property
    def in_project(self) -> bool:
        """Whether the text will be committed, and possibly published with a package."""
        return bool(self.file) and not self.file.startswith("~")


def _plain(form: Callable[[str, Target], str], target: Target) -> str:
    return form("mix", target.with_plain_setup())


CATALOG = {
    **{
        f"{tool}-{form.__name__}": Snippet(partial(form, tool), file)
        for tool in setups.TOOLS
        for form, file in (
            (setups.laptop, ""),
            (setups.undo, ""),
            (setups.project, ""),
            (setups.docker, "Dockerfile"),
            (setups.ci, ""),
        )
    },
    "plain-laptop": Snippet(partial(_plain, setups.laptop)),
    "plain-undo": Snippet(partial(_plain, setups.undo)),
    "plain-docker": Snippet(partial(_plain, setups.docker), "Dockerfile"),
    "plain-ci": Snippet(partial(_plain, setups.ci)),
    "mix-nix": Snippet(setups.nix, "package.nix"),
    "profile": Snippet(recipes.laptop_profile),
    "profile-machine": Snippet(commands.profile_machine),
    "profile-status": Snippet(commands.profile_status),
    "mix-selector": Snippet(config_files.mix_selector, "mix.exs"),
    "mix-publish-guard": Snippet(config_files.mix_publish_guard, "mix.exs"),
    "mix-package": Snippet(config_files.mix_package, "mix.exs"),
    "rebar3-selector": Snippet(config_files.rebar3_selector, "rebar.config.script"),
    "mix-repository": Snippet(commands.mix_repository),
    "mix-upstream": Snippet(commands.mix_upstream),
    "mix-dependency": Snippet(config_files.mix_dependency, "mix.exs"),
    "mix-publish": Snippet(commands.mix_publish),
    "mix-publish-docs": Snippet(commands.mix_publish_docs),
    "mix-revert": Snippet(commands.mix_revert),
    "mix-retire": Snippet(commands.mix_retire),
    "mix-owner": Snippet(commands.mix_owner),
    "mix-policy": Snippet(commands.mix_policy),
    "mix-replace-key": Snippet(commands.mix_replace_key),
    "organization-dependency": Snippet(config_files.organization_dependency, "mix.exs"),
    "rebar3-refresh": Snippet(commands.rebar3_refresh),
    "rebar3-repository": Snippet(config_files.rebar3_repository, "rebar.config"),
    "rebar3-dependency": Snippet(config_files.rebar3_dependency, "rebar.config"),
    "rebar3-plugin": Snippet(config_files.rebar3_plugin, "rebar.config"),
    "rebar3-publish": Snippet(commands.rebar3_publish),
    "gleam-dependency": Snippet(config_files.gleam_dependency, "gleam.toml"),
    "gleam-publish": Snippet(commands.gleam_publish),
    "gleam-publish-curl": Snippet(commands.gleam_publish_curl),
    "gleam-trusted": Snippet(ci_workflows.gleam_trusted),
    "github-fetch": Snippet(ci_workflows.github_fetch, ".github/workflows/ci.yml"),
    "github-publish": Snippet(ci_workflows.github_publish, ".github/workflows/publish.yml"),
    "github-docs": Snippet(ci_workflows.github_docs, ".github/workflows/docs.yml"),
    "github-trusted": Snippet(ci_workflows.github_trusted, ".github/workflows/publish.yml"),
    "github-workload": Snippet(ci_workflows.github_workload, ".github/workflows/publish.yml"),
    "forgejo-trusted": Snippet(ci_workflows.forgejo_trusted, ".forgejo/workflows/publish.yml"),
    "gitlab-fetch": Snippet(ci_workflows.gitlab_fetch, ".gitlab-ci.yml"),
    "gitlab-publish": Snippet(ci_workflows.gitlab_publish, ".gitlab-ci.yml"),
    "gitlab-trusted": Snippet(ci_workflows.gitlab_trusted, ".gitlab-ci.yml"),
    "token-exchange": Snippet(ci_workflows.token_exchange),
    "lock-check": Snippet(lock_check),
    "api-search": Snippet(commands.api_search),
    "api-user": Snippet(commands.api_user),
    "renovate": Snippet(dependency_bots.renovate, "renovate.json"),
    "renovate-self-hosted": Snippet(dependency_bots.renovate_self_hosted, "config.js"),
    "dependabot": Snippet(dependency_bots.dependabot, ".github/dependabot.yml"),
    "mcp": Snippet(config_files.mcp, ".mcp.json"),
    "mcp-cursor": Snippet(config_files.mcp_cursor, ".cursor/mcp.json"),
    "mcp-vscode": Snippet(config_files.mcp_vscode, ".vscode/mcp.json"),
    "mcp-stdio": Snippet(commands.mcp_stdio),
    "mirror": Snippet(commands.mirror),
    "mirror-key": Snippet(commands.mirror_key),
    "sources-git": Snippet(commands.sources_git),
    "sources-install": Snippet(commands.sources_install),
    "mirror-builds": Snippet(commands.mirror_builds),
    "mirror-rebar3": Snippet(commands.mirror_rebar3),
    "mirror-docker": Snippet(config_files.mirror_dockerfile, "Dockerfile"),
    "organization-key": Snippet(commands.organization_key),
    "backup": Snippet(commands.backup),
}


def render(name: str, target: Target) -> str:
    """The text of a snippet. The template of a project file never receives the API key."""
    snippet = CATALOG[name]
    if snippet.in_project:
        target = replace(target, read_key=KEY_PLACEHOLDER, publish_key=KEY_PLACEHOLDER)
    return snippet.template(target).rstrip()
