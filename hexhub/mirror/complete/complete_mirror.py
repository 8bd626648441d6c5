"""The tasks and the status of the complete mirror."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta

from hexhub.clock import Clock
from hexhub.domain.operations import complete_mirror
from hexhub.mirror.background_downloads.queue import DownloadQueue
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.complete_mode import CompleteMode
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.totals import CacheTotals
from hexhub.mirror.complete.coverage import Coverage
from hexhub.mirror.complete.fill import FAILURES_MAX, Fill
from hexhub.mirror.complete.gaps import Cause
from hexhub.mirror.complete.status import Progress, State, Status
from hexhub.mirror.registry.list_poller import POLL_EVERY_S, ListPoller
from hexhub.runtime.task_runner import Task

DEGRADED_AFTER = timedelta(hours=1)
FAILED_SHARE = 0.001
"""A public registry has a few broken files, which no operator can repair."""
COVERAGE_DEBOUNCE_S = 1.0
FILL_EVERY_S = 5.0
"""How soon the fill resumes after a failover or an obstacle."""
PAUSED = "the mirror is paused, and serves only the files that were requested"
OFFLINE = "the hub is offline"
NO_LISTS = "the upstream has no signed names and versions files; turn off the complete mirror"


class CompleteMirror:
    def __init__(
        self,
        index: CacheIndex,
        totals: CacheTotals,
        mode: CompleteMode,
        poller: ListPoller,
        coverage: Coverage,
        fill: Fill,
        queue: DownloadQueue,
        coordinator: Coordinator,
        clock: Clock,
    ) -> None:
        self._index = index
        self._totals = totals
        self._poller = poller
        self._fill = fill
        self._queue = queue
        self._coordinator = coordinator
        self._now = clock.now
        self._progress = Progress(clock.now())
        self._bytes = self._mean_size = 0
        self.mode = mode
        self.coverage = coverage
        self.unavailable: set[str] = set()
        """Recorded files that no member could supply, as after the loss of the one that fills."""
        self.count_uncopied: Callable[[], dict[str, int | None]] = dict
        """Maps each member to the files that it has yet to copy. The node sets it."""
        poller.on_finished = coverage.changed.set

    def tasks(self) -> list[Task]:
        """Return the task of every node, and that of the member which refreshes packages."""
        return [
            Task(
                "mirror_coverage",
                self.update_coverage,
                POLL_EVERY_S,
                initial_delay_s=0,
                wake=self.coverage.changed,
                debounce_s=COVERAGE_DEBOUNCE_S,
            ),
            Task(
                "mirror_fill", self.fill, FILL_EVERY_S, wake=self.coverage.has_work, on_copy=False
            ),
        ]

    def note_setting(self) -> None:
        """React to a change of the setting."""
        self._progress, self._fill.installers_due = Progress(self._now()), self._now()
        self.coverage.changed.set()
        self._poller.poll_soon()

    async def update_coverage(self) -> None:
        """Compare the packages that changed with the lists."""
        coverage = self.coverage
        if not self.mode.is_active:
            coverage.reset()
            return
        totals = await self._totals.read()  # first, because the comparison uses its groups
        self._queue.space.quota.used = totals.quota_bytes
        await coverage.update()
        await self._queue.space.measure()
        if coverage.is_known:
            stored = coverage.files - coverage.missing.total()
            pending = coverage.missing[Cause.PENDING]
            self._progress.record(self._now(), stored, pending, totals.tarball_files)
            self._bytes = totals.overall.size
            self._mean_size = totals.tarball_bytes // max(1, totals.tarball_files)

    async def fill(self) -> None:
        """Download the missing files, if this member is responsible."""
        if not self._coordinator.is_refresher():
            return
        if not self.mode.is_enabled:
            await self._fill.delete_records()
        elif self.mode.is_active and self.coverage.is_known:
            self._queue.space.quota.used = (await self._totals.read()).quota_bytes
            await self._fill.run()

    def status(self) -> Status:
        """Return the state as this node sees it. This scans nothing."""
        coverage, mode = self.coverage, self.mode
        if not mode.is_enabled:
            return Status(state=State.OFF)
        long_ago = self._now() - DEGRADED_AFTER
        is_stalled = self._progress.advanced_at < long_ago
        lacks_lists = self._poller.has_no_lists and self._index.get_any("versions") is None
        if unmet := mode.unmet_requirement or (NO_LISTS if lacks_lists else None):
            return Status(state=State.WAITING, reason=unmet, needs_action=True, is_degraded=True)
        with self._index.store.view() as view:
            stopped = complete_mirror.stop_reason(view)
        is_online = not self._index.is_offline()
        if not coverage.is_known:
            is_stopped = is_online and stopped is not None  # a restart does not resolve it
            return Status(
                state=State.WAITING,
                reason=self._describe_wait(),
                is_degraded=is_stalled or is_stopped,
                is_stopped=is_stopped,
            )
        pending, failed, excluded = (coverage.missing[each] for each in Cause)
        pending = min(pending + len(self.unavailable), coverage.files - failed - excluded)
        stopped = stopped if pending or failed else None
        # The pauses after failures end when every file has been tried.
        is_failing = failed >= max(FAILURES_MAX, FAILED_SHARE * coverage.files, pending)
        is_stopped = is_online and (stopped is not None or is_failing)
        stopped = stopped or self._describe_outdated_lists()
        uncopied = {name: count for name, count in self.count_uncopied().items() if count != 0}
        mode_text = PAUSED if self._index.hides_unrequested() else OFFLINE
        offline = None if is_online else mode_text
        reason = offline or stopped or self._queue.fill_obstacle
        is_stalled = is_stalled or offline == OFFLINE  # nothing will arrive
        has_failures = coverage.failed_before(long_ago) > FAILED_SHARE * coverage.files
        remaining = self._mean_size * coverage.pending_tarballs if self._mean_size else None
        shortfall = 0 if stopped else max(0, (remaining or 0) - self._queue.space.left_for_fill)
        return Status(
            state=State.FILLING if pending or not coverage.complete_at else State.COMPLETE,
            reason=reason,
            needs_action=stopped is not None or bool(offline and pending),
            complete_at=coverage.complete_at,
            files=coverage.files,
            stored=coverage.files - pending - failed - excluded,
            bytes=self._bytes,
            pending=pending,
            failed=failed,
            excluded=excluded,
            remaining_bytes=remaining,
            lacking_bytes=int(shortfall),
            remaining_seconds=None if reason else self._progress.remaining_seconds(pending),
            is_degraded=is_stopped
            or bool(stopped or shortfall or has_failures or (is_stalled and pending)),
            is_stopped=is_stopped,
            uncopied_files=uncopied.get(self._coordinator.name, 0),
            uncopied_by_member=uncopied,
        )

    def _describe_outdated_lists(self) -> str | None:
        """In an outage, an old mirror is the best there is. Otherwise, it lacks the newest releases."""
        failure, listed_at = self._poller.failed_while_working, self.coverage.listed_at
        if failure is None or listed_at is None or failure[0] - listed_at < DEGRADED_AFTER:
            return None
        return f"the upstream responds, but its lists are unavailable ({failure[1]})"

    def _describe_wait(self) -> str:
        if self._index.get("versions") is None:
            is_blocked = self._poller.is_failing or self._index.is_offline()
            return (
                is_blocked and self._queue.fill_obstacle
            ) or "the upstream's lists are being downloaded"
        return "the cache is being compared with the upstream's lists"
