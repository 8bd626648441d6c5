"""The steps that send a whole build through the hub, for each tool. `setups` formats them.

Steps are shell commands that run in order, and stop at the first failure. Outside a laptop, they
read the API key from the variable HUB_KEY.

mix and rebar3 use `setup_script`, whose profile replaces hex.pm. mix also has the plain setup, which
uses only Hex's own commands, and is the default on a hub without an upstream.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from hexhub.formats.git import git_names
from hexhub.snippets import setup_script
from hexhub.snippets.target import KEY_PLACEHOLDER, Target

KEY = '"$HUB_KEY"'
IMAGE_SCRIPT = "/var/tmp/hexhub-setup"
IMAGE_PROFILE = "/var/tmp/hexhub"
"""Writable by any user. ENV cannot refer to the home directory."""
MIX_IMAGE_FETCH = "mix deps.get ${MIX_ENV:+--only $MIX_ENV}"
GLEAM_KEY_FILE = "~/.hexhub-git-key"
"""The prefix of each hub's file. Up to 0.7.0, all hubs shared a file of this name."""


@dataclass(frozen=True, slots=True)
class Recipe:
    """One tool's steps."""

    laptop: Sequence[str]
    """Configures a machine permanently, and stores the key."""
    undo: Sequence[str]
    project: Sequence[str]
    """Fetches a project's dependencies and allowed sources on a configured laptop."""
    job: Sequence[str]
    """Configures a machine that is deleted after the build, and fetches."""
    image_fetch: Sequence[str]
    """Fetches in an image, and leaves no key behind."""
    image: Sequence[str] = ()
    """Configures an image first, without the key."""
    image_downloads: Mapping[str, str] = field(default_factory=dict)
    """The path for each URL. Slim images lack curl."""
    image_variables: Mapping[str, str] = field(default_factory=dict)
    configure: Sequence[str] = ()
    """Configures a disposable shell for a builder that provides the tools, and then fetches."""


def mix(target: Target) -> Recipe:
    """Return the steps for mix. They are the same for Hex 2.0 to 2.8."""
    if not replaces_hexpm(target):
        return _plain(target)
    # rebar3 downloads a dependency's plugins while compiling it, which then needs the key.
    with_key = [] if target.anonymous_read else ["mix deps.compile"]
    return _with_profile(target, "mix deps.get", [MIX_IMAGE_FETCH, *with_key])


def rebar3(target: Target) -> Recipe:
    """Return the steps for rebar3 3.19 to 3.28."""
    return _with_profile(target, "rebar3 get-deps", ["rebar3 get-deps"])


def _with_profile(target: Target, fetch: str, fetch_in_image: Sequence[str]) -> Recipe:
    saved, in_image = saved_script(target), f"escript {IMAGE_PROFILE}/hexhub-setup"
    arguments = _unattended_arguments(target)
    if target.has_sources:
        fetch_in_image = [f"{in_image} run {each}" for each in fetch_in_image]
        fetch = f"{saved} run {fetch}"
    return Recipe(
        laptop=[laptop_profile(target)],
        undo=[  # the first project's undo deletes the profile's copy
            f"script={_profile(target)}/hexhub-setup",
            f'[ -f "$script" ] || {{ script=$(mktemp); curl -fsS -o "$script" {target.url}/hexhub-setup; }}',
            'escript "$script" undo',
        ],
        project=[fetch],
        job=[*machine_profile(target), fetch],
        configure=machine_profile(target, " --no-install"),
        image_fetch=[
            f"escript {IMAGE_SCRIPT}{arguments} --dir {IMAGE_PROFILE}",
            f". {IMAGE_PROFILE}/env.sh",
            *fetch_in_image,
            f"{in_image} logout",
            f"chmod 755 {IMAGE_PROFILE}",  # for a later USER step; it no longer has a key
        ],
        image_downloads={f"{target.url}/hexhub-setup": IMAGE_SCRIPT},
        # Without them, a later step would request private names from hex.pm.
        image_variables={
            "HEX_HOME": IMAGE_PROFILE,
            "HEX_CDN": f"{target.url}/repo",
            "REBAR_GLOBAL_CONFIG_DIR": IMAGE_PROFILE,
            "REBAR_CACHE_DIR": f"{IMAGE_PROFILE}/cache",
        },
    )


def laptop_profile(target: Target) -> str:
    """Return the command that creates a laptop's profile. Without a key, it uses the browser."""
    key = "" if target.read_key == KEY_PLACEHOLDER else f"HUB_KEY={target.read_key} "
    # Never --public: a selector sends members to /setup before they have signed in.
    # The script offers to list the named organizations in rebar.config.
    named = () if target.other_organizations else target.organizations
    return " &&\n".join(_run_script(target, _name_organizations(named), key))


def machine_profile(target: Target, options: str = "") -> list[str]:
    """Return the commands that create a profile, and select it for every project."""
    arguments = _unattended_arguments(target) + options
    return [*_run_script(target, arguments), f". {_profile(target)}/env.sh"]


def saved_script(target: Target) -> str:
    """Return the command that starts the profile's copy of the script."""
    return f"escript {_profile(target)}/hexhub-setup"


def _profile(target: Target) -> str:
    return f"~/.hexhub/{setup_script.profile_name(target.url)}"


def _run_script(target: Target, arguments: str, variables: str = "") -> list[str]:
    return [
        f"curl -fsSO {target.url}/hexhub-setup",
        f"{variables}escript hexhub-setup{arguments}",
        "rm hexhub-setup",
    ]


def _unattended_arguments(target: Target) -> str:
    access = _name_organizations(target.organizations) if target.needs_key else " --public"
    return f"{access} --machine"


def _name_organizations(organizations: Sequence[str]) -> str:
    is_ambiguous = bool(organizations) and organizations[0] in setup_script.COMMANDS
    return (" setup" if is_ambiguous else "") + "".join(f" {name}" for name in organizations)


def _plain(target: Target) -> Recipe:
    mirror, undo, variables = [], [], {}
    if target.has_open_mirror:
        mirror, undo = [use_mirror(target)], ["mix hex.config mirror_url --delete"]
        variables = {"HEX_CDN": target.url}  # for the plugins of dependencies that rebar3 builds
    # Only the merged repository outlasts an outage of a day. It replaces `hexpm`, so it must not
    # meet a laptop's hex.pm sign-in, or a key, which Hex would exchange at hex.pm. A runner's
    # earlier `mirror_url` would override its URL.
    unattended, reset = mirror, []
    if target.has_open_mirror and not target.merged_needs_key:
        unattended = [_add_repository("hexpm", f"{target.url}/repo", target.fingerprint)]
        reset = undo
    exports = [f"export {name}={value}" for name, value in variables.items()]
    install = install_builds(target)
    add = [*_add_repositories(target, KEY), *unattended]
    fetch = [*_git_settings(target, "mix.lock"), "mix deps.get"]
    if target.has_sources:
        # The libraries download what the hub lacks, as they would without it.
        *download, run = install_downloads(target)
        fetch += [*download, f"{{ {run} || echo 'The build will download the missing files.'; }}"]
    in_image = [MIX_IMAGE_FETCH if step == "mix deps.get" else step for step in fetch]
    # In a project with a selector, Hex's commands would change the profile instead.
    personal = ["export HUB_PROFILE=off"] if target.prefers_plain else []
    return Recipe(
        laptop=[*personal, *_add_repositories(target, target.read_key), *mirror],
        undo=[
            *personal,
            *undo,
            *(f"mix hex.repo remove {name}" for name in _private_names(target)),
        ],
        project=[f"export HUB_KEY={target.read_key}", *fetch],
        job=[*exports, *install, *reset, *add, *fetch],
        configure=add,
        image=[*install, *unattended],
        image_fetch=['export HEX_HOME="$(mktemp -d)"', *add, *in_image, 'rm -r "$HEX_HOME"'],
        image_variables=variables,
    )


def use_mirror(target: Target) -> str:
    """Return the command that makes mix fetch public packages from the transparent mirror."""
    return f"mix hex.config mirror_url {target.url}"


def _add_repositories(target: Target, key: str) -> list[str]:
    vendors = [add_vendor(target, each.name, key) for each in target.vendors]
    return [*(add_organization(target, name, key) for name in target.organizations), *vendors]


def _private_names(target: Target) -> list[str]:
    return [*target.organizations, *(vendor.name for vendor in target.vendors)]


def replaces_hexpm(target: Target) -> bool:
    """Whether mix uses the profile. Without an upstream, that lacks hex.pm's packages."""
    return not target.prefers_plain and (target.has_upstream or not target.private)


def install_builds(target: Target, *, is_configured: bool = False) -> list[str]:
    """Return the commands that install Hex and rebar3 through the hub, from Elixir 1.15."""
    mirror = f"HEX_BUILDS_URL={target.url} " if target.has_upstream and not is_configured else ""
    return [f"{mirror}mix local.{each} --force --if-missing" for each in ("hex", "rebar")]


def add_organization(target: Target, name: str, key: str) -> str:
    """Return the command that adds an organization. Hex 2.3 to 2.4.2 reject `repo: "hub:ORG"`."""
    return _add_repository(name, f"{target.url}/repos/{name}", target.fingerprint, key)


def add_vendor(target: Target, name: str, key: str) -> str:
    """Return the command that adds a mirrored repository."""
    return _add_repository(name, target.vendor_url(name), target.fingerprint, key)


def _add_repository(name: str, url: str, fingerprint: str, key: str | None = None) -> str:
    command = f"mix hex.repo add {name} {url} --fetch-public-key {fingerprint}"
    return command if key is None else f"{command} --auth-key {key}"


def install_downloads(target: Target) -> list[str]:
    """Return the commands that install a project's precompiled NIFs and tools."""
    url = f"{target.url}/sources/-/install.exs"
    return ["script=$(mktemp)", f'curl -fsSo "$script" {url}', 'elixir "$script"']


def gleam(target: Target) -> Recipe:
    """Return the steps for Gleam, which can fetch only Git dependencies from the hub."""
    laptop, undo, job = [], [], []
    if target.needs_key:
        file = f"{GLEAM_KEY_FILE}-{setup_script.profile_name(target.url)}"
        laptop = [
            "umask 077",
            f"echo {target.read_key} > {file}",
            *_git_credentials(target, "--global", f"$(cat {file})"),
        ]
        undo = [
            f"git config --global --unset-all credential.{target.url}.helper",
            f"rm -f {file}",
            # Another hub's helper may still read the shared file.
            f"git config --list | grep -qF '{GLEAM_KEY_FILE})' || rm -f {GLEAM_KEY_FILE}",
        ]
        # With a second value, a job of 0.7.0 on the same runner could not set its helper.
        job = _git_credentials(target, "--global", "$HUB_KEY", exclusive=False)
    fetch = [*_git_settings(target, "manifest.toml"), "gleam deps download"]
    key = [] if target.anonymous_mirror else [f"export HUB_KEY={target.read_key}"]
    return Recipe(
        laptop, undo, project=[*key, *fetch], job=[*job, *fetch], image=job, image_fetch=fetch
    )


def _git_settings(target: Target, lock: str) -> list[str]:
    """Return the steps that make Git fetch public dependencies from the hub, in this shell only."""
    if not target.has_sources:
        return []
    auth = "" if target.anonymous_mirror else ' -H "Authorization: $HUB_KEY"'
    return [
        "settings=$(mktemp)",
        f'curl -fsS --retry 10{auth} $(test ! -f {lock} || echo -T {lock}) -o "$settings"'
        f" {target.url}/sources/-/gitconfig",
        *(_git_credentials(target, '-f "$settings"', "$HUB_KEY") if auth else []),
        'export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=include.path GIT_CONFIG_VALUE_0="$settings"',
    ]


def _git_credentials(target: Target, file: str, key: str, *, exclusive: bool = True) -> list[str]:
    """A helper rather than a header, which Git would also send to the target of a redirect."""
    helper = f"!f() {{ echo username={git_names.NETRC_LOGIN}; echo password={key}; }}; f"
    setting = f"credential.{target.url}.helper"
    if not exclusive:
        return [f"git config {file} --replace-all {setting} '{helper}'"]
    # The empty value resets the user's other helpers, which would store the key.
    return [
        f"git config {file} --replace-all {setting} ''",
        f"git config {file} --add {setting} '{helper}'",
    ]
