"""Parses the URLs of packages and documentation at hex.pm and hexdocs.pm."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from typing import Literal

from hexhub.sites.shared.urls.package_paths import is_version

_SEARCH = r"https?://(?:www\.)?hexdocs\.pm/?\?packages="
_PAGE = (
    r"https?://(?:(?P<subdomain>[\w-]{1,255}+)\.)?"
    r"(?P<site>hexdocs\.pm|hexorgs\.pm|hex\.pm/packages|hex\.pm/preview)"
    r"""(?P<path>/[^"'?#\s()<>]*+)?"""
)
PATTERN = f"{_SEARCH}|{_PAGE}"
"""Matches the part of a URL that determines its target."""

_SEARCH_URL = re.compile(_SEARCH)
_PAGE_URL = re.compile(rf"{_PAGE}(?P<suffix>[?#].*+)?", re.ASCII)
_NAME = re.compile(r"[A-Za-z0-9_]{1,255}")
_VERSION_ALIAS = re.compile(r"main|master|stable|latest|v?[0-9]{1,9}(?:\.[0-9]{1,9}){0,2}")


@dataclass(frozen=True, slots=True)
class Link:
    """One interpretation of a URL."""

    kind: Literal["docs", "package", "files"]
    name: str
    path: str
    """The path after the name, without a leading slash."""
    suffix: str
    """The query and fragment."""
    is_public: bool
    """Whether the URL can refer to a public package of this name."""

    @property
    def version(self) -> str | None:
        """The version that starts the path, if any."""
        first = self.path.partition("/")[0]
        return first if is_version(first) else None

    @property
    def has_version_alias(self) -> bool:
        """Whether the path starts with a name such as `main` or `1.18`, which has no archive."""
        return self.version is None and bool(_VERSION_ALIAS.fullmatch(self.path.partition("/")[0]))

    def without_version(self) -> Link:
        """Return the link to the same page of the latest version."""
        return replace(self, path=self.path.partition("/")[2]) if self.version else self


def is_name(text: str) -> bool:
    """Whether the text can be the name of a package or a repository."""
    return _NAME.fullmatch(text) is not None


def search_query(url: str) -> str | None:
    """Return the query string, if this is a URL of ExDoc's HexDocs search engine."""
    return url.partition("?")[2] if _SEARCH_URL.match(url) else None


def parse(url: str, repository: str) -> list[Link]:
    """Return the interpretations of a URL in a repository's content, most specific first."""
    if (match := _PAGE_URL.fullmatch(url)) is None:
        return []
    site, path = match["site"], (match["path"] or "").removeprefix("/")
    subdomain = (match["subdomain"] or "").replace("-", "_")
    kind: Literal["docs", "package", "files"] = "docs"
    if site == "hexorgs.pm":
        paths = [(path, False)] if subdomain == repository else []
    elif site != "hexdocs.pm":
        kind = "package" if site == "hex.pm/packages" else "files"
        second = path.partition("/")[2].partition("/")[0]  # a name, if an organization precedes it
        paths = [(path.removeprefix(f"{repository}/"), False), (path, not is_name(second))]
    elif subdomain in ("", "www"):
        paths = [(path, True)]
    elif subdomain == repository:  # hex.pm's URL for an organization's documentation
        paths = [(path, False), (f"{subdomain}/{path}", True)]
    else:
        paths = [(f"{subdomain}/{path}", True)]
    links = []
    for each, is_public in paths:
        name, _, rest = each.partition("/")
        if is_name(name):
            links.append(Link(kind, name, rest, match["suffix"] or "", is_public))
    return links
