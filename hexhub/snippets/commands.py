"""Shell commands. Each names the hub: clients default to hex.pm and would send the API key there."""

from __future__ import annotations

from dataclasses import replace

from hexhub.formats.text.shell import quote_argument
from hexhub.snippets import recipes
from hexhub.snippets.target import KEY_PLACEHOLDER, Target


def _with_api(target: Target, command: str) -> str:
    return f"HEX_API_URL={target.url}/api HEX_API_KEY={target.publish_key} {command}"


def mix_task(target: Target, task: str) -> str:
    """A Hex task in the target's repository. Without `--organization` it acts on the public one."""
    return f"mix {task}" + (
        f" --organization {quote_argument(target.repository)}" if target.private else ""
    )


def profile_machine(target: Target) -> str:
    """The commands that select the hub's profile for every project in this shell."""
    return " &&\n".join(recipes.machine_profile(target))


def profile_status(target: Target) -> str:
    """The command that checks the profile and the current project."""
    return f"{recipes.saved_script(target)} status"


def mix_repository(target: Target) -> str:
    """The command that adds only this organization to mix."""
    return recipes.add_organization(target, target.repository, target.read_key)


def mix_upstream(target: Target) -> str:
    """The command that adds only this vendor's repository to mix."""
    return recipes.add_vendor(target, target.repository, target.read_key)


def mix_replace_key(target: Target) -> str:
    """The commands that replace retired signing keys in all of mix's repositories.

    The key is inline because an attacker who can use the old key can also intercept a download.
    Selecting by fingerprint covers every name and URL of the hub, and skips hex.pm's own key.
    """
    patterns = " ".join(f"-e {quote_argument(each)}" for each in target.retired_fingerprints)
    return (
        f"echo '{target.public_key.strip()}' > hub.pem\n"
        f"for repo in $(mix hex.repo list | grep -F {patterns} | cut -d' ' -f1); do\n"
        '  mix hex.repo set "$repo" --public-key hub.pem\n'
        "done"
    )


def rebar3_refresh(_target: Target) -> str:
    """The command that downloads and verifies rebar3's cached registry entries again."""
    return "rebar3 update"


def mirror_key(target: Target) -> str:
    """The command that pins this hub's public key on a hub that mirrors it."""
    return f"hexhub mirror key {quote_argument(target.fingerprint)}"


def mix_publish(target: Target) -> str:
    """The commands that publish a package to the hub with mix."""
    return _with_api(target, mix_task(target, "hex.publish") + " --yes")


def mix_publish_docs(target: Target) -> str:
    """The commands that publish only the documentation with mix."""
    return _with_api(target, mix_task(target, "hex.publish docs") + " --yes")


def mix_revert(target: Target) -> str:
    """The commands that revert the target release with mix."""
    # Without the option, Hex reverts in the organization that mix.exs names.
    version, repository = quote_argument(target.version), quote_argument(target.repository)
    return _with_api(target, f"mix hex.publish --revert {version} --organization {repository}")


def mix_retire(target: Target) -> str:
    """The commands that retire the target release with mix."""
    release = f"{quote_argument(target.package)} {quote_argument(target.version)}"
    task = f"hex.retire {release} invalid --message 'Use a later version'"
    return _with_api(target, mix_task(target, task))


def mix_owner(target: Target) -> str:
    """The command that adds a maintainer to the target package with mix."""
    task = f"hex.owner add {quote_argument(target.package)} USERNAME --level maintainer"
    return _with_api(target, mix_task(target, task))


def mix_policy(target: Target) -> str:
    """The command that selects a dependency policy in mix."""
    return (
        f"mix hex.config policy {quote_argument(target.repository)}/{quote_argument(target.policy)}"
    )


def rebar3_publish(target: Target) -> str:
    """The commands that publish a package to the hub with rebar3."""
    # This needs the version in `config_files.rebar3_plugin`. With rebar3 3.27.1 or later, an
    # earlier plugin crashes on a full repository name, and writes the keys to rebar3.crashdump.
    repository = f"hexpm:{target.repository}" if target.private else "hexpm"
    return _with_api(target, f"rebar3 hex publish --repo {repository} --yes")


GLEAM_EXPORT = "rm -rf build && gleam export hex-tarball"
"""An earlier version's tarball would otherwise receive this version's documentation."""


def gleam_publish(target: Target) -> str:
    """The commands that publish a Gleam package. `gleam publish` always connects to hex.pm."""
    hub = target.url + (" --hub-allow-http" if target.url.startswith("http:") else "")
    return (
        f"{GLEAM_EXPORT} && gleam docs build && \\\n"
        f"HEXHUB_API_KEY={target.publish_key} hexhub publish build/{target.package}-{target.version}.tar \\\n"
        f"  --hub {hub} --organization {quote_argument(target.repository)}"
        f" --docs build/dev/docs/{target.package}"
    )


def gleam_publish_curl(target: Target, key: str = KEY_PLACEHOLDER) -> str:
    """The commands that publish a Gleam package where `hexhub` is not installed."""
    prefix = f"/repos/{target.repository}" if target.private else ""
    return (
        f"{GLEAM_EXPORT} && \\\n"
        f'curl --fail-with-body --retry 3 -H "Authorization: {key}" -H "Content-Type: application/octet-stream" \\\n'
        f"  --data-binary @build/{target.package}-{target.version}.tar"
        f' "{target.url}/api{prefix}/publish"'
    )


def mirror_variables(target: Target) -> str:
    """The environment variables for rebar3's packages and for builds.

    HEX_MIRROR is never exported: rebar3 3.28 then replaces the URL of every repository, and stops
    verifying signatures.
    """
    return f"HEX_CDN={target.url} HEX_BUILDS_URL={target.url}"


def mirror(target: Target) -> str:
    """The commands that point mix and rebar3 at the mirror."""
    return f"export {mirror_variables(target)}\n{recipes.use_mirror(target)}"


def mirror_builds(target: Target) -> str:
    """The commands that install Hex and rebar3 through the hub."""
    return " && ".join(recipes.install_builds(target))


def mirror_rebar3(target: Target) -> str:
    """The command that fetches rebar3 dependencies through the mirror."""
    return f"HEX_CDN={target.url} rebar3 get-deps"


def sources_git(target: Target) -> str:
    """The commands that make Git fetch a project's public dependencies from the hub."""
    return (
        'for lock in mix.lock rebar.lock manifest.toml ""; do [ ! -f "$lock" ] || break; done\n'
        'curl -fsS --netrc-optional --retry 10 ${lock:+-T"$lock"} -o ~/.hexhub.gitconfig'
        f" {target.url}/sources/-/gitconfig &&\n"
        "git config --global --replace-all include.path ~/.hexhub.gitconfig hexhub.gitconfig"
    )


def sources_install(target: Target) -> str:
    """The command that installs a project's precompiled NIFs and tools."""
    return " && ".join(recipes.install_downloads(target))


def _api_get(target: Target, path: str, *, authenticated: bool) -> str:
    auth = f" -H 'Authorization: {KEY_PLACEHOLDER}'" if authenticated else ""
    # zsh treats an unquoted `?` as a file name pattern.
    return f"curl -H 'Accept: application/json'{auth} '{target.url}/api/{path}'"


def api_search(target: Target) -> str:
    """An example API request that searches for packages."""
    return _api_get(target, "packages?search=json", authenticated=target.needs_key)


def api_user(target: Target) -> str:
    """An example API request for the authenticated user."""
    return _api_get(target, "users/me", authenticated=True)


def mcp_stdio(target: Target) -> str:
    """The command that starts the MCP server on standard input and output."""
    return _with_api(replace(target, publish_key=KEY_PLACEHOLDER), "hexhub mcp")


def organization_key(target: Target) -> str:
    """The command that creates an organization's read-only key for CI."""
    name = target.repository
    return f"hexhub key create ci --org {name} --preset fetch"


def backup(_target: Target) -> str:
    """The command that creates a backup with a passphrase."""
    return "hexhub backup create hub.tar.gz --passphrase-file passphrase.txt"
