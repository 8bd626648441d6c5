"""Configuration for build tools, Docker and MCP clients."""

from __future__ import annotations

import json
from collections.abc import Sequence

from hexhub.domain.catalog import snippets as dependencies
from hexhub.formats.git import git_names
from hexhub.schema import Release
from hexhub.snippets import commands, recipes, setup_script
from hexhub.snippets.target import Target


def mix_dependency(target: Target) -> str:
    """The mix.exs dependency entry for the target package."""
    return dependencies.mix(target.repository, target.package, target.package, target.version)


def organization_dependency(target: Target) -> str:
    """The same entry as it is written for a hex.pm organization."""
    return f'{{:{target.package}, "~> 1.0", organization: "{target.repository}"}}'


def mix_selector(target: Target) -> str:
    """The lines with which a mix project selects the hub's profile."""
    return setup_script.render_file(setup_script.MIX_SELECTOR, target.url)


def rebar3_selector(target: Target) -> str:
    """The lines with which a rebar3 project selects the hub's profile."""
    return setup_script.render_file(setup_script.REBAR3_SELECTOR, target.url)


def mix_publish_guard(target: Target) -> str:
    """The project option that prevents publishing to hex.pm in a project without a selector."""
    return f"""\
aliases: [
  "hex.publish": [
    fn _ ->
      if System.get_env("HEX_API_URL", "https://hex.pm") =~ "//hex.pm" do
        Mix.raise("Publish with the command on {target.url}/setup/plain")
      end
    end,
    "hex.publish"
  ]
],"""


def mix_package(target: Target) -> str:
    """The project option that makes every release private, even without `--organization`."""
    return (
        f'package: [organization: "{target.repository}", licenses: ["Proprietary"], links: %{{}}],'
    )


def gleam_dependency(target: Target) -> str:
    """The gleam.toml Git dependency for the target package."""
    url = git_names.remote_url(target.url, target.repository, target.package)
    return f'{target.package} = {{ git = "{url}", ref = "{git_names.tag(target.version)}" }}'


def gleam_dependencies(url: str, release: Release, pinned: Sequence[Release] | None) -> str:
    """The gleam.toml entries for a release. `pinned` is the result of `pins.select`."""
    lines = [
        gleam_dependency(Target(url, each.repository, package=each.package, version=each.version))
        for each in pinned or [release]
    ]
    if pinned is None:
        lines.append(
            "# Incomplete: no compatible Gleam releases of its dependencies were found"
            " among those you can fetch."
        )
    return "\n".join(lines)


def rebar3_dependency(target: Target) -> str:
    """The rebar.config terms for the target package, and for its organization."""
    deps = f"{{deps, [{dependencies.rebar(target.package, target.package, target.version)}]}}."
    return f"{deps}\n{{hex, [{_rebar3_organization(target)}]}}." if target.private else deps


def rebar3_plugin(target: Target) -> str:
    """The rebar.config entries for the publishing plugin."""
    organization = f", {_rebar3_organization(target)}" if target.private else ""
    plugin = '{rebar3_hex, "~> 7.6"}'
    return f"{{project_plugins, [{plugin}]}}.\n{{hex, [{{doc, edoc}}{organization}]}}."


def _rebar3_organization(target: Target) -> str:
    return f'{{repos, [#{{name => <<"hexpm:{target.repository}">>}}]}}'


def rebar3_repository(target: Target) -> str:
    """The entry of a project that lists its repositories itself. A second `hex` term is ignored."""
    fields = {
        "name": target.repository,
        "api_url": f"{target.url}/api",
        "api_repository": target.repository,
        "repo_url": f"{target.url}/repos/{target.repository}",
        "repo_public_key": target.public_key.strip(),
    }
    entries = ",\n".join(f'  {name} => <<"{value}">>' for name, value in fields.items())
    return f"{{hex, [{{doc, edoc}}, {{repos, [#{{\n{entries}\n}}]}}]}}."


def mirror_dockerfile(target: Target) -> str:
    """Dockerfile steps that fetch dependencies through the mirror."""
    return (
        f"ENV {commands.mirror_variables(target)}\n"
        f"RUN {' && '.join(recipes.install_builds(target, is_configured=True))}\n"
        f"RUN {recipes.use_mirror(target)} && mix deps.get"
    )


def _mcp_servers(target: Target, variable: str) -> dict[str, object]:
    headers = {"Authorization": f"Bearer ${{{variable}}}"}
    return {"hexhub": {"type": "http", "url": f"{target.url}/mcp", "headers": headers}}


def mcp(target: Target) -> str:
    """The JSON that registers the hub with an MCP client."""
    return json.dumps({"mcpServers": _mcp_servers(target, "HUB_MCP_KEY")}, indent=2)


def mcp_cursor(target: Target) -> str:
    """The MCP configuration in Cursor's variable syntax."""
    return json.dumps({"mcpServers": _mcp_servers(target, "env:HUB_MCP_KEY")}, indent=2)


def mcp_vscode(target: Target) -> str:
    """The MCP configuration for VS Code, which prompts for the key."""
    prompt = {"type": "promptString", "id": "hub-key", "description": "API key", "password": True}
    servers = _mcp_servers(target, "input:hub-key")
    return json.dumps({"inputs": [prompt], "servers": servers}, indent=2)
