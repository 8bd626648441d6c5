"""The Erlang of rebar3's global configuration script. A shell quotes it, so it has no apostrophe."""

from __future__ import annotations

from collections.abc import Iterable

from hexhub.schema import PUBLIC
from hexhub.snippets.target import Target

ANY_ORGANIZATION = f'<<"{PUBLIC}:", _/binary>>'
ORGANIZATION_ENTRY = f'<<"{PUBLIC}:", O/binary>>'
"""Matches or builds the entry name of organization O."""


def render(target: Target, key: str) -> list[str]:
    """Return the script's lines, with the Erlang expression `key`.

    rebar3 ignores the URL in the entry of `hexpm`, and would send that entry's key to hex.pm. It
    reads `rebar_packages_cdn` for global plugins, and HEX_CDN, which overrides a project, for the
    rest. With HEX_MIRROR, rebar3 3.28 replaces every URL and verifies no signatures.
    """
    url = f"{target.url}/repo"
    access = "" if target.anonymous_read else ", repo_key => Key"
    # Last, because anyone can publish a private name on hex.pm.
    public = f'[Hub#{{name => <<"{PUBLIC}">>, repo_url => <<"{url}">>{access}}}]'
    groups = ["Private"] * target.private + ["Vendors"] * bool(target.vendors) + [public]
    return [
        f'os:putenv("HEX_CDN", "{url}"),',
        '[os:unsetenv("HEX_" ++ A ++ "MIRROR" ++ B) || A <- ["", "TRUSTED_"], B <- ["", "_URL"]],',
        *([f"Key = {key},"] if target.needs_key else []),
        f'Hub = #{{api_url => <<"{target.url}/api">>, {_public_key(target.public_key)}}},',
        'Project = case file:consult("rebar.config") of {ok, Terms} -> Terms; _ -> [] end,',
        "Entries = fun(Config) -> [R || {hex, H} <- Config, {repos, Rs} <- H, R <- Rs] end,",
        f"Global = [R || #{{name := {ANY_ORGANIZATION}}} = R <- Entries(CONFIG)],",
        "Elsewhere = [{N, R} || #{name := N, repo_url := U} = R <- Entries(Project) ++ Global,",
        f'  N /= <<"{PUBLIC}">>, string:prefix(U, "{target.url}/") == nomatch],',
        *(_select_organizations(target) if target.private else []),
        *(_organization_entries(target) if target.private else []),
        *(_vendor_entries(target) if target.vendors else []),
        f"Repos = {' ++ '.join(groups)},",
        # Another server must not receive the key. rebar3 merges entries by name, and an
        # organization's entry inherits the fields of `hexpm`.
        "Used = [R || #{name := N} = R <- Repos, not lists:keymember(N, 1, Elsewhere)] ++",
        f"  [maps:merge(#{{repo_key => undefined}}, R) || {{{ANY_ORGANIZATION}, R}} <- Elsewhere],",
        "Hex = [{repos, Used} | proplists:get_value(hex, CONFIG, [])],",
        f'Cdn = {{rebar_packages_cdn, "{url}"}},',
        "lists:keystore(hex, 1, lists:keystore(rebar_packages_cdn, 1, CONFIG, Cdn), {hex, Hex}).",
    ]


def _select_organizations(target: Target) -> list[str]:
    """Bind `Selected` to the organizations that the project lists, or else to the only one.

    rebar3 takes a package from the first repository that has its name. Any user can add the reader
    to an organization, so none of several is a safe default. Global plugins have no project, so
    the global rebar.config can list organizations too.
    """
    mirrored = [vendor.name for vendor in target.vendors if vendor.is_organization]
    without_vendors = f" -- {_binaries(mirrored)}" if mirrored else ""
    listed, default = "Entries(Project)", "Organizations"
    if target.other_organizations:
        listed += " ++ Global"
        warning = f"HexHub: rebar.config lists no organization, so only public packages are used. See {target.url}/setup"
        default = f'io:format(standard_error, "~s~n", ["{warning}"]), []'
    return [
        f"Organizations = {_binaries(target.organizations)},",
        f"Names = [N || #{{name := N}} <- {listed}, not lists:keymember(N, 1, Elsewhere)],",
        "Unprefixed = [O || O <- Names, lists:member(O, Organizations)],",
        f"Selected = case Unprefixed ++ [O || {ORGANIZATION_ENTRY} <- Names]{without_vendors} of",
        f"  [] -> {default};",
        "  Chosen -> Chosen end,",
    ]


def _organization_entries(target: Target) -> list[str]:
    """Bind `Private` to one entry for each selected organization.

    rebar3_hex crashes if it finds both `ORG` and `hexpm:ORG`, and rebar3 3.28 always finds the
    second. The first is only for projects that list it, as the setup before 0.5.0 required.
    """
    url = f'<<"{target.url}/repos/", O/binary>>'
    return [
        "Private = [case lists:member(O, Unprefixed) of",
        f"  true -> Hub#{{name => O, api_repository => O, repo_url => {url}, repo_key => Key}};",
        f"  false -> Hub#{{name => {ORGANIZATION_ENTRY}, repo_key => Key}} end || O <- Selected],",
    ]


def _vendor_entries(target: Target) -> list[str]:
    """Bind `Vendors` to those of the selected organizations, and those that the project lists."""
    entries = ",\n".join(
        f'  {{<<"{vendor.organization}">>, Hub#{{name => <<"{vendor.name}">>, '
        f'repo_url => <<"{target.url}/upstreams/{vendor.name}">>, '
        f"repo_key => Key, {_public_key(vendor.public_key)}}}}}"
        for vendor in target.vendors
    )
    return [
        "Vendors = [R || {O, #{name := N} = R} <- [",
        *entries.splitlines(),
        "  ], lists:member(O, Selected) or lists:member(N, Names)],",
    ]


def _binaries(names: Iterable[str]) -> str:
    return "[" + ", ".join(f'<<"{name}">>' for name in names) + "]"


def _public_key(pem: str) -> str:
    escaped = "\\n".join(pem.strip().splitlines())
    return f'repo_public_key => <<"{escaped}">>'
