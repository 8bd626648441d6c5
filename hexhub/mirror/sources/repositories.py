"""Fetches Git repositories from allowed sources into object storage, and keeps them current.

A fetch runs in a staging repository that borrows the local copy's objects, so it produces one
packfile with only the new ones. Packfiles are only added or combined, and never lose a commit.

A repository is a row, a packed-refs object and packfile objects. An update commits only if the row
is unchanged, so concurrent members cannot lose each other's commits. More than 16 packfiles are
combined.
"""

from __future__ import annotations

import asyncio
import re
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import nullcontext, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from cluster import ClusterError
from hexhub.derived import table_scans
from hexhub.domain.operations import sources
from hexhub.errors import BadUpstreamResponse, HubError, NotFound, StorageFull, Unavailable
from hexhub.formats.network import outbound_url
from hexhub.formats.network.outbound_url import OutboundUrl
from hexhub.mirror.sources import downloads, git_fetch, git_program, git_refs
from hexhub.mirror.sources.git_copies import LocalCopies
from hexhub.mirror.sources.git_program import GitFailed
from hexhub.mirror.sources.git_relay import OverLimit, relay
from hexhub.mirror.sources.origin import SIZE_MAX, TIME_MAX_S, Origins, slots_per_host
from hexhub.schema import SourceRepository
from hexhub.storage import open_referenced
from hexhub.storage.backends import require_room_to_cache
from hexhub.storage.disk.disk_reserve import Purpose
from hexhub.storage.spool import file_chunks, one_chunk

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.mirror.settings_override import SettingsOverride
    from hexhub.storage import Storage
    from hexhub.storage.spool import Spool

PACKS_MAX = 16
CONCURRENCY = 4
LISTINGS_MAX = 8
ATTEMPTS_MAX = 3
HISTORY_MAX = SIZE_MAX // 2
"""A larger repository is stored shallow. The other half of the limit is for its growth."""
COMMIT = re.compile(r"[0-9a-f]{40}")
BRANCH = re.compile(r"refs/heads/[^\x00-\x20\x7f]{1,200}")
DEFAULT_HEAD = "refs/heads/main"


@dataclass(frozen=True, slots=True)
class Snapshot:
    """What an origin or an export states about a repository, apart from its refs."""

    url: OutboundUrl
    head: str
    at: datetime
    shallow: bool
    listing: bytes = b""
    """Empty for an export, which may be older than the stored repository."""


class SourceRepositories:
    def __init__(
        self,
        store: Store,
        storage: Storage,
        spool: Spool,
        origins: Origins,
        copies: LocalCopies,
        settings: SettingsOverride,
        now: Callable[[], datetime],
    ) -> None:
        self._store = store
        self._storage = storage
        self._spool = spool
        self._origins = origins
        self.copies = copies
        self._settings = settings
        self._now = now
        self._slots = slots_per_host(CONCURRENCY)
        self._listings = slots_per_host(LISTINGS_MAX)
        self._changed: set[str] = set()
        """Locations whose running refresh has found new refs."""
        self.downloads = downloads.Downloads[SourceRepository](now)
        self.builds = downloads.Downloads[Path](now)

    def cached(self, url: OutboundUrl) -> SourceRepository | None:
        """Return a stored repository. Raises NotAllowed."""
        with self._store.view() as view:
            sources.require_allowed(view, url)
            return view.get(SourceRepository, url.without_git().location)

    async def get(self, url: OutboundUrl) -> SourceRepository:
        """Return a repository with its origin's refs, or as stored if the origin is slow or fails.

        Every call revalidates. Git takes an older ref for a force push, and `git pull --rebase`
        then drops the commit that was just pushed.
        """
        row = self.cached(url)
        if row is None:
            return await self.refresh(url)
        with suppress(HubError, ClusterError, TimeoutError):
            self._origins.require_online()
            async with asyncio.timeout(downloads.CLIENT_WAIT_S):
                await self._revalidate(url, row.location)
        return self.cached(url) or row

    async def _revalidate(self, url: OutboundUrl, location: str) -> None:
        key = (location, None)
        # A refresh that is already running may have listed the refs before the caller's push.
        for _ in range(2 if self.downloads.is_running(key) else 1):
            task = self.downloads.start(key, lambda: self._refresh(url, None))
            await asyncio.wait([task], timeout=self._settings.effective.wait_s)
            if not task.done() and location not in self._changed:
                return
            await downloads.result_of(task)

    async def refresh(self, url: OutboundUrl, commit: str | None = None) -> SourceRepository:
        """Fetch the origin's branches and tags, and `commit` even if none of them reaches it."""
        key = (url.without_git().location, commit)
        return await downloads.result_of(
            self.downloads.start(key, lambda: self._refresh(url, commit))
        )

    def origin_of(self, row: SourceRepository) -> str:
        """Return the URL from which a stored repository is fetched. Raises NotAllowed."""
        with self._store.view() as view:
            return _address(row, sources.require_allowed(view, outbound_url.parse(row.url)))

    async def open(self, row: SourceRepository) -> Path:
        """Return this node's copy of a repository. Raises Unavailable."""
        git_program.require_installed()  # a streamed response could only be aborted
        if (folder := self.copies.current(row)) is not None:
            await asyncio.to_thread(self.copies.require_readable, row)
            return folder
        task = self.builds.start((row.id, row.refs), lambda: self.copies.build(row))
        return await downloads.result_of(task)

    async def has_commit(self, row: SourceRepository, commit: str) -> bool:
        """Whether a stored repository has a commit."""
        folder = await self.open(row)
        found = await git_program.run(folder, "cat-file", "--batch-check", stdin=commit.encode())
        return found.split()[1:2] == [b"commit"]

    async def _refresh(self, url: OutboundUrl, commit: str | None) -> SourceRepository:
        with self._store.view() as view:
            url = sources.require_allowed(view, url)
        room = int(min(await self.copies.free_space() / 3, SIZE_MAX))  # staging, spool, storage
        before = self.cached(url)
        if before is None:
            try:
                return await self._fetch(url, commit, min(room, HISTORY_MAX), shallow=False)
            except OverLimit:
                if room < HISTORY_MAX:
                    raise
        shallow = before is None or before.shallow is not None
        try:
            return await self._fetch(url, commit, room, shallow=shallow)
        except NotFound:
            if before is not None and before.inaccessible_since is None and commit is None:
                await self._store.transact(sources.record_access, before.location, self._now())
            raise

    async def _fetch(
        self, url: OutboundUrl, commit: str | None, size_max: int, *, shallow: bool
    ) -> SourceRepository:
        before, location = self.cached(url), url.without_git().location
        address = _address(before, url) if before else url.url
        relaying = relay(self._origins, address, size_max, self.copies.reserve)
        async with asyncio.timeout(TIME_MAX_S), relaying as remote:
            async with self._listings[url.authority], self.copies.staging() as staging:
                listing = await git_fetch.list_refs(staging, remote)
            if before is not None and before.inaccessible_since is not None:
                await self._store.transact(sources.record_access, location, None)
            if before is not None and before.listing == listing.digest and commit is None:
                return before
            fetch = (
                partial(git_fetch.fetch_shallow, remote=remote, listing=listing, commit=commit)
                if shallow
                else partial(git_fetch.fetch_history, remote=remote, commit=commit)
            )
            snapshot = Snapshot(url, listing.head, self._now(), shallow, listing.digest)
            self._changed.add(location)
            try:
                return await self._update(snapshot, fetch)
            finally:
                self._changed.discard(location)

    async def import_bundle(self, snapshot: Snapshot, bundle: Path) -> SourceRepository:
        """Add the commits of an exported repository. The later state determines the refs."""
        fetch = partial(git_fetch.fetch_bundle, bundle=bundle, shallow=snapshot.shallow)
        await self.copies.reserve.admit(
            (await asyncio.to_thread(bundle.stat)).st_size, Purpose.COPY
        )
        return await self._update(snapshot, fetch)

    async def _update(
        self, snapshot: Snapshot, fetch: Callable[[Path], Awaitable[object]]
    ) -> SourceRepository:
        """Run `fetch` in a staging repository, and store the result."""
        for _ in range(ATTEMPTS_MAX):
            before = self.cached(snapshot.url)
            if before is None:
                await self._require_quota()
            elif snapshot.shallow != (before.shallow is not None):
                raise BadUpstreamResponse(
                    "only one of the stored and the new copy has the history. An administrator can "
                    f"replace it: hexhub mirror source evict {before.url}"
                )
            async with self._slots[snapshot.url.authority], self.copies.staging() as staging:
                with self.copies.pinned(before.id) if before else nullcontext():
                    row, indexed = await self._stage(staging, before, snapshot, fetch)
                if row == before or await self._store.transact(
                    sources.record_repository, before, row
                ):
                    await self.copies.build(row, indexed)
                    return row
        raise Unavailable("other members keep updating the repository: try again")

    async def _require_quota(self) -> None:
        if not (quota := self._settings.quota):
            return
        rows = await table_scans.collect_rows(self._store, SourceRepository)
        if sum(row.size for row in rows) >= quota:
            raise StorageFull(
                "Git repositories fill HEXHUB_MIRROR_QUOTA. An administrator can raise it, or run "
                "hexhub mirror source evict URL",
                3600,
            )

    async def _stage(
        self,
        staging: Path,
        before: SourceRepository | None,
        snapshot: Snapshot,
        fetch: Callable[[Path], Awaitable[object]],
    ) -> tuple[SourceRepository, dict[bytes, Path]]:
        """Fetch and store the objects. Returns the new row, and its new packfiles."""
        stored = await self._borrow(staging, before)
        await fetch(staging)
        fetched = await git_refs.read(staging)
        if before is None and not (fetched.branches or fetched.tags):
            raise NotFound("the repository is empty, or the origin is a shallow clone")
        is_newer = before is None or bool(snapshot.listing) or snapshot.at > before.fetched_at
        newer, older = (fetched, stored) if is_newer else (stored, fetched)
        shallow = git_refs.shallow_file(stored, fetched) if snapshot.shallow else None
        if shallow is not None:
            await asyncio.to_thread((staging / "shallow").write_bytes, shallow)
            # Unlike a fetch, unpacking a bundle does not check that the commits are complete.
            await git_program.run(staging, "rev-list", "--quiet", "--objects", "--all")
        refs = await git_refs.combine(staging, newer, older)
        packs, size = (before.packs, before.size) if before else ((), 0)
        if len(packs) >= PACKS_MAX:
            async with self.copies.reserve.claim(size, Purpose.COPY):
                await git_program.run(staging, "repack", "-a", "-d", "-q", "-n")
            packs, size = (), 0
        indexed = {}
        for pack in await asyncio.to_thread(lambda: list(staging.glob("objects/pack/*.pack"))):
            size += (await asyncio.to_thread(pack.stat)).st_size
            if size > SIZE_MAX:
                raise GitFailed(f"the repository exceeds the limit of {SIZE_MAX >> 20} MiB")
            indexed[await self._put(file_chunks(pack))] = pack
        url = snapshot.url
        if before is not None and not is_newer:
            snapshot = replace(
                snapshot, head=before.head, at=before.fetched_at, listing=before.listing
            )
        elif before is not None and snapshot.listing and snapshot.listing == before.listing:
            # Another member stored the same refs. A write would make the remaining ones retry.
            snapshot = replace(snapshot, at=before.fetched_at)
        row = SourceRepository(
            location=url.without_git().location,
            id=before.id if before else secrets.token_hex(16),
            url=before.url if before else url.url,
            head=snapshot.head if BRANCH.fullmatch(snapshot.head) else DEFAULT_HEAD,
            refs=await self._put(one_chunk(refs)),
            shallow=None if shallow is None else await self._put(one_chunk(shallow)),
            packs=tuple(dict.fromkeys((*packs, *indexed))),
            size=size,
            listing=snapshot.listing,
            without_suffix=before.without_suffix if before else url == url.without_git(),
            fetched_at=snapshot.at,
            inaccessible_since=before.inaccessible_since if before else None,
        )
        return row, indexed

    async def _borrow(self, staging: Path, row: SourceRepository | None) -> git_refs.Refs:
        """Give a staging repository the objects of a stored one, and return the latter's refs."""
        if row is None:
            return git_refs.Refs(b"", frozenset(), frozenset())
        objects = await self.copies.build(row) / "objects"
        packed = await (await open_referenced(self._storage, row.refs)).read()
        await asyncio.to_thread((staging / "objects/info/alternates").write_text, str(objects))
        await asyncio.to_thread(git_refs.restore, staging, packed)
        stored = await git_refs.read(staging)
        await asyncio.to_thread(git_refs.restore, staging, b"")
        if row.shallow is not None:
            await asyncio.to_thread(
                (staging / "shallow").write_bytes, git_refs.shallow_file(stored)
            )
        return stored

    async def _put(self, chunks: AsyncIterator[bytes]) -> bytes:
        async with self._spool.take(chunks, SIZE_MAX) as spooled:
            await require_room_to_cache(self._storage)
            await self._storage.put(spooled)
        return spooled.checksum

    async def note_spelling(self, row: SourceRepository, url: OutboundUrl) -> None:
        """Record that a project names a repository without `.git`, which needs another setting."""
        if url == url.without_git() and not row.without_suffix:
            changed = msgspec.structs.replace(row, without_suffix=True)
            await self._store.transact(sources.record_repository, row, changed)

    async def repair(self, row: SourceRepository) -> None:
        """Store a repository's objects again from this node's copy, if it has one."""
        for file in await asyncio.to_thread(self.copies.files_of, row):
            await self._put(file_chunks(file))

    async def close(self) -> None:
        """Stop the running git processes."""
        await self.downloads.close()
        await self.builds.close()


def _address(row: SourceRepository, allowed: OutboundUrl) -> str:
    """The source's scheme may have changed since the first fetch."""
    return f"{allowed.scheme}://{row.url.partition('://')[2]}"
