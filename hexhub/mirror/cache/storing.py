"""Verifies downloaded and imported files, stores them and adds them to the index."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import AsyncExitStack, nullcontext
from datetime import datetime
from functools import partial

from msgspec.structs import replace

from hexhub.clock import Clock
from hexhub.errors import (
    BadUpstreamResponse,
    Unavailable,
)
from hexhub.formats.repository.key_chain import VerifiedFile
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.failures import Failures
from hexhub.mirror.cache.fetch_coordinator import ValidatedFile
from hexhub.mirror.cache.freshness import Freshness
from hexhub.mirror.cache.object_writer import ObjectWriter
from hexhub.mirror.cache.policies import (
    CachePolicy,
    Verified,
)
from hexhub.mirror.cache.rejections import LISTS, Rejections
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.client.upstream import Upstream
from hexhub.schema import CachedFile, FileAdmission
from hexhub.storage import Spooled, Storage, open_referenced
from hexhub.storage.caches.memory import SmallBlobs
from hexhub.storage.caches.unstored import HELD_FOR_S, OpenFile
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.disk_reserve import Purpose, cache_purpose, updating_registry
from hexhub.storage.spool import is_small


class FileStorer:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        storage: Storage,
        small: SmallBlobs,
        freshness: Freshness,
        failures: Failures,
        rejections: Rejections,
        admission: FileAdmission,
        clock: Clock,
    ) -> None:
        self._admission = admission
        self._upstream = upstream
        self._index = index
        self._storage = storage
        self._small = small
        self._freshness = freshness
        self._failures = failures
        self._rejections = rejections
        self._now = clock.now
        self._timings = clock.timings
        self.writer = ObjectWriter(storage, upstream.spool, clock.timings)

    def is_lost(self, row: CachedFile) -> bool:
        """Whether a cached file must be downloaded and stored again."""
        return self._failures.get(row.path).is_unreadable or (
            row.checksum in self._storage.damage and self._small.get(row.checksum) is None
        )

    async def accept(
        self,
        path: str,
        policy: CachePolicy,
        fetched: Fetched,
        old: CachedFile | None,
        settle: Callable[[CachedFile], None] | None,
        *,
        lost: bool,
    ) -> CachedFile:
        """Verify and store a download, and return its row. Raises BadUpstreamResponse."""
        if old and old.checksum == fetched.checksum:
            if fetched.verified is not None:
                old = self.record_signer(old, fetched.verified)
            if lost:
                await self.restore(old, policy, fetched, settle)
            else:
                self._freshness.record_etag(old, fetched.etag)
            return old
        try:
            verified = await policy.verify(path, fetched, old)
        except BadUpstreamResponse as error:
            if policy.is_signed:
                self._rejections.add(path, fetched, error)
            raise
        row = self._with_origin(self._row_of(path, fetched, self._now(), verified), policy)
        await self._store_and_index(row, fetched.held, old, settle, early=policy.early)
        if policy.is_fill:  # it must not displace the files that clients use
            self._small.discard(row.checksum)
        if lost and old is not None:
            self._storage.damage.discard(old.checksum)
        return row

    async def restore(
        self,
        row: CachedFile,
        policy: CachePolicy,
        fetched: Fetched,
        settle: Callable[[CachedFile], None] | None = None,
    ) -> None:
        """Store the lost object of a cached file again."""
        self._failures.get(row.path).is_unreadable = False
        serve = partial(settle, row) if settle else None
        await self._store_or_serve(row, fetched.held, serve, early=policy.early)

    def record_signer(self, row: CachedFile, verified: VerifiedFile) -> CachedFile:
        """Record that a cached registry file was verified again, and return its row."""
        current = self._index.get_any(row.path)
        current = current if current and current.checksum == row.checksum else None
        new = replace(
            current or row,
            admission=self._admission,
            signer=verified.signer,
            payload_hash=verified.payload_hash,
        )
        if current and new != current and not self._index.is_storing(current):
            self._index.put(new)
        return new

    def _with_origin(self, row: CachedFile, policy: CachePolicy) -> CachedFile:
        if (previous := self._index.get_any(row.path)) is not None:
            # A refresh is no request.
            return replace(row, read_ahead_at=previous.read_ahead_at, is_fill=previous.is_fill)
        return replace(
            row,
            read_ahead_at=row.fetched_at if policy.is_read_ahead else None,
            is_fill=policy.is_fill,
        )

    def _row_of(
        self, path: str, fetched: Fetched, at: datetime, verified: Verified | None
    ) -> CachedFile:
        return CachedFile(
            path=path,
            checksum=fetched.checksum,
            size=fetched.size,
            upstream=self._upstream.settings.urls["repo"],
            etag=fetched.etag,
            fetched_at=at,
            retained=verified.retained if verified else None,
            summary=verified.summary if verified else None,
            admission=self._admission if verified else None,
            signer=fetched.verified.signer if fetched.verified else None,
            payload_hash=fetched.verified.payload_hash if fetched.verified else None,
            failure_reported_at=at if fetched.info.reports_failure else None,
        )

    async def _store_and_index(
        self,
        row: CachedFile,
        held: bytes | Spooled,
        old: CachedFile | None,
        settle: Callable[[CachedFile], None] | None = None,
        *,
        early: bool = False,
    ) -> None:
        """Store a verified file. Call `settle` first if the file is served before that."""
        is_served = False

        def serve() -> None:
            nonlocal is_served
            assert settle is not None
            is_served = True
            self._index.begin_store(row)
            settle(row)

        is_update = old is not None and row.path.startswith("packages/")
        try:
            with updating_registry() if is_update or row.path in LISTS else nullcontext():
                await self._store_or_serve(row, held, serve if settle else None, early=early)
        except BaseException:
            self._index.end_store(row)
            raise
        # A row that was replaced or evicted during the write must not return.
        if not is_served or self._index.is_storing(row):
            self._index.put(row, old)

    async def _store_or_serve(
        self,
        row: CachedFile,
        held: bytes | Spooled,
        serve: Callable[[], None] | None,
        *,
        early: bool,
    ) -> None:
        """Store a file. `serve` is called if clients must not wait for a slow or failed write."""
        if serve is None:
            await self._store(held, row.checksum)
        elif early and isinstance(held, bytes) and self.writer.has_room:
            self._small.put(row.checksum, held)
            serve()
            await self._store(held, row.checksum, can_wait=True)
        else:
            await self._store_with_fallback(row, held, serve)

    async def _store_with_fallback(
        self, row: CachedFile, held: bytes | Spooled, serve: Callable[[], None]
    ) -> None:
        copy, is_served = held if isinstance(held, bytes) else OpenFile(held), False

        def serve_copy(*, has_failed: bool) -> None:
            nonlocal is_served
            if isinstance(copy, bytes):
                self._small.put(row.checksum, copy)
                can_serve = has_failed or self.writer.has_room
            else:
                can_serve = self._small.unstored.hold(copy)
            if can_serve and not is_served:
                is_served = True
                serve()

        wait_s = self._timings.mirror_store_wait_s
        timer = asyncio.get_running_loop().call_later(wait_s, partial(serve_copy, has_failed=False))
        try:
            await self._store(held, row.checksum)
            self._small.unstored.discard(row.checksum)
        except Unavailable:
            serve_copy(has_failed=True)
            self._failures.record(row.path).unstored = row
            raise
        finally:
            timer.cancel()
            copy = b""  # a cached error's traceback must not keep the file open

    def unstored(self, path: str) -> CachedFile | None:
        """Return a file that storage just refused, for a client that retries after a timeout."""
        if cache_purpose() is not Purpose.CACHE:  # a prefetch has more room than the refused write
            return None
        row = self._failures.get(path).unstored
        if row is None or not 0 <= (self._now() - row.fetched_at).total_seconds() < HELD_FOR_S:
            return None
        is_held = self._small.get(row.checksum) or self._small.unstored.get(row.checksum)
        return row if is_held else None

    async def _store(
        self, held: bytes | Spooled, checksum: bytes, *, can_wait: bool = False
    ) -> None:
        if isinstance(held, bytes):
            await self.writer.store(held, checksum, can_wait=can_wait)
        else:
            await self._storage.keep(held)

    async def import_file(
        self, path: str, policy: CachePolicy, fetched: Fetched, fetched_at: datetime
    ) -> tuple[CachedFile, bool]:
        """Verify and cache an imported file. Return its row and whether it was newly stored.

        `fetched_at` is when the file was fetched from the upstream. Raises BadUpstreamResponse.
        """
        old, is_stored = self._index.get(path), False
        if old is not None and old.checksum == fetched.checksum:
            try:
                await open_referenced(self._storage, old.checksum)
            except Damaged:
                await self._store_import(fetched.held, fetched.checksum)
                is_stored = True
            if fetched.verified is not None and fetched.verified.signer is not None:
                old = self.record_signer(old, fetched.verified)
            return old, is_stored
        verified = await policy.verify(path, fetched, old)
        self._failures.discard(path)
        self._freshness.validations.discard(path)
        row = self._row_of(path, fetched, min(fetched_at, self._now()), verified)
        row = replace(row, is_transferred=policy.is_transfer, validated_at=row.fetched_at)
        await self._store_import(fetched.held, row.checksum)
        self._index.put(row, old)
        if policy.is_transfer:  # it must not displace the files that clients use
            self._small.discard(row.checksum)
        return row, True

    async def _store_import(self, held: bytes | Spooled, checksum: bytes) -> None:
        """An offline hub cannot download a file again, so no row may precede its copies."""
        async with AsyncExitStack() as stack:
            if isinstance(held, bytes) and not is_small(len(held)):
                held = await stack.enter_async_context(self._upstream.spool.wrap(held))
            await self._store(held, checksum)
            await self.writer.copy_to_quorum(held, checksum)

    def stores_body(self, policy: CachePolicy) -> bool:
        """Whether this node stores a file that a member sends, instead of awaiting replication."""
        return self.writer.is_local and policy.early

    async def adopt(
        self, peer_file: ValidatedFile, policy: CachePolicy, settle: Callable[[CachedFile], None]
    ) -> None:
        """Index another member's file. A body that it sent is stored, so backfill need not copy it."""
        row, body, own = peer_file.row, peer_file.body, self._index.get(peer_file.row.path)
        if body is not None and self.stores_body(policy):
            await self._store_and_index(row, body, own, settle, early=True)
        elif own is None or own.checksum != row.checksum:
            if body is not None:
                self._small.put(row.checksum, body)
            self._index.put(row, own)
        settle(row)
