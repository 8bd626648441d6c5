"""Finds the releases that are still in use and must not be deleted."""

from __future__ import annotations

from collections.abc import Collection
from datetime import date, timedelta

from cluster import View
from hexhub.domain.projects import projects
from hexhub.schema import PUBLIC, Downloads, Release

RECENT_DOWNLOAD = timedelta(days=90)


def reasons(
    view: View, repository: str, package: str, releases: Collection[Release], today: date
) -> dict[str, str]:
    """Return why each version is in use: a lock file or a recent download. Others are omitted."""
    found = {
        row.version: f"it is in the lock file of {lock.organization}/{lock.project}"
        for lock, row in projects.locks_using(view, repository, package)
        # A lock file cannot pin a private release that its uploader has no access to.
        if repository in (PUBLIC, lock.organization, *lock.sees)
    }
    for release in releases:
        counted = view.scan(Downloads, repository, package, release.version, reverse=True)
        newest = next(iter(counted), None)
        if newest is not None and today - date.fromisoformat(newest.day) <= RECENT_DOWNLOAD:
            found[release.version] = f"it was downloaded on {newest.day}"
    return found
