"""The steps that send a whole build through the hub, for each tool. `setups` formats them.

Steps are shell commands that run in order, and stop at the first failure. Outside a laptop, they
read the API key from the variable HUB_KEY.

Only this module and `rebar3_script` decide how a tool is configured, from the hub's settings and
the reader's organizations.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from hexhub.formats import git_names
from hexhub.schema import PUBLIC
from hexhub.snippets import rebar3_script
from hexhub.snippets.target import Target

KEY = '"$HUB_KEY"'
SIGN_OUT = "mix hex.user deauth"
REBAR3_DIRECTORY = "~/.config/rebar3"
REBAR3_SCRIPT = f"{REBAR3_DIRECTORY}/rebar.config.script"
REBAR3_MARKER = "%% HexHub setup"
REBAR3_SIGN_IN = '"hexpm|oauth'
"""Matches the credentials in hex.config that rebar3 sends to whichever server is `hexpm`."""
GLEAM_KEY_FILE = "~/.hexhub-git-key"


@dataclass(frozen=True, slots=True)
class Recipe:
    """One tool's steps."""

    laptop: Sequence[str]
    """Configures a machine permanently, and stores the key."""
    undo: Sequence[str]
    job: Sequence[str]
    """Configures a machine that is deleted after the build, and can store the key."""
    image: Sequence[str]
    """Configures an image, without the key."""
    fetch: Sequence[str]
    """Fetches a project's dependencies on a configured machine."""
    image_fetch: Sequence[str]
    """The same in an image, where it must leave no key behind."""


def mix(target: Target) -> Recipe:
    """Return the steps for mix. They are the same for Hex 2.0 to 2.6."""
    install_hex, install_rebar3 = install_builds(target)
    private = [add_organization(target, name, KEY) for name in target.organizations]
    private += [add_vendor(target, each.name, each.fingerprint, KEY) for each in target.vendors]
    undo = [f"mix hex.repo remove {name}" for name in _private_names(target)]
    public, reset, authorize = [], [], []
    if replaces_hexpm(target):
        public = replace_hexpm(target)
        private = [*authenticate_hexpm(target, KEY), *private]
        # Hex sends stored credentials to whichever server is `hexpm`, and a mirror overrides that.
        sign_out = [SIGN_OUT, "mix hex.config api_key --delete"]
        mirrors = [f"mix hex.config {kind}mirror_url --delete" for kind in ("", "trusted_")]
        reset = [*sign_out, *mirrors]
        undo = [*sign_out, *undo, "mix hex.repo remove hexpm", "mix hex.config api_url --delete"]
        # For `organization:`. Not on a laptop, because Hex 2.6 keeps this for only 25 minutes.
        authorize = [
            f"mix hex.organization auth {name} --key {KEY}" for name in target.hexpm_organizations
        ]
    fetch = [*_git_settings(target, "mix.lock"), "mix deps.get"]
    if target.has_sources:
        # The libraries download what the hub lacks, as they would without it.
        *download, run = install_downloads(target)
        fetch += [*download, f"{{ {run} || echo 'The build will download the missing files.'; }}"]
    with_key = [*public, *private, *authorize]
    temporary = ['export HEX_HOME="$(mktemp -d)"', *with_key, *fetch, 'rm -r "$HEX_HOME"']
    key = [f"HUB_KEY={target.read_key}"] if private else []
    return Recipe(
        laptop=[*key, install_hex, *reset, *public, *private, install_rebar3],
        undo=undo,
        job=[install_hex, install_rebar3, *reset, *with_key],
        # Without the URLs, a later step would request private names from hex.pm.
        image=[install_hex, install_rebar3, *public],
        fetch=fetch,
        image_fetch=temporary if private else fetch,
    )


def _private_names(target: Target) -> list[str]:
    return [*target.organizations, *(vendor.name for vendor in target.vendors)]


def replaces_hexpm(target: Target) -> bool:
    """Whether mix fetches public packages from the hub. Without an upstream, it lacks hex.pm's."""
    return target.has_upstream or not target.private


def install_builds(target: Target) -> list[str]:
    """Return the commands that install Hex and rebar3. Elixir before 1.18 reads only HEX_MIRROR."""
    mirror = f"HEX_MIRROR={target.url} " if target.has_upstream else ""
    return [f"{mirror}mix local.{each} --force --if-missing" for each in ("hex", "rebar")]


def replace_hexpm(target: Target) -> list[str]:
    """Return the commands that make Hex use the hub in place of hex.pm.

    Hex sends credentials to the URL of `hexpm`, and to the stored API URL, where it exchanges keys
    and renews tokens. Both default to hex.pm, so both change before Hex receives a credential.
    """
    return [
        f"mix hex.config api_url {target.url}/api",
        f"mix hex.repo add hexpm {target.url}/repo --fetch-public-key {target.fingerprint}",
    ]


def authenticate_hexpm(target: Target, key: str) -> list[str]:
    """Return any command that follows `replace_hexpm`. Hex 2.6 fails if `add` has the key."""
    return [] if target.anonymous_read else [f"mix hex.repo set hexpm --auth-key {key}"]


def add_organization(target: Target, name: str, key: str) -> str:
    """Return the command that adds an organization. Hex 2.3 to 2.4.2 reject `repo: "hub:ORG"`."""
    return _add_repository(name, f"{target.url}/repos/{name}", target.fingerprint, key)


def add_vendor(target: Target, name: str, fingerprint: str, key: str) -> str:
    """Return the command that adds a mirrored repository, with its vendor's fingerprint."""
    return _add_repository(name, f"{target.url}/upstreams/{name}", fingerprint, key)


def _add_repository(name: str, url: str, fingerprint: str, key: str) -> str:
    return f"mix hex.repo add {name} {url} --fetch-public-key {fingerprint} --auth-key {key}"


def install_downloads(target: Target) -> list[str]:
    """Return the commands that install a project's precompiled NIFs and tools."""
    url = f"{target.url}/sources/-/install.exs"
    return ["script=$(mktemp)", f'curl -fsSo "$script" {url}', 'elixir "$script"']


def rebar3(target: Target) -> Recipe:
    """Return the steps for rebar3, which all write one script in its configuration directory."""
    create = [f"mkdir -p {REBAR3_DIRECTORY}", f"touch {REBAR3_DIRECTORY}/rebar.config"]
    from_environment = _rebar3_script(target, 'list_to_binary(os:getenv("HUB_KEY", ""))')
    credentials = f"{REBAR3_DIRECTORY}/hex.config"
    # The hub would receive hex.pm's credentials, and an older key would override the setup's.
    names = _private_names(target)
    entries = "|".join([REBAR3_SIGN_IN, *(f'"{name}"' for name in names)])
    checks = [
        _refuse_if(
            f"grep -qsE '{entries}' {credentials}",
            f"Remove the entries for {', '.join([*names, PUBLIC])} and OAuth from {credentials}, "
            "or delete the file, and run this again. They override this setup.",
        ),
        _refuse_if(
            f"test -e {REBAR3_SCRIPT} && ! grep -q '^{REBAR3_MARKER}' {REBAR3_SCRIPT}",
            f"Rename your {REBAR3_SCRIPT}, run this again, and merge the two.",
        ),
    ]
    signed_out = _refuse_if(
        f"grep -qsE '{REBAR3_SIGN_IN}' {credentials}",
        f"Remove the entries for hexpm and OAuth from {credentials}, or delete the file, "
        "and run this again. hex.pm would receive them.",
    )
    fetch = [*_git_settings(target, "rebar.lock"), "rebar3 get-deps"]
    return Recipe(
        laptop=[*checks, "umask 077", *create, _rebar3_script(target, f'<<"{target.read_key}">>')],
        undo=[f"grep -q '^{REBAR3_MARKER}' {REBAR3_SCRIPT}", signed_out, f"rm {REBAR3_SCRIPT}"],
        job=[*checks, *create, from_environment],
        image=[*checks, *create, from_environment],
        fetch=fetch,
        image_fetch=fetch,
    )


def _rebar3_script(target: Target, key: str) -> str:
    """Return the command that writes rebar3's global script, with the Erlang expression `key`."""
    lines = [REBAR3_MARKER, *rebar3_script.render(target, key)]
    quoted = "".join(f" \\\n  '{line}'" for line in lines)
    return f"printf '%s\\n' > {REBAR3_SCRIPT}{quoted}"


def gleam(target: Target) -> Recipe:
    """Return the steps for Gleam, which can fetch only Git dependencies from the hub."""
    laptop, undo, job = [], [], []
    if target.needs_key:
        laptop = [
            "umask 077",
            f"echo {target.read_key} > {GLEAM_KEY_FILE}",
            _git_credentials(target, "--global", f"$(cat {GLEAM_KEY_FILE})"),
        ]
        undo = [f"git config --global --unset credential.{target.url}.helper"]
        undo.append(f"rm {GLEAM_KEY_FILE}")
        job = [_git_credentials(target, "--global", "$HUB_KEY")]
    fetch = [*_git_settings(target, "manifest.toml"), "gleam deps download"]
    return Recipe(laptop, undo, job, image=job, fetch=fetch, image_fetch=fetch)


def _git_settings(target: Target, lock: str) -> list[str]:
    """Return the steps that make Git fetch public dependencies from the hub, in this shell only."""
    if not target.has_sources:
        return []
    auth = "" if target.anonymous_mirror else ' -H "Authorization: $HUB_KEY"'
    return [
        "settings=$(mktemp)",
        f'curl -fsS --retry 10{auth} $(test ! -f {lock} || echo -T {lock}) -o "$settings"'
        f" {target.url}/sources/-/gitconfig",
        *([_git_credentials(target, '-f "$settings"', "$HUB_KEY")] if auth else []),
        'export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=include.path GIT_CONFIG_VALUE_0="$settings"',
    ]


def _git_credentials(target: Target, file: str, key: str) -> str:
    """A helper rather than a header, which Git would also send to the target of a redirect."""
    helper = f"!f() {{ echo username={git_names.NETRC_LOGIN}; echo password={key}; }}; f"
    return f"git config {file} credential.{target.url}.helper '{helper}'"


def _refuse_if(condition: str, message: str) -> str:
    return f"if {condition}; then \\\n  echo '{message}'; exit 1; fi"
