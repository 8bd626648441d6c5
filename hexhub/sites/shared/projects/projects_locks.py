"""Parses and checks uploaded lock files, and stores them for projects."""

from __future__ import annotations

import asyncio
import hashlib
import secrets
from collections.abc import Callable, Container, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from operator import attrgetter
from pathlib import PurePath

import msgspec
from aiohttp.web import Response

from cluster import View
from hexhub.actions.projects import projects_git
from hexhub.actions.projects.lock_reports import LockReport
from hexhub.derived import table_scans, time_slices
from hexhub.domain.accounts import permissions, viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.projects import lock_repositories, project_alerts, projects, refs
from hexhub.domain.projects.lock_findings import (
    NO_ACCESS,
    NO_UPSTREAM,
    OTHER_REPOSITORY,
    OUTAGE,
    CheckedRelease,
)
from hexhub.errors import BadRequest, Malformed, TooLarge, Unavailable
from hexhub.formats.dependencies import lockfile
from hexhub.formats.dependencies.lockfile import ExternalDependency, Lock, LockedRelease
from hexhub.http import bodies
from hexhub.http.call import Call
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, Membership, Organization, ProjectLock, ProjectRelease
from hexhub.services.repositories import lock_upstreams
from hexhub.services.repositories.outage_readiness import MissingDependency
from hexhub.sites.shared.catalog import visibility

WHOLE_HUB = "hub"
"""The repository name that clients use for this hub, unless an organization has that name."""
SIZE_MAX = 4 * 1024 * 1024
INLINE_SIZE_MAX = 4 * 1024
SMALL_SIZE_MAX = 256 * 1024
PENDING_MAX = 16
TOO_LARGE = f"a lock file has at most {SIZE_MAX // 1024**2} MB"


class ParserThread:
    """Parses one file at a time, which bounds memory and keeps the shared thread pool free."""

    def __init__(self, pending_max: int) -> None:
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="lock-parser")
        self._room = pending_max

    async def parse(self, name: str, data: bytes) -> Lock:
        """Parse a lock file on the parser thread.

        Raises Malformed, and Unavailable when the queue is full.
        """
        if self._room == 0:
            raise Unavailable("too many lock files are being checked; retry shortly")
        self._room -= 1
        try:
            return await asyncio.wrap_future(self._thread.submit(_parse_now, name, data))
        finally:
            self._room += 1


# Real lock files are small, and never wait behind huge ones.
_small_files = ParserThread(PENDING_MAX * SIZE_MAX // SMALL_SIZE_MAX)
_large_files = ParserThread(PENDING_MAX)


def _parse_now(name: str, data: bytes) -> Lock:
    lock = lockfile.read(name, data)
    projects.validate(lock)
    return lock


async def _parse(name: str, data: bytes) -> Lock:
    if len(data) <= INLINE_SIZE_MAX:
        return _parse_now(name, data)
    return await (_small_files if len(data) <= SMALL_SIZE_MAX else _large_files).parse(name, data)


async def parse(data: bytes) -> Lock:
    """Parse an uploaded lock file. Raises BadRequest, Unavailable."""
    try:
        return await _parse("", data)
    except Malformed as error:
        raise BadRequest(str(error)) from None


def parse_third_party(text: str) -> frozenset[str]:
    """Split a list of the repositories outside this hub."""
    return frozenset(text.replace(",", " ").split())


async def receive(call: Call) -> bytes:
    """The lock file in the request body. Raises TooLarge."""
    try:
        return await bodies.read_file(call, SIZE_MAX)
    except TooLarge:
        raise TooLarge(TOO_LARGE) from None


async def check(
    call: Call,
    data: bytes,
    path: str = "",
    organization: str | None = None,
    project: str = "",
    third_party: frozenset[str] | None = None,
) -> LockReport:
    """Check a lock file without storing it. Raises BadRequest, TooLarge, Unavailable."""
    in_scope = repository_scope(call.hub, call.viewer)
    with call.hub.store.view() as view:
        names = dict.fromkeys((organization or PUBLIC, *viewers.repositories(view, call.viewer)))
    lock = await identify(call.hub, call.viewer, data, path, list(filter(in_scope, names)))
    checked = await visibility.lock_check(call).check(
        lock.releases, in_scope, organization, project, lock.kind
    )
    checked = await _mark_inaccessible(call, lock.kind, checked, third_party)
    return LockReport(lock.kind, checked, lock.external)


async def identify(
    hub: Hub, viewer: Viewer, data: bytes, path: str, repositories: Sequence[str]
) -> Lock:
    """Parse a lock file, and name its releases as this hub does, including its Git dependencies.

    An entry of a rebar.lock may belong to one of `repositories`; earlier ones win.
    Raises BadRequest, TooLarge, Unavailable.
    """
    if len(data) > SIZE_MAX:
        raise TooLarge(TOO_LARGE)
    if not data.strip():
        raise BadRequest(
            "the lock file is empty: fetch the dependencies first. With curl, send it with -T mix.lock"
        )
    try:
        # The name only improves the error for TOML; a file without entries must not pass by name.
        lock = await _parse(PurePath(path).name if path.endswith(".toml") else "", data)
        from_git, external = await projects_git.split(hub, lock)
        if from_git:
            await asyncio.to_thread(projects.validate, Lock(lock.kind, tuple(from_git)))
    except Malformed as error:
        raise BadRequest(str(error)) from None
    releases = await _with_repositories(hub, lock, repositories)
    in_scope = repository_scope(hub, viewer)
    upstreams = [each for each in hub.upstreams if in_scope(each.row.organization)]
    if lock.kind == "rebar.lock" and upstreams:
        releases = await lock_upstreams.infer(hub.store, releases, upstreams, hub.mirror)
    for each in from_git:
        releases.append(await projects_git.verify(hub, viewer, each))
        await asyncio.sleep(0)
    return Lock(lock.kind, tuple(releases), external)


async def _mark_inaccessible(
    call: Call, kind: str, checked: list[CheckedRelease], third_party: frozenset[str] | None
) -> list[CheckedRelease]:
    """Mark the releases of repositories that are neither readable nor declared as third-party.

    The result must not reveal whether an organization exists, so no name is looked up.
    """
    with call.hub.store.view() as view:
        has_organizations = any(row.name != PUBLIC for row in view.scan(Organization))
        is_outsider = has_organizations and set(viewers.repositories(view, call.viewer)) <= {PUBLIC}
    # rebar.lock names no repositories, so a private package looks like a missing public one.
    is_rebar = kind == "rebar.lock"
    public_names = await _public_names(call.hub) if is_rebar else None

    def may_be_private(each: CheckedRelease) -> bool:
        if each.release.commit is not None:  # its URL names this hub
            return each.not_checked == OTHER_REPOSITORY
        if third_party and each.release.repository in third_party:
            return False
        if each.not_checked == NO_UPSTREAM:  # every public package, which a member may waive
            return is_rebar and (is_outsider or (has_organizations and third_party is not None))
        return each.not_checked == OTHER_REPOSITORY or (
            is_rebar and _is_missing(each, public_names)
        )

    return await time_slices.gather(
        replace(each, not_checked=NO_ACCESS) if may_be_private(each) else each for each in checked
    )


async def _public_names(hub: Hub) -> Container[str] | None:
    return await hub.mirror.names.cached_names() if hub.mirror else None


def _is_missing(each: CheckedRelease, public_names: Container[str] | None) -> bool:
    """Without the upstream, its cached name list decides. That reveals no private name."""
    if each.not_checked == OUTAGE and each.release.repository == PUBLIC and not each.contradicted:
        return public_names is not None and each.release.name not in public_names
    return each.not_checked == NO_UPSTREAM or any(one.kind == "unknown" for one in each.findings)


async def _with_repositories(
    hub: Hub, lock: Lock, repositories: Sequence[str]
) -> list[LockedRelease]:
    """The releases, with their repositories as this hub names them."""
    with hub.store.view() as view:
        alias = WHOLE_HUB if view.get(Organization, WHOLE_HUB) is None else None
    if lock.kind == "rebar.lock":
        visible = [name for name in repositories if name != PUBLIC]
        return await time_slices.read(
            hub.store,
            lock.releases,
            lambda view, each: lock_repositories.infer(view, each, visible),
        )
    return await time_slices.gather(
        replace(each, repository=PUBLIC) if each.repository == alias else each
        for each in lock.releases
    )


def repository_scope(hub: Hub, viewer: Viewer) -> Callable[[str], bool]:
    """Return a cached predicate for the repositories whose lock entries the viewer may check.

    It includes the public one for its mirrored packages. `LockCheck` checks each hosted package.
    """

    @cache
    def in_scope(repository: str) -> bool:
        with hub.store.view() as view:
            return repository == PUBLIC or viewers.may_see(view, viewer, repository, None)

    return in_scope


@dataclass(frozen=True, slots=True)
class Upload:
    """A stored lock file and its check. `replaced_file` is the kind of the ref's previous file."""

    lock: ProjectLock
    report: LockReport
    replaced_file: str | None

    @property
    def confirmation(self) -> str:
        """The sentence that names the stored ref."""
        lock = self.lock
        return f"Stored {lock.file} for the {refs.describe(lock)} of {lock.organization}/{lock.project}."

    @property
    def warnings(self) -> list[str]:
        """Report a change of the file's kind, as when two applications share a project."""
        if self.replaced_file in (None, self.lock.file):
            return []
        advice = "If they belong to different applications, upload each to its own project."
        return [f"This {self.lock.file} replaced a {self.replaced_file}. {advice}"]


async def upload(
    call: Call,
    data: bytes,
    path: str,
    organization: str,
    project: str,
    given_ref: str | None,
    third_party: frozenset[str] | None = None,
) -> Upload:
    """Check a lock file and store it for a ref, whatever the outcome. Raises BadParameter."""
    if given_ref is None:
        given_ref = refs.default_for(call.actor)
    refs.validate(given_ref)
    report = await check(call, data, path, organization, project, third_party)
    releases = [each.release for each in report.releases]
    data = await asyncio.to_thread(projects_git.strip_credentials, data)
    hub, checksum = call.hub, hashlib.sha256(data).digest()
    with hub.store.view() as view:
        ref, is_tag = refs.resolve(view, organization, project, given_ref)
        before = view.get(ProjectLock, organization, project, ref)
    known = None
    if before is not None:
        with suppress(Unavailable):  # another build sent one at the same moment
            known = await releases_of(hub, before)
    visible = {
        each.release.organization
        for each in report.releases
        if each.not_checked not in (OTHER_REPOSITORY, NO_ACCESS)
    }
    with hub.store.view() as view:
        visible = {permissions.governing_repository(view, name) for name in visible}
    sees = tuple(sorted(visible - {PUBLIC, organization}))
    denied = {
        each.release.organization for each in report.releases if each.not_checked == NO_ACCESS
    }
    unreadable = tuple(sorted(denied)[:200])
    # The same file can resolve to other repositories (rebar.lock) or releases (Git) than before.
    identity = attrgetter("organization", "checksum")
    moved = list(map(identity, known or ())) != list(map(identity, releases))
    if (
        before is not None
        and before.checksum == checksum
        and (before.sees, before.unreadable) == (sees, unreadable)
        and not moved
    ):
        stored = msgspec.structs.replace(before, is_tag=is_tag)
        await hub.store.transact(projects.touch_lock, before, call.origin.by, is_tag, call.now)
    else:
        stored = ProjectLock(
            organization=organization,
            project=project,
            ref=ref,
            upload=f"{call.now:%Y%m%d%H%M%S%f}{secrets.token_hex(4)}",
            file=report.file,
            checksum=checksum,
            size=len(data),
            packages=len(releases),
            other=tuple(str(each)[:200] for each in report.external[:200]),
            external=await asyncio.to_thread(projects.external_rows, report.external),
            changes=await asyncio.to_thread(projects.changes, known, releases)
            if known is not None
            else (),
            sees=sees,
            unreadable=unreadable,
            is_tag=is_tag,
            uploaded_by=call.origin.by,
            uploaded_at=call.now,
            changed_at=call.now,
            created_at=before.created_at if before else call.now,
        )
        *first, last = await asyncio.to_thread(
            lambda: list(projects.batches(projects.rows(stored, releases, data)))
        )
        for batch in first:
            await hub.store.transact(projects.put_part, stored, batch, call.now)
        await hub.store.transact(projects.complete, call.origin, stored, last, call.now)
        if before is not None:
            left = projects.cleanup_marker(before, call.now)
            while await hub.store.transact(projects.delete_leftover, left):
                pass
    await _record_findings(call, stored, report, known or ())
    return Upload(stored, report, before.file if before else None)


async def _record_findings(
    call: Call, lock: ProjectLock, report: LockReport, previous: Sequence[LockedRelease]
) -> None:
    """An upload can be the first check to see an advisory for a release that was already locked."""
    store, identity = call.hub.store, attrgetter("organization", "name", "version")
    locked = set(map(identity, previous))
    added = {each.release for each in report.found if identity(each.release) not in locked}
    administrators = []
    if len(added) < len(report.found):
        members = await table_scans.collect_rows(store, Membership, lock.organization)
        administrators = [row.username for row in members if row.role == "admin"]
    is_ready = not await find_missing(call, lock, report)
    await store.transact(
        project_alerts.record_and_notify,
        lock,
        report.releases,
        administrators,
        call.now,
        added,
        is_ready=is_ready,
    )


async def find_missing(
    call: Call, lock: ProjectLock, report: LockReport
) -> list[MissingDependency]:
    """Return the dependencies that the hub could not serve during an outage."""
    readiness = visibility.lock_check(call).readiness
    return await readiness.find_missing(lock, report.releases, report.external)


async def releases_of(hub: Hub, lock: ProjectLock) -> list[LockedRelease]:
    """Load a stored lock file's releases. Raises Unavailable if it is replaced meanwhile."""
    place = (lock.organization, lock.project)
    rows = await table_scans.collect_rows(hub.store, ProjectRelease, *place, lock.upload)
    with hub.store.view() as view:
        _require_current(view, lock)
    return await time_slices.gather(map(projects.to_locked_release, rows))


async def load(hub: Hub, lock: ProjectLock) -> Lock:
    """A stored lock file, with the repositories found at upload. Raises Unavailable."""
    releases = await releases_of(hub, lock)
    with hub.store.view() as view:
        _require_current(view, lock)
        data = projects.content(view, lock)
    try:
        parsed = await _parse(lock.file, data)
    except Malformed:  # stored by an earlier release, whose parser was more lenient
        return Lock(lock.file, tuple(releases), tuple(projects.external_names(lock)))
    # Git dependencies on this hub are stored after the Hex packages.
    releases, from_git = releases[: len(parsed.releases)], releases[len(parsed.releases) :]
    entries, external = await projects_git.split(hub, parsed)
    if len(entries) == len(from_git):  # unless the hub had another URL or release at upload
        parsed = replace(parsed, external=external)
        from_git = await time_slices.gather(
            replace(row, line=each.line, direct=each.direct, commit=each.commit)
            for row, each in zip(from_git, entries, strict=True)
        )
    repositories = {(each.name, each.version): each.repository for each in releases}
    if len(releases) == len(parsed.releases):
        stored = [each.repository for each in releases]
    else:  # that parser also skipped some entries
        stored = [repositories.get((e.name, e.version), e.repository) for e in parsed.releases]
    pairs = zip(parsed.releases, stored, strict=True)
    merged = await time_slices.gather(replace(each, repository=name) for each, name in pairs)
    return replace(parsed, releases=(*merged, *from_git))


def _require_current(view: View, lock: ProjectLock) -> None:
    current = view.get(ProjectLock, lock.organization, lock.project, lock.ref)
    if current is None or current.upload != lock.upload:
        raise Unavailable("the lock file was just replaced; retry the request")


def _read_external(view: View, lock: ProjectLock) -> tuple[ExternalDependency, ...]:
    _require_current(view, lock)
    return tuple(projects.external(view, lock))


async def recheck(call: Call, lock: ProjectLock, *, is_cache_only: bool = False) -> LockReport:
    """Check a stored lock file against current data, or for a page against the cache.

    Raises Unavailable.
    """
    if is_cache_only:  # a page needs no line numbers, which saves parsing the file
        external = await table_scans.read_in_thread(call.hub.store, _read_external, lock)
        loaded = Lock(lock.file, tuple(await releases_of(call.hub, lock)), external)
    else:
        loaded = await load(call.hub, lock)
    checked = await visibility.lock_check(call, is_cache_only=is_cache_only).check(
        loaded.releases,
        repository_scope(call.hub, call.viewer),
        lock.organization,
        lock.project,
        lock.file,
    )
    if unreadable := set(lock.unreadable):
        public_names = await _public_names(call.hub) if PUBLIC in unreadable else None
        checked = await time_slices.gather(
            replace(each, not_checked=NO_ACCESS)
            if each.release.organization in unreadable
            and (each.not_checked == OTHER_REPOSITORY or _is_missing(each, public_names))
            else each
            for each in checked
        )
    return LockReport(lock.file, checked, loaded.external)


def download(lock: ProjectLock, data: bytes) -> Response:
    """Serve the original lock file as an attachment, so that browsers never render it."""
    return Response(
        body=data,
        content_type="application/octet-stream",
        headers={
            "Cache-Control": "private, max-age=0",
            "Content-Disposition": f'attachment; filename="{lock.project}.lock"',
            "X-Content-Type-Options": "nosniff",
        },
    )
