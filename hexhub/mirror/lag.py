"""Finds the packages in use that stay behind the upstream's lists, although those lists arrive.

Each member finds those that it has tried to update. An outage has its own finding, and restarts the time.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from hexhub.domain.rules.package_sources import PackageSource
from hexhub.mirror.cache.totals import group_of
from hexhub.mirror.cache.usage import Usage
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.read_ahead.triggers import ReadAhead
from hexhub.mirror.registry.list_poller import POLL_EVERY_S, ListPoller
from hexhub.mirror.registry.package_refresher import OUTDATED_ENTRY, PackageRefresher
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.releases.verdicts import UpstreamVerdicts
from hexhub.runtime.task_runner import Task

REPORTED_AFTER = timedelta(minutes=15)
QUEUED = "it awaits the refresh of other entries"


@dataclass(frozen=True, slots=True)
class LaggingFile:
    """Without `retry_at`, the next attempt follows the next poll."""

    package: str
    path: str
    since: datetime
    reason: str
    retry_at: datetime | None


@dataclass(eq=False)
class Lag:
    _poller: ListPoller
    _refresher: PackageRefresher
    _read_ahead: ReadAhead
    _usage: Usage
    _names: PrivateNames
    _verdicts: UpstreamVerdicts
    _detection: HubDetection
    _is_offline: Callable[[], bool]
    _now: Callable[[], datetime]
    _files: dict[str, LaggingFile] = field(default_factory=dict)

    def task(self) -> Task:
        """Return the task of every node."""
        return Task("mirror_lag", self.update, POLL_EVERY_S, on_copy=False)

    async def update(self) -> None:
        """Note which files the refresher and read-ahead lack now."""
        found: dict[str, tuple[str, datetime | None]] = {}
        if not (self._poller.is_failing or self._is_offline()):
            found = {path: (e.error, e.until) for path, e in self._read_ahead.failures().items()}
            used = await self._usage.packages() if self._refresher.behind else ()
            for path, retry in self._refresher.behind.items():
                # An upstream hub lists some releases that its rules omit from the entry.
                is_filtered = retry and retry.reason == OUTDATED_ENTRY and self._detection.is_hub
                if group_of(path)[1] in used and not is_filtered:
                    found[path] = (retry.reason, retry.at) if retry else (QUEUED, None)
        earlier, self._files = self._files, {}
        for path, (reason, retry_at) in sorted(found.items()):
            if self._is_wanted(name := group_of(path)[1]):
                since = earlier[path].since if path in earlier else self._now()
                self._files[path] = LaggingFile(name, path, since, reason, retry_at)

    def _is_wanted(self, name: str) -> bool:
        return (
            self._poller.listing(name) is not None
            and self._names.source(name) is PackageSource.UPSTREAM
            and not self._verdicts.rules.denying_package(name)
        )

    def lasting(self) -> list[LaggingFile]:
        """Return one file of each package that has lagged for `REPORTED_AFTER`."""
        if not self._poller.is_current or self._is_offline():
            return []
        limit, files = self._now() - REPORTED_AFTER, self._files.values()
        return list({each.package: each for each in files if each.since <= limit}.values())
