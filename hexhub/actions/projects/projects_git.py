"""Recognizes the Git dependencies of a lock file that are releases of this hub.

A lock upload stores a verified commit as an ordinary release row. Alerts, retention and older
members therefore need no knowledge of Git.
"""

from __future__ import annotations

from dataclasses import replace

from hexhub.derived import table_scans, time_slices
from hexhub.domain.accounts import viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.projects.lock_findings import UNVERIFIED_COMMIT
from hexhub.formats.dependencies.lockfile import ExternalDependency, Lock, LockedRelease
from hexhub.formats.git import git_names
from hexhub.formats.text import text_file
from hexhub.hub import Hub
from hexhub.schema import ExpiredRelease, Release


async def split(hub: Hub, lock: Lock) -> tuple[list[LockedRelease], tuple[ExternalDependency, ...]]:
    """Separate the dependencies on this hub's remotes, as unverified releases, from the others."""

    def convert(each: ExternalDependency) -> LockedRelease | ExternalDependency:
        if (remote := git_names.parse_remote(hub.url, each.url or "")) is None:
            return each
        return LockedRelease(
            name=remote[1],
            version=each.version or "unknown",
            repository=remote[0],
            checksum=UNVERIFIED_COMMIT,
            requires=each.requires,
            line=each.line,
            direct=each.direct,
            commit=(each.commit or "").lower(),
            ref=each.ref,
        )

    entries = await time_slices.gather(map(convert, lock.external))
    return (
        [each for each in entries if isinstance(each, LockedRelease)],
        tuple(each for each in entries if isinstance(each, ExternalDependency)),
    )


async def verify(hub: Hub, viewer: Viewer, locked: LockedRelease) -> LockedRelease:
    """Set the version and checksum to those of the locked commit, if any. Raises Unavailable."""
    if not locked.commit:
        return locked
    key = locked.organization, locked.name
    with hub.store.view() as view:
        if not viewers.may_see(view, viewer, *key):
            return locked
        stated = view.get(Release, *key, locked.version)
    # The stated version is only a hint that saves building the other commits.
    commits = await hub.files.git.commits([stated] if stated else [])
    if locked.commit not in commits.releases:
        releases = await table_scans.collect_rows(hub.store, Release, *key)
        expired = await table_scans.collect_rows(hub.store, ExpiredRelease, *key)
        commits = await hub.files.git.commits([*releases, *(row.release for row in expired)])
    if (release := commits.releases.get(locked.commit)) is None:
        commits.require_complete()
        return locked
    return replace(locked, version=release.version, checksum=release.outer_checksum.hex())


def strip_credentials(data: bytes) -> bytes:
    """Return a valid lock file without the credentials in its URLs, or else unchanged."""
    text = text_file.decode(data)
    stripped = git_names.strip_credentials(text)
    return data if stripped == text else stripped.encode()
