"""Polls the upstream's signed lists, so that cached packages are served without revalidation.

Every node polls, but through `FetchCoordinator`, so one member sends the requests for each list.
No leader or quorum is needed. Each node verifies the lists and compares packages itself. When the
lists stop arriving or are rejected, they expire, and packages are revalidated on use again.

The lists confirm a package for less than an hour, or without a limit in a complete mirror. It stays
in the response cache while polls succeed. Each poll invalidates the packages whose entries changed
or reached that age, then stores its time in a shared word that extends the remaining responses. If
polling stops, they expire in every process.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

import structlog
from cachetools import LRUCache

from hexhub.errors import BadUpstreamResponse, HubError, NotFound
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.cache.complete_mode import CompleteMode
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import Confirmation
from hexhub.mirror.signatures import list_agreement
from hexhub.mirror.signatures.list_agreement import Agreement
from hexhub.mirror.signatures.signed_lists import SignedLists
from hexhub.runtime.task_runner import Task, describe
from hexhub.schema import PUBLIC

if TYPE_CHECKING:
    from hexhub.mirror.cache.cache_index import CacheIndex
    from hexhub.mirror.client.upstream import Upstream
    from hexhub.mirror.registry.transparent_use import TransparentUse
    from hexhub.mirror.registry.verified_files import VerifiedFiles
    from hexhub.schema import CachedFile

POLL_EVERY_S = 30.0
SHARED_FOR = timedelta(seconds=25)
"""A list that any member validated within this time is not requested again."""
CURRENT_FOR = timedelta(seconds=90)
"""How long polled lists confirm packages. It allows for one failed poll within the two minutes in
which an upstream change must take effect."""
CONFIRMS_FOR = timedelta(minutes=58)
"""How long after its own validation the lists confirm a package. hex.pm does not rebuild them for a
retirement. With `CURRENT_FOR`, this keeps the delay of any change below an hour."""
HELD_FOR = timedelta(seconds=55)
"""The longest delay of a new release in a complete mirror. It ends before the second next poll."""
IDLE_AFTER = timedelta(days=7)
NO_LISTS_FOR = timedelta(minutes=10)
"""The pause after an upstream returned 404 for a list that it never served."""
USE_MARKER = "versions"
"""The file whose replicated time of last use stands for the whole mirror."""
AGREEMENTS_MAX = 30_000
PACKAGES = "packages/"


class ListPoller:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        cache: FileCache,
        files: VerifiedFiles,
        mode: CompleteMode,
        transparent_use: TransparentUse,
        on_confirmed: Callable[[datetime], None],
    ) -> None:
        self._mode = mode
        self._transparent_use = transparent_use
        self._index = index
        self._cache = cache
        self._upstream = upstream
        self._files = files
        self._now = self._cache.now
        self._polled: SignedLists | None = None
        self._agreements: LRUCache[str, tuple[int, Agreement]] = LRUCache(AGREEMENTS_MAX)
        self._confirmed: dict[str, datetime] = {}
        """The validation time behind each package's oldest response that polls may still renew."""
        self._held_since: LRUCache[tuple[str, bytes], datetime] = LRUCache(AGREEMENTS_MAX)
        self._served: set[str] = set()
        self._used_at: datetime | None = None
        self._paused_until: datetime | None = None
        self.is_failing = False
        self._is_idle = False
        self._is_first_poll = upstream.name == PUBLIC
        self._first_use = asyncio.Event()
        self.requests: dict[str, datetime] = {}
        """When clients requested each entry, by path. `RefreshSchedule` takes them."""
        self.failed_while_working: tuple[datetime, str] | None = None
        """The upstream's last valid response before a failed poll, and that poll's error."""
        self.finished = asyncio.Event()
        """Set after each run of the task."""
        self.is_followed = False
        """Whether read-ahead follows any package, and so needs the lists without a client."""
        self.on_finished: Callable[[], None] = lambda: None
        """For a second task, because a task clears the event that wakes it."""
        self._on_confirmed = on_confirmed
        """Called after each poll, once the responses of changed packages are invalidated."""

    def task(self) -> Task:
        """The polling task. It starts immediately, so that a restarted node has current lists."""
        return Task(
            "mirror_poll",
            self.poll,
            POLL_EVERY_S,
            initial_delay_s=0,
            wake=self._first_use,
            on_copy=False,
        )

    def note_use(self, path: str) -> None:
        """Note that a client received a cached file. Cheap enough for every response cache hit."""
        self._served.add(path)
        if self._is_idle:  # polls cannot renew a response that was cached without the lists
            self._is_idle = False
            self._first_use.set()

    @property
    def is_current(self) -> bool:
        """Whether the polled lists are recent enough to confirm packages."""
        polled = self._polled
        return polled is not None and timedelta() <= self._now() - polled.as_of < CURRENT_FOR

    @property
    def renews_headers(self) -> bool:
        """Whether clients of the transparent mirror need current freshness headers."""
        return self._files.trust.requires_header and self._transparent_use.needs_headers

    def listing(self, name: str) -> int | None:
        """Identify what the polled lists say about a package; None if they lack it."""
        if (polled := self._polled) is None or name not in polled.versions:
            return None
        return hash((polled.names.get(name), polled.versions.get(name)))

    async def confirmation(self, path: str) -> Confirmation | None:
        """Return a cached package and the time of the lists, if current lists confirm it."""
        row = self._index.get(path) if self.is_current else None
        if row is None or not self._files.trust.is_confirmed(row):
            return None
        if self._cache.freshness.age(row) >= CONFIRMS_FOR and not self._mode.is_active:
            return None
        if (agreement := await self.agreement(row, remember=True)) is None:
            return None
        assert self._polled is not None
        checked_at = self._cache.freshness.checked_at(row)
        if agreement.confirms(checked_at):
            self._confirmed.setdefault(path, checked_at)
            return Confirmation(row, self._polled.as_of)
        is_settled = (
            agreement.rest_settled_at is not None and checked_at >= agreement.rest_settled_at
        )
        until = self.held_until(row, agreement)
        return Confirmation(row, self._polled.as_of, until) if until and is_settled else None

    def held_until(self, row: CachedFile, agreement: Agreement | None) -> datetime | None:
        """Return until when the complete mirror may store new tarballs before their entry."""
        if agreement is None:  # expired lists must not restart the hold
            return None
        if not agreement.only_lacks_releases or not self._mode.is_active:
            self._held_since.pop((row.path, row.checksum), None)
            return None
        now = self._now()
        # A further release does not extend the hold of the same copy.
        since = self._held_since.setdefault((row.path, row.checksum), now)
        return since + HELD_FOR if since <= now < since + HELD_FOR else None

    async def agreement(self, row: CachedFile, *, remember: bool = False) -> Agreement | None:
        """Compare a cached package with the lists; None if it is unreadable or they have expired.

        With `remember`, a package that had to be decoded stays in memory for the caller.
        """
        name, polled = row.path.removeprefix(PACKAGES), self._polled
        if polled is None or not self.is_current:
            return None
        fingerprint = hash((row.checksum, polled.names.get(name), polled.versions.get(name)))
        if (known := self._agreements.get(name)) is not None and known[0] == fingerprint:
            return known[1]
        try:
            listed = polled.package(name)
        except BadUpstreamResponse:
            listed = None
        is_hexpm = self._files.trust.has_hexpm_key
        found = list_agreement.compare_summary(
            row.summary, listed, row.fetched_at, is_hexpm=is_hexpm
        )
        if found is None:
            try:
                package = await self._files.read_package(row, remember=remember)
            except HubError:
                return None
            if polled is not self._polled or not self.is_current:  # a poll ended during the read
                return await self.agreement(row, remember=remember)
            found = list_agreement.compare(package, listed, row.fetched_at, is_hexpm=is_hexpm)
        self._agreements[name] = (fingerprint, found)
        return found

    @property
    def has_no_lists(self) -> bool:
        """Whether the upstream returned 404 for a list in the last poll."""
        return self._paused_until is not None

    def poll_soon(self) -> None:
        """Start a poll, even if no client uses the mirror."""
        self._first_use.set()

    async def poll(self) -> None:
        """Update the lists if the mirror is in use. An upstream failure does not fail the task."""
        self._record_uses()
        try:
            if self._is_due():
                await self._update()
            elif self._is_first_poll and self._is_idle and self._index.get("names") is None:
                # The first install would otherwise wait for this list.
                self._cache.revalidate_soon("names", self._files.listing)
        except HubError as error:
            if isinstance(error, NotFound):
                self._paused_until = self._now() + NO_LISTS_FOR
            if not self.is_failing:
                structlog.get_logger().warning(
                    "upstream lists are unavailable; packages are revalidated on use",
                    upstream=self._upstream.name,
                    reason=describe(error),
                )
            self.is_failing, names = True, self._index.get("names")
            names_at = self._cache.freshness.checked_at(names) if names else None
            if worked_at := max(filter(None, (self._upstream.valid_at, names_at)), default=None):
                self.failed_while_working = (worked_at, describe(error))
        finally:
            self._is_first_poll = False
            self.finished.set()
            self.on_finished()

    def _record_uses(self) -> None:
        served, self._served, now = self._served, set(), self._now()
        for path in served:
            self._index.record_use(path, now)
            if path.startswith(PACKAGES):
                self.requests[path] = now
        if served:
            self._used_at = now

    def _is_due(self) -> bool:
        settings, now = self._upstream.settings, self._now()
        if not settings.polling or settings.offline or settings.key_unknown:
            return False
        if self._paused_until is not None and now < self._paused_until:
            return False
        uses = (self._used_at, self._index.recorded_use(USE_MARKER))
        is_unused = all(used is None or now - used >= IDLE_AFTER for used in uses)
        self._is_idle = is_unused and not (
            self._mode.is_enabled or self.is_followed or self.renews_headers
        )
        return not self._is_idle

    async def _update(self) -> None:
        lists = await self._files.lists(SHARED_FOR)
        names, versions = lists.names, lists.versions
        old, changed = self._polled, set[str]()
        if old is not None and (old.names is not names or old.versions is not versions):
            changed = await self._files.on_thread(
                lambda: names.changed_since(old.names) | versions.changed_since(old.versions)
            )
        self._polled, self._paused_until = lists, None
        for name in changed:
            self._index.invalidate(entry_path(name))
        oldest, confirmed = (
            self._now() - CONFIRMS_FOR,
            {} if self._mode.is_active else self._confirmed,
        )
        for path in [path for path, checked_at in confirmed.items() if checked_at <= oldest]:
            del self._confirmed[path]
            self._index.invalidate(path)
        self._on_confirmed(self._polled.as_of)
        if self._used_at is not None:
            self._index.record_use(USE_MARKER, self._used_at)
        if self.is_failing:
            structlog.get_logger().info(
                "upstream lists are available again", upstream=self._upstream.name
            )
        self.is_failing, self.failed_while_working = False, None
