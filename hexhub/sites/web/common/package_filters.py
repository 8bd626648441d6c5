"""Template filters that name and link the entries of package lists."""

from __future__ import annotations

from hexhub.schema import PUBLIC
from hexhub.sites.shared.urls.package_paths import docs_path, package_path, release_path


def package_address(each: object) -> str:
    """Return the package page's URL path for a search result, list entry or recent release."""
    return package_path(_repository(each), _name(each))


def full_name(each: object) -> str:
    """The name of a package as lists show it: with its repository, if that is private."""
    repository = _repository(each)
    return _name(each) if repository == PUBLIC else f"{repository}/{_name(each)}"


def release_address(each: object) -> str:
    """Return the release page's URL path for a search result or recent release."""
    return release_path(_repository(each), _name(each), str(getattr(each, "version", "")))


def docs_address(each: object, version: str | None = None) -> str:
    """Return the documentation's URL path for a list entry, by default that of the latest."""
    return docs_path(_repository(each), _name(each), version)


def _repository(each: object) -> str:
    return str(getattr(each, "repository", PUBLIC))


def _name(each: object) -> str:
    return str(getattr(each, "package", None) or getattr(each, "name", ""))


FILTERS = {
    "full_name": full_name,
    "package_address": package_address,
    "release_address": release_address,
    "docs_address": docs_address,
}
