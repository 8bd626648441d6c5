"""Finds the releases that are still in use and must not be deleted."""

from __future__ import annotations

from collections import defaultdict
from datetime import date, datetime, timedelta

from cluster import View
from hexhub.schema import Downloads, ProjectLock, ProjectRelease, Release

RECENT_DOWNLOAD = timedelta(days=90)


def is_known(release: Release, now: datetime) -> bool:
    """Whether the hub has seen a release's recent use. An import copies its date, but no downloads."""
    was_imported = release.provenance is None and release.updated_at > release.created_at
    return not was_imported or now - release.updated_at > RECENT_DOWNLOAD


class Usage:
    """The use of one package. It reads only the lock files of the versions that it is asked for."""

    def __init__(
        self, view: View, repository: str, package: str, today: date, previous: Usage | None = None
    ) -> None:
        """`previous` is an earlier batch's result. Its rows are reused if they are unchanged."""
        self._view = view
        self._repository = repository
        self._package = package
        self._today = today
        used = f"{repository}/{package}"
        self._revision: object = used, view.index_revision(ProjectRelease, "package", used)
        self._locked: dict[str, list[ProjectRelease]] = defaultdict(list)
        if previous is not None and previous._revision == self._revision:
            self._locked = previous._locked
        else:
            for row in view.find(ProjectRelease, "package", used):
                self._locked[row.version].append(row)

    def includes(self, version: str) -> bool:
        """Whether a version was downloaded recently or is in a lock file."""
        counted = self._view.scan(Downloads, self._repository, self._package, version, reverse=True)
        newest = next(counted, None)
        if newest is not None and self._today - date.fromisoformat(newest.day) <= RECENT_DOWNLOAD:
            return True
        return any(map(self._is_pinned, self._locked[version]))

    def _is_pinned(self, row: ProjectRelease) -> bool:
        lock = self._view.get(ProjectLock, row.organization, row.project, row.ref)
        return lock is not None and lock.upload == row.upload and lock.can_pin(self._repository)
