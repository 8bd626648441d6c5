"""Rechecks project lock files after relevant changes, and all of them daily.

Only the leader runs checks. Followers buffer recent changes, so that a new leader can send the
alerts that its predecessor missed.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import TYPE_CHECKING, Protocol

from cluster import Change, Record, View
from hexhub.clock import Clock
from hexhub.derived import table_scans
from hexhub.domain.catalog import advisories
from hexhub.domain.operations import cached_files, mirror_settings
from hexhub.domain.projects import project_alerts, projects
from hexhub.runtime.task_runner import Batch, Task
from hexhub.schema import (
    PUBLIC,
    AcceptedAdvisory,
    Advisory,
    AllowedName,
    AllowedSource,
    CachedFile,
    FormerName,
    Membership,
    MirrorTransfer,
    NamedUpstream,
    Package,
    ProjectFindings,
    ProjectLock,
    Release,
    ReleaseFacts,
    Removed,
    ReservedName,
    Rule,
    Setting,
    SourceRepository,
    UpstreamRemoval,
)
from hexhub.services.jobs import operations

if TYPE_CHECKING:
    from cluster import Node
    from hexhub.domain.projects.lock_findings import CheckedRelease
    from hexhub.formats.dependencies.lockfile import LockedRelease
    from hexhub.services.repositories.outage_readiness import OutageReadiness

LOOK_EVERY_S = 5.0
SETTLE_S = 2.0
"""Debounce interval, so that an import results in one email."""
REMEMBER_S = 600.0
HOURLY_S = 3600.0
BATCH_SIZE = 20
GIT_SOURCES = frozenset({AllowedSource, SourceRepository})
OF_ALL = frozenset({MirrorTransfer, NamedUpstream, ReservedName, Rule, Setting})
OF_NAME = frozenset({AllowedName, FormerName, Package})
OF_RELEASE = frozenset({Release, ReleaseFacts, Removed, UpstreamRemoval})
CONCERN = GIT_SOURCES | OF_ALL | OF_NAME | OF_RELEASE | {AcceptedAdvisory, Advisory, CachedFile}
"""The tables that a check reads, besides the lock file's own. A test traces its reads."""
ENTRY = "packages/"
TARBALL = "tarballs/"
CHECK_EVERY = timedelta(days=1)

LockKey = tuple[str, str, str]
RowKey = tuple[type[Record], tuple[str, ...]]


class LockChecker(Protocol):
    """Finds problems in locked releases. Implemented in `services/repositories/lock_check.py`."""

    readiness: OutageReadiness

    async def check(
        self,
        releases: Sequence[LockedRelease],
        may_see: Callable[[str], bool],
        organization: str,
        project: str,
        file: str,
    ) -> list[CheckedRelease]:
        """Return each release with its findings, applying the project's accepted advisories."""


class ProjectChecks:
    def __init__(
        self,
        node: Node,
        check: Callable[[], LockChecker],
        clock: Clock,
        uncheckable_files: Callable[[], set[str]] = set,
        *,
        has_upstream: bool = True,
    ) -> None:
        self._has_upstream = has_upstream
        """Without one, a retry cannot complete a check."""
        self._find_uncheckable = uncheckable_files
        self._uncheckable: set[str] = set()
        self._node = node
        self._store = node.store
        self._check = check
        self._clock = clock
        self._changes: dict[RowKey, float] = {}
        """Rows that have changed, and when."""
        self._pending: dict[LockKey, None] = {}
        """Branches that are affected by a change and not yet checked successfully."""
        self._changed_at = datetime.fromtimestamp(0, UTC)
        self._uploads: dict[tuple[str, ...], datetime] = {}
        """The value of `_changed_at` when the findings of each branch were last written."""
        self._claims = self._read_claims()
        self._checking = asyncio.Lock()
        self._wake = asyncio.Event()

    def tasks(self) -> Iterator[Task]:
        """Return the tasks that recheck projects on change and daily, and delete stale branches."""
        # Followers run this task too: they collect changes in case they become the leader.
        yield Task(
            "project_checks",
            self._process_changes,
            LOOK_EVERY_S,
            wake=self._wake,
            debounce_s=SETTLE_S,
            on_copy=False,
            wait_until_ready=lambda: operations.wait_while_advancing(self._store, self._clock),
            resources=self._subscribed,
        )
        yield Task("project_daily_checks", self.check_old, HOURLY_S, leader_only=True)
        yield Task("project_cleanup", self.delete_stale, HOURLY_S, leader_only=True)

    @asynccontextmanager
    async def _subscribed(self) -> AsyncIterator[None]:
        unsubscribe = self._store.subscribe(self.changed)
        try:
            yield
        finally:
            unsubscribe()

    async def _process_changes(self) -> None:
        if self._node.leading:
            await self.check_changed()
        else:
            self._forget(self._clock.monotonic() - REMEMBER_S)

    def changed(self, change: Change) -> None:
        """Buffer the changed rows that can affect findings."""
        at = self._clock.monotonic()
        if change.keys is None:  # a snapshot names no rows, and a rule concerns every project
            self._claims = self._read_claims()
        keys: Iterable[RowKey] = [(Rule, ())] if change.keys is None else change.keys
        for record, key in keys:
            if record is ProjectFindings:
                self._uploads[key] = self._changed_at
            elif _is_read(record, key) and (record is not Package or self._update_claim(key)):
                self._changed_at = self._clock.now()
            else:
                continue
            self._changes[record, key] = at
            self._wake.set()

    def _read_claims(self) -> dict[tuple[str, ...], int]:
        with self._store.view() as view:
            return {(row.repository, row.name): _claim(row) for row in view.scan(Package)}

    def _update_claim(self, key: tuple[str, ...]) -> bool:
        """Whether a check's part of a package has changed. Every publish rewrites its row."""
        before = self._claims.pop(key, None)
        with self._store.view() as view:
            if (row := view.get(Package, *key)) is not None:
                self._claims[key] = _claim(row)
        return self._claims.get(key) != before

    def _forget(self, before: float) -> None:
        for name in [name for name, at in self._changes.items() if at < before]:
            del self._changes[name]
        self._prune_uploads()

    def _prune_uploads(self) -> None:
        buffered = (key for record, key in self._changes if record is ProjectFindings)
        self._uploads = {key: self._uploads[key] for key in buffered if key in self._uploads}

    async def check_changed(self) -> None:
        """Check the projects affected by buffered changes, then queue due emails."""
        # No row changes when a signature failure has lasted long enough to prevent a check.
        before, self._uncheckable = self._uncheckable, self._find_uncheckable()
        for key in before ^ self._uncheckable:
            self._changes[CachedFile, (key,)] = self._clock.monotonic()
        changes, self._changes = self._changes, {}
        try:
            if changes:
                read = table_scans.read_in_thread(self._store, self._find_affected, changes)
                self._pending |= await read
        except BaseException:
            self._changes = changes | self._changes
            raise
        self._prune_uploads()
        await self._check_each(list(self._pending))

    def affected_branches(self) -> list[LockKey]:
        """Return the branches affected by buffered changes."""
        with self._store.view() as view:
            return list(self._find_affected(view, self._changes))

    def _find_affected(self, view: View, changes: Iterable[RowKey]) -> dict[LockKey, None]:
        relevant = (
            each
            for each in changes
            if each[0] is not ProjectFindings or self._overlapped(view, each[1])
        )
        return _affected_branches(view, relevant)

    def _overlapped(self, view: View, key: tuple[str, ...]) -> bool:
        """Whether an upload wrote these findings, and may have missed a change while it ran."""
        lock, row = view.get(ProjectLock, *key), view.get(ProjectFindings, *key)
        changed_at = self._uploads.get(key, self._changed_at)
        return bool(lock and row and row.checked_at == lock.uploaded_at < changed_at)

    async def check_old(self) -> None:
        """Redo incomplete and day-old checks, and those that the passing of time may have changed."""
        now = self._clock.now()
        with self._store.view() as view:
            expired = _last_expiry(view, now)
            old = [
                (row.organization, row.project, row.ref)
                for row in view.scan(ProjectFindings)
                if (row.incomplete and self._has_upstream)
                or row.is_ready is None
                or row.checked_at + CHECK_EVERY <= now
                or row.checked_at.date().isoformat() <= expired
                or (not row.is_ready and row.days and row.days[-1].low)  # perhaps a cooldown
            ]
        await self._check_each(old)

    async def _check_each(self, keys: Iterable[LockKey]) -> None:
        """Check the branches, then queue the digest emails that are due."""
        check, administrators = self._check(), dict[str, list[str]]()
        async with self._checking:
            with Batch() as batch:
                for key in keys:
                    with batch.item("/".join(key)):
                        await self._check_branch(check, key, administrators)
                        self._pending.pop(key, None)
                    await asyncio.sleep(0)  # a check that writes nothing never waits
                await self._send()

    async def _check_branch(
        self, check: LockChecker, key: LockKey, administrators: dict[str, list[str]]
    ) -> None:
        """`administrators` caches them by organization for one pass."""
        with self._store.view() as view:
            lock = view.get(ProjectLock, *key)
            if lock is None:
                return
            releases = projects.releases(view, lock)
        seen = {PUBLIC, lock.organization, *lock.sees}
        results = await check.check(
            releases, seen.__contains__, lock.organization, lock.project, lock.file
        )
        if lock.organization not in administrators and any(each.findings for each in results):
            members = await table_scans.collect_rows(self._store, Membership, lock.organization)
            administrators[lock.organization] = [
                row.username for row in members if row.role == "admin"
            ]
        notified = administrators.get(lock.organization, [])
        is_ready = not await check.readiness.find_missing(lock, results)
        await self._store.transact(
            project_alerts.record_and_notify,
            lock,
            results,
            notified,
            self._clock.now(),
            is_ready=is_ready,
        )

    async def _send(self) -> None:
        now = self._clock.now()
        with self._store.view() as view:
            due = project_alerts.users_due_for_digest(view, now)
        for start in range(0, len(due), BATCH_SIZE):
            await self._store.transact(
                project_alerts.send_digests, due[start : start + BATCH_SIZE], now
            )

    async def delete_stale(self) -> None:
        """Delete inactive branches and superseded uploads."""
        now = self._clock.now()
        with self._store.view() as view:
            old, left = projects.stale_branches(view, now), projects.leftovers(view, now)
        with Batch() as batch:
            for key in old:
                with batch.item("/".join(key)):
                    await self._store.transact(projects.delete_stale, [key], now)
            for each in left:
                with batch.item("superseded upload"):
                    while await self._store.transact(projects.delete_leftover, each):
                        pass


def _affected_branches(view: View, changes: Iterable[RowKey]) -> dict[LockKey, None]:
    """Return the branches affected by changed rows. The users of a package are read only once."""

    @cache
    def users(repository: str, package: str) -> dict[str, list[LockKey]]:
        by_version: dict[str, list[LockKey]] = {}
        for lock, row in projects.locks_using(view, repository, package):
            by_version.setdefault(row.version, []).append(_key(lock))
        return by_version

    found: dict[LockKey, None] = {}
    prefixes: set[tuple[str, ...]] = set()
    versions: dict[tuple[str, str, str], None] = {}
    locations: set[str] = set()
    advisory_ids: set[str] = set()
    for record, key in changes:
        if record in OF_ALL or (record is CachedFile and not _is_of_package(key[0])):
            prefixes.add(())
        elif record is ProjectFindings:
            prefixes.add(key)
        elif record in GIT_SOURCES:
            locations.add(key[0].lower())
        elif record is AcceptedAdvisory:
            prefixes.add(tuple(filter(None, key[:2])))
        else:
            versions |= dict.fromkeys(_affected_versions(view, record, key, users))
        if record is Advisory:
            row = view.get(Advisory, key[0])
            advisory_ids.update((row.id, *row.aliases) if row else ("",))
    # A changed advisory may no longer affect a release. The aliases of a deleted one are unknown.
    for findings in view.scan(ProjectFindings) if advisory_ids else ():
        named = {each.split(" ")[1] for each in findings.known if each.startswith("advisory ")}
        if named and not advisory_ids.isdisjoint(("", *named)):
            found[findings.organization, findings.project, findings.ref] = None
    for lock in view.scan(ProjectLock) if locations else ():
        urls = " ".join(each.url or "" for each in lock.external or ()).lower()
        if any(each in urls for each in locations) or (lock.other and lock.external is None):
            found[_key(lock)] = None
    for prefix in sorted(prefixes):
        found |= dict.fromkeys(map(_key, view.scan(ProjectLock, *prefix)))
    for repository, package, version in versions:
        found |= dict.fromkeys(users(repository, package).get(version, ()))
    return found


def _affected_versions(
    view: View,
    record: type[Record],
    key: tuple[str, ...],
    locked: Callable[[str, str], Iterable[str]],
) -> Iterator[tuple[str, str, str]]:
    """Yield (repository, package, version) for a changed release, name, file or advisory."""

    def of_forks(repository: str, name: str) -> Iterator[tuple[str, str, str]]:
        """A private fork's or copy's release inherits advisories, also from another version."""
        for row in view.find(Package, "name", name) if repository == PUBLIC else ():
            if row.repository != PUBLIC:
                yield from ((row.repository, name, each) for each in locked(row.repository, name))

    if record in OF_RELEASE:  # the removal of a whole package has no version
        yield from ((key[0], key[1], each) for each in ([key[2]] if key[2] else locked(*key[:2])))
    elif record in OF_NAME:  # a local name also decides whether the public one is served
        repository, name = key if record is Package else (PUBLIC, key[0])
        for each in {repository, PUBLIC}:
            yield from ((each, name, version) for version in locked(each, name))
    elif record is CachedFile:
        upstream, path = cached_files.split_key(key[0])
        name, _, rest = path.partition("/")[2].partition("-")
        versions = [rest.removesuffix(".tar")] if rest else locked(upstream, name)
        yield from ((upstream, name, version) for version in versions)
        yield from of_forks(upstream, name)
    elif (advisory := view.get(Advisory, key[0])) is not None:
        for about in advisory.affected:
            yield from of_forks(about.repository, about.package)
            for version in locked(about.repository, about.package):
                if advisories.may_affect(advisory, about.repository, about.package, version):
                    yield about.repository, about.package, version


def _last_expiry(view: View, now: datetime) -> str:
    """Return the last day of the most recently expired acceptance or exemption, or nothing."""
    days = [row.expires_on for row in view.scan(AcceptedAdvisory)]
    days += [row.expires_on for row in view.scan(Rule) if row.expires_on]
    return max((day for day in days if day < now.date().isoformat()), default="")


def _claim(row: Package) -> int:
    return hash((row.created_at, row.clash, row.unchecked_at, row.yields))


def _is_read(record: type[Record], key: tuple[str, ...]) -> bool:
    if record is CachedFile:
        return _is_of_package(key[0])
    return key == (mirror_settings.MIRROR,) if record is Setting else record in CONCERN


def _is_of_package(key: str) -> bool:
    return cached_files.split_key(key)[1].startswith((ENTRY, TARBALL))


def _key(lock: ProjectLock) -> LockKey:
    return lock.organization, lock.project, lock.ref
