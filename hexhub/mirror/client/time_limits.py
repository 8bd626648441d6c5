"""Decides when an upstream request has taken too long, and whether that shows an outage.

Slow archives can fill a link. Packet loss then pauses single connections and delays new ones, and
a restart would only add traffic. Such a link counts as working for as long as any of them advances.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import structlog
from aiohttp import ClientTimeout

from hexhub.errors import Unreachable
from hexhub.mirror.client.progress import Progress
from hexhub.mirror.client.retries import Congested, Retryable
from hexhub.mirror.client.settings import Site, UpstreamSettings
from hexhub.timings import Timings

STALL_S = 15.0
"""Read timeout within a response."""
BUILD_S = 600.0
"""Minimum total timeout for a build (OTP is about 100 MB). The read timeout still applies."""
PAUSE_MAX_S = 75.0
"""An archive's read timeout while others advance. Longer than an upstream hub lets a request wait."""


class Preempted(Unreachable):
    """A slow download of read-ahead was abandoned, to leave the link to a client's."""

    def __init__(self, received: int) -> None:
        super().__init__("a client's download needs the link")
        self.received = received


class TimeLimits:
    def __init__(
        self,
        settings: Callable[[], UpstreamSettings],
        timings: Timings,
        on_slow_progress: Callable[[bool], None],
    ) -> None:
        self._settings = settings
        self._timings = timings
        self.archives = Progress()
        """Advances with any archive."""
        self.slow_archives = Progress()
        self.members_archives = Progress()
        """Advances with the slow archives of other members, which usually share the link."""
        self._awaited_archives = Progress()
        """Advances with the slow archives that a client has requested, on any voter."""
        self._on_slow_progress = on_slow_progress

    def record_members_archive(self, is_awaited: bool) -> None:
        """Record another member's `on_slow_progress`."""
        self.members_archives.advance()
        if is_awaited:
            self._awaited_archives.advance()

    @property
    def is_receiving(self) -> bool:
        """Whether a slow archive is arriving on this node."""
        return self.slow_archives.idle_s < self._stall_s

    @property
    def is_link_busy(self) -> bool:
        """Whether a timeout shows a full link instead of an outage."""
        return self.is_receiving or self.members_archives.idle_s < self._stall_s

    @property
    def is_client_slow(self) -> bool:
        """Whether a slow archive that a client has requested is arriving on any voter."""
        return self._awaited_archives.idle_s < self._stall_s

    @property
    def _stall_s(self) -> float:
        return min(STALL_S, self._settings().timeout_s)

    def socket_timeouts(self, *, is_archive: bool = False) -> ClientTimeout:
        """Return the limits for connecting and for each read."""
        settings = self._settings()
        connect_s = min(
            max(settings.wait_s, STALL_S if self.is_link_busy else 0.5), settings.timeout_s
        )
        read_s = PAUSE_MAX_S if is_archive else self._stall_s
        return ClientTimeout(connect=connect_s, sock_connect=connect_s, sock_read=read_s)

    @asynccontextmanager
    async def apply(
        self, site: Site, archive: Progress | None, on_progress: Callable[[], None]
    ) -> AsyncIterator[Callable[[int], None] | None]:
        """Limit a whole request. For an archive, yield a function that counts received bytes.

        Raises Retryable, Preempted, or Unreachable at the ceiling, because a retry would be as slow.
        """
        loop, settings = asyncio.get_running_loop(), self._settings()
        began, max_s = loop.time(), self._timings.archive_download_s
        slow_s = self._timings.slow_archive_s
        total_s = max(settings.timeout_s, BUILD_S) if site == "builds" else settings.timeout_s
        try:
            if archive is None:
                async with asyncio.timeout(total_s):
                    yield None
            else:
                limit_s = total_s if settings.is_timeout_set else max_s
                async with (
                    archive.timeout(total_s, idle_s=self._stall_s, max_s=limit_s),
                    self._track(site, archive, on_progress) as count,
                ):
                    yield count
        except TimeoutError as error:
            if loop.time() >= began + max_s:
                raise Unreachable(
                    f"the download did not finish in {max_s / 60:g} minutes: "
                    "check the link to the upstream, or use hexhub mirror import"
                ) from None
            if settings.is_timeout_set and archive is not None and archive.idle_s < slow_s:
                structlog.get_logger().warning(
                    "the request timeout ended a download that was making progress; "
                    "unset HEXHUB_UPSTREAM_TIMEOUT and the timeout on /admin/upstream"
                )
            raise self.classify(error) from None

    @asynccontextmanager
    async def _track(
        self, site: Site, archive: Progress, on_progress: Callable[[], None]
    ) -> AsyncIterator[Callable[[int], None]]:
        """Record an archive's progress. Raises TimeoutError if neither it nor the link has any."""
        own, any_byte, is_slow, received = Progress(), Progress(), False, 0
        slow_s = self._timings.slow_archive_s
        timer: asyncio.TimerHandle | None
        for each in (archive, any_byte):
            each.follow(self.slow_archives)

        def count(size: int) -> None:
            nonlocal received, timer
            received += size
            timer = timer or call_later(slow_s, report_slow)
            if is_slow and not archive.is_awaited and self.is_client_slow:
                raise Preempted(received)
            any_byte.advance()
            if own.count(size):
                archive.advance()
                self.archives.advance()
                on_progress()
                if is_slow:
                    report_slow()

        def report_slow() -> None:
            nonlocal is_slow
            is_slow = True
            if archive.is_awaited:
                self._awaited_archives.advance()
            if own.idle_s < self._stall_s:
                self.slow_archives.advance(own.idle_s)
                self._on_slow_progress(archive.is_awaited)

        # A slow first byte fills no link, and matters only if a client waits for it. That of a
        # build never does: a firewall may drop the connections to its host alone.
        call_later = asyncio.get_running_loop().call_later
        timer = call_later(slow_s, report_slow) if archive.is_awaited and site == "repo" else None
        try:
            async with any_byte.timeout(self._stall_s, idle_s=self._stall_s):
                yield count
        finally:
            if timer is not None:
                timer.cancel()

    def classify(self, error: Exception) -> Retryable:
        """Wrap a network error."""
        failed = Retryable.from_error(error)
        is_congested = isinstance(error, TimeoutError) and self.is_link_busy
        return Congested(str(failed)) if is_congested else failed
