"""Builds the URL paths of package pages."""

from __future__ import annotations

from hexhub.errors import Malformed
from hexhub.formats.packages.version import Version
from hexhub.schema import PUBLIC
from hexhub.services.search import Hit
from hexhub.sites.shared.urls.url_quoting import quote_segment


def is_version(text: str) -> bool:
    """Whether a segment of a path is a version; package names never look like one."""
    try:
        Version.parse(text)
    except Malformed:
        return False
    return True


def package_path(repository: str, name: str) -> str:
    """The path of a package's page."""
    return f"/packages/{name}" if repository == PUBLIC else f"/packages/{repository}/{name}"


def release_path(repository: str, name: str, version: str) -> str:
    """The path of a release's page."""
    return f"{package_path(repository, name)}/{quote_segment(version)}"


def docs_path(repository: str, name: str, version: str | None = None) -> str:
    """Return the URL path of a package's documentation, for `version` or else the latest."""
    base = f"/docs/{name}/" if repository == PUBLIC else f"/repos/{repository}/docs/{name}/"
    return f"{base}{quote_segment(version)}/" if version else base


def docs_result_path(hit: Hit) -> str:
    """Return the path of a docs search result."""
    return docs_path(hit.repository, hit.package, hit.version) + hit.ref


def diff_path(repository: str, name: str, old: str, new: str) -> str:
    """The path of the comparison of two versions."""
    base = f"/diff/{name}" if repository == PUBLIC else f"/diff/{repository}/{name}"
    return f"{base}/{quote_segment(old)}..{quote_segment(new)}"
