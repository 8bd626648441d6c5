"""Keeps an upstream's key lists current, and shares them through the replicated tables.

New lists apply from memory immediately, so a download needs no quorum. After any error, the stored
pair stays in use: unlike a registry file's, a rollback is never accepted by waiting.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, TypeAlias

import structlog

from cluster import Change, ClusterError
from hexhub.clock import Clock
from hexhub.domain.core import cluster_version
from hexhub.domain.operations import key_lists
from hexhub.domain.operations.key_lists import Signers
from hexhub.errors import Unreachable
from hexhub.formats.repository import key_chain
from hexhub.formats.repository.key_chain import ChainError, Check, KeyLists, Roots
from hexhub.formats.repository.resource_path import KEY_LISTS
from hexhub.runtime.single_flight import SingleFlight
from hexhub.schema import Setting

if TYPE_CHECKING:
    from cluster import Store

FetchList: TypeAlias = Callable[[str], Awaitable[bytes]]
"""Downloads a key list. Raises Unreachable, or ChainError if the upstream refuses it."""

UPDATE_AFTER = timedelta(minutes=5)
RETRY_AFTER = timedelta(seconds=30)
INTERVAL_MIN = timedelta(seconds=5)
_UPDATE, _SAVE = "update", "save"


class KeyListUpdates:
    """Without a `store`, as for a command or a test of a URL, the lists stay in memory."""

    def __init__(
        self, roots: Roots, fetch: FetchList, clock: Clock, store: Store | None = None
    ) -> None:
        self.roots = roots
        self._fetch = fetch
        self._now = clock.now
        self._store = store
        self.lists: KeyLists | None = None
        """The newest verified pair, even if it has expired."""
        self.signers: Signers = {}
        self.error: ChainError | Unreachable | None = None
        """Why the last update failed."""
        self.watchers: list[Callable[[], None]] = []
        """Each is called after the lists have changed."""
        self.read_cached: Callable[[], Awaitable[list[bytes]]] | None = None
        """Returns the unverified lists that 0.12.0 cached as files."""
        self._is_saved = True
        self._is_migrated = store is None
        self.updated_at: datetime | None = None
        self._started_s = 0.0
        self._cause: Hashable = None
        self._flights = SingleFlight[None]()
        self._unsubscribe = store.subscribe(self._changed) if store else lambda: None
        self._load()

    @property
    def is_migrated(self) -> bool:
        """Whether every member records signers. An older one drops them when it rewrites a row."""
        if not self._is_migrated and self._store is not None:
            with self._store.view() as view:
                self._is_migrated = cluster_version.is_migrated(view)
        return self._is_migrated

    def usable(self) -> KeyLists:
        """Return the lists that may admit a download. Raises ChainError, Unreachable."""
        try:
            if self.lists is None:
                raise ChainError(Check.KEY_LIST_UNAVAILABLE, "the key lists were not fetched yet")
            key_chain.require_usable(self.roots, self.lists, self._now().timestamp())
        except ChainError as error:
            raise (self.error or error).with_traceback(None) from None
        return self.lists

    @property
    def is_usable(self) -> bool:
        """Whether `usable` returns lists."""
        with suppress(ChainError, Unreachable):
            return bool(self.usable())
        return False

    def update_soon(self, max_age: timedelta = UPDATE_AFTER) -> None:
        """Start an update if the last one is older than this."""
        if not self.is_usable:
            max_age = INTERVAL_MIN
        elif self.error is not None:
            max_age = min(max_age, RETRY_AFTER)
        if self.updated_at is None or not timedelta() <= self._now() - self.updated_at < max_age:
            self._start()

    async def update(self, max_age: timedelta = UPDATE_AFTER, wait_s: float | None = None) -> None:
        """Like `update_soon`, but wait for the result, until `wait_s` after the update began."""
        self.update_soon(max_age)
        await self._join(wait_s)

    async def update_after(self, failure: ChainError) -> None:
        """Look for the key that a response named. Only a new one bypasses the minimum interval."""
        await self._join(None)
        if (cause := (failure.check, failure.key_ids)) != self._cause:
            self._cause = cause
            self._start()
        await self.update(INTERVAL_MIN)

    async def update_again(self) -> None:
        """Start an update, however recent the last one is, or join the running one."""
        self._start()
        await self._join(None)

    def _start(self) -> None:
        if not self._flights.is_running(_UPDATE):
            self._started_s = asyncio.get_running_loop().time()
            self._flights.start(_UPDATE, self._update)

    async def _join(self, wait_s: float | None) -> None:
        if self._flights.is_running(_UPDATE):
            with suppress(TimeoutError):
                async with asyncio.timeout_at(None if wait_s is None else self._started_s + wait_s):
                    await self._flights.run(_UPDATE, self._update)

    async def _update(self) -> None:
        if self.lists is None and self.read_cached and (cached := await self.read_cached()):
            with suppress(ChainError):
                await self.accept(*cached, now=None)
        try:
            bodies = await asyncio.gather(*map(self._fetch, KEY_LISTS), return_exceptions=True)
            await self.accept(*map(_body, bodies), now=self._now().timestamp())
            self.error = None
        except ChainError as error:
            # A command has no store. It reports the error itself, and its output may be JSON.
            if self._store is not None and str(error) != str(self.error):
                structlog.get_logger().warning("upstream key lists rejected", reason=str(error))
            self.error = error
        except Unreachable as error:
            self.error, self._cause = error, None
        self.updated_at = self._now()
        self._flights.start(_SAVE, self._save_quietly)

    async def accept(self, intermediate: bytes, signing: bytes, *, now: float | None) -> None:
        """Use a pair of lists. Without `now`, they may have expired. Raises ChainError."""
        while True:
            old = self.lists
            if old and (old.intermediate.body, old.signing.body) == (intermediate, signing):
                key_chain.require_usable(self.roots, old, now)
                return
            verify = partial(key_chain.verify_lists, stored=old, now=now)
            new = await asyncio.to_thread(verify, self.roots, intermediate, signing)
            if self.lists is old:  # or else another member's lists have arrived meanwhile
                break
        if old is None or new.identity != old.identity:
            self._is_saved = False
            self._use(new, key_lists.update_signers([self.signers], new, self._now()))

    def _use(self, lists: KeyLists, signers: Signers) -> None:
        self.lists, self.signers = lists, signers
        for watcher in self.watchers:
            watcher()

    def _changed(self, change: Change) -> None:
        if change.keys is None or (Setting, (key_lists.row_name(self.roots),)) in change.keys:
            self._load()

    def _load(self) -> None:
        if self._store is None:
            return
        with self._store.view() as view:
            stored = key_lists.read(view, self.roots)
        own = self.lists
        if stored is None:
            self._is_saved = own is None
        elif own is None or own.identity == stored[0].identity:
            self._is_saved = True
            self._use(*stored)
        else:
            self._is_saved = not key_lists.may_replace(self.roots, stored[0], own)
            if self._is_saved:
                self._use(*stored)

    async def save(self) -> None:
        """Replicate lists that this node has only in memory. Raises ClusterError."""
        if self._store is not None and self.lists is not None and not self._is_saved:
            lists, signers = self.lists, self.signers
            await self._store.transact(key_lists.put, self.roots, lists, signers, self._now())
            self._load()

    async def _save_quietly(self) -> None:
        with suppress(ClusterError):  # the next update tries again
            await self.save()

    async def wait_until_saved(self) -> None:
        """Return once the lists are replicated, or an attempt has failed."""
        if not self._is_saved:
            await self._flights.run(_SAVE, self._save_quietly)

    async def close(self) -> None:
        """Cancel a running update."""
        self._unsubscribe()
        tasks = self._flights.tasks()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def _body(result: bytes | BaseException) -> bytes:
    if isinstance(result, BaseException):
        raise result
    return result
