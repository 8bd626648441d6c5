"""Dependency declarations for each build tool."""

from __future__ import annotations

import re

from hexhub.formats.packages.version import Version
from hexhub.schema import PUBLIC, Release

PLAIN_ATOM = re.compile(r"[a-z][A-Za-z0-9_]*")


def configs(
    repository: str, name: str, app: str, version: str, *, overrides: bool = False
) -> dict[str, object]:
    """Return the `configs` of an API response: `mix.exs`, `rebar.config` and `erlang.mk`."""
    where = "" if repository == PUBLIC else f', organization: "{repository}"'
    return {
        "mix.exs": _mix(name, app, version, where, overrides=overrides),
        "rebar.config": rebar(name, app, version),
        "erlang.mk": erlang_mk(name, version),
    }


def dependency_snippets(
    release: Release,
    *,
    local: bool,
    gleam_git: str | None = None,
    below: str | None = None,
    overrides: bool = False,
) -> list[tuple[str, str]]:
    """The dependency line for each build tool; the package's own tools come first.

    Version ranges exclude `below` and everything above it. `overrides` is for a private fork.
    """
    name, app, version = release.package, release.app, release.version
    lines = [
        ("mix.exs", mix(release.repository, name, app, version, below, overrides=overrides)),
        ("rebar.config", rebar(name, app, version)),
    ]
    # Gleam accepts only hex.pm's signature, and the erlang.mk line cannot name an organization.
    if not local:
        lines.append(("gleam.toml", gleam(name, version, below)))
    elif gleam_git is not None:
        lines.append(("gleam.toml", gleam_git))
    if release.repository == PUBLIC:
        lines.append(("erlang.mk", erlang_mk(name, version)))
    first = {"rebar3": "rebar.config", "gleam": "gleam.toml", "make": "erlang.mk"}
    wanted = "mix.exs"
    if "mix" not in release.build_tools:
        wanted = next((first[tool] for tool in release.build_tools if tool in first), wanted)
    return sorted(lines, key=lambda line: line[0] != wanted)


def mix(
    repository: str,
    name: str,
    app: str,
    version: str,
    below: str | None = None,
    *,
    overrides: bool = False,
) -> str:
    """Return a mix.exs dependency, for a client with one named repository per organization."""
    where = "" if repository == PUBLIC else f', repo: "{repository}"'
    return _mix(name, app, version, where, below, overrides=overrides)


def mix_with_organization(release: Release, below: str | None, *, overrides: bool) -> str:
    """Return a mix.exs dependency, for a client on which this hub replaces hex.pm."""
    where = f', organization: "{release.repository}"'
    return _mix(release.package, release.app, release.version, where, below, overrides=overrides)


def _mix(
    name: str,
    app: str,
    version: str,
    where: str,
    below: str | None = None,
    *,
    overrides: bool = False,
) -> str:
    other = f", hex: {_mix_atom(name)}" if app != name else ""
    if overrides:
        return f'{{{_mix_atom(app)}, "== {version}"{other}{where}, override: true}}'
    bound = f" and < {below.partition('+')[0]}" if below else ""
    return f'{{{_mix_atom(app)}, "{mix_requirement(version)}{bound}"{other}{where}}}'


def rebar(name: str, app: str, version: str) -> str:
    """Return a rebar.config dependency."""
    if app != name:
        return f'{{{_erlang_atom(app)}, "{version}", {{pkg, {name}}}}}'
    return f'{{{name}, "{version}"}}'


def erlang_mk(name: str, version: str) -> str:
    """Return an erlang.mk dependency."""
    return f"dep_{name} = hex {version}"


def gleam(name: str, version: str, below: str | None = None) -> str:
    """A dependency in gleam.toml: up to the next version that may be incompatible."""
    parsed = Version.parse(version)
    plain = version.partition("+")[0]
    above = f"{parsed.major + 1}.0.0" if parsed.major else f"0.{parsed.minor + 1}.0"
    limit = below.partition("+")[0] if below else above
    return f'{name} = ">= {plain} and < {limit}"'


def _mix_atom(name: str) -> str:
    if PLAIN_ATOM.fullmatch(name):
        return f":{name}"
    escaped = re.sub(r'["\\]|#(?=\{)', r"\\\g<0>", name)
    return f':"{escaped}"'


def _erlang_atom(name: str) -> str:
    if PLAIN_ATOM.fullmatch(name):
        return name
    escaped = re.sub(r"['\\]", r"\\\g<0>", name)
    return f"'{escaped}'"


def mix_requirement(version: str) -> str:
    """`~> 1.2`, `~> 0.1.2`, or the whole version for a pre-release."""
    parsed = Version.parse(version)
    if parsed.pre:
        return f"~> {version.partition('+')[0]}"
    if parsed.major == 0:
        return f"~> 0.{parsed.minor}.{parsed.patch}"
    return f"~> {parsed.major}.{parsed.minor}"
