"""Converts between Hex repositories and package URLs (purls), for advisories, SBOMs and provenance.

A namespace is an organization. `repository_url` is the server, unless that is hex.pm.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from urllib.parse import quote, unquote

from hexhub.errors import Malformed
from hexhub.formats.network import outbound_url

PUBLIC = "hexpm"
HEXPM = ("hex.pm", "repo.hex.pm")
PREFIX = "pkg:hex/"
NAME = re.compile(r"(?:([a-z0-9_-]{1,128})/)?([a-z][a-z0-9_]{0,127})")
PURL = re.compile(rf"{PREFIX}{NAME.pattern}(?:[@?#].*)?")

Upstream = tuple[str, str]
"""The name and URL of a named upstream."""


@dataclass(frozen=True, slots=True)
class PackageName:
    """A package. `location` is its normalized `repository_url`, which may override `repository`."""

    repository: str
    name: str
    location: str | None = None


def build(repository: str, name: str, version: str = "", *, url: str | None = None) -> str:
    """Return the purl of a package on hex.pm, or on the server at `url`."""
    namespace = "" if repository == PUBLIC else f"{quote(repository, safe='')}/"
    text = f"{PREFIX}{namespace}{quote(name, safe='')}"
    text += f"@{quote(version, safe=':')}" if version else ""
    return f"{text}?repository_url={quote(url, safe=':/')}" if url else text


def build_for_upstream(upstream: Upstream, name: str, version: str = "") -> str:
    """Return the purl of a named upstream's package. A stored URL never has credentials."""
    repository, url = upstream
    if url.endswith(f"/repos/{repository}") and url.split("/")[2] in HEXPM:
        return build(repository, name, version)
    return build(PUBLIC, name, version, url=url)


def parse(purl: str, name: str = "") -> PackageName | None:
    """Read a purl, or else a name such as `acme/acorn`. Return None if neither is valid."""
    if match := PURL.fullmatch(purl.lower()):
        # Only the path of the URL is case-sensitive.
        qualifiers = (each.partition("=") for each in purl.partition("?")[2].split("&"))
        url = next((value for key, _, value in qualifiers if key.lower() == "repository_url"), "")
        location = None if match[1] else _location(unquote(url))
        return PackageName(match[1] or PUBLIC, match[2], location)
    match = NAME.fullmatch(name.lower())
    return PackageName(match[1] or PUBLIC, match[2]) if match else None


def repositories_at(location: str, upstreams: Iterable[Upstream], hub: str = "") -> list[str]:
    """Return the repositories that a `repository_url` denotes. `hub` is this hub's URL.

    An unknown URL may be a mirror of hex.pm, so it denotes the public repository.
    """
    own = _location(hub)
    if location in (*HEXPM, own):
        return [PUBLIC]
    base, _, name = location.rpartition("/")
    if own and base == f"{own}/upstreams":
        return [name]  # also before that upstream is added
    is_here = own is not None and base in (f"{own}/repos", f"{own}/repo/repos")
    found = {
        each for each, url in upstreams if _location(url) == location or (is_here and each == name)
    }
    return sorted(found) or [PUBLIC]


def _location(url: str) -> str | None:
    """Normalize a URL, dropping its credentials and its scheme, which a purl may omit."""
    scheme, separator, rest = re.split("[?#]", url.strip(), maxsplit=1)[0].rpartition("://")
    authority, slash, path = rest.partition("/")
    rest = authority.rpartition("@")[2] + slash + path
    try:
        if separator:
            return outbound_url.parse(f"{scheme}://{rest}").location
        return outbound_url.parse_location(rest).location
    except Malformed:
        return None
