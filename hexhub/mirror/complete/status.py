"""The state of the complete mirror, as every interface reports it."""

from __future__ import annotations

from collections import deque
from dataclasses import asdict, dataclass, field
from datetime import datetime, timedelta
from enum import StrEnum, auto

from hexhub.formats.text import byte_counts
from hexhub.formats.text.plurals import pluralize
from hexhub.formats.text.remaining_work import describe_remaining
from hexhub.formats.text.times import format_time

RATE_PERIOD = timedelta(minutes=5)
RATE_PERIOD_MIN = timedelta(seconds=3)


class State(StrEnum):
    """The values appear in JSON and in the metrics."""

    OFF = auto()
    WAITING = auto()
    """The setting is on, but the cache has not been compared with the upstream's lists."""
    FILLING = auto()
    COMPLETE = auto()
    """No file is pending. Failed and excluded ones are the exceptions."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Status:
    """`files` are listed upstream, and each is `stored`, `pending`, `failed` or `excluded`."""

    state: State
    reason: str | None = None
    """Why nothing is being downloaded."""
    needs_action: bool = False
    """Whether that reason lasts until an operator removes it."""
    complete_at: datetime | None = None
    """When the upstream confirmed the latest lists for which no file was pending."""
    files: int = 0
    stored: int = 0
    bytes: int = 0
    """The size of the whole cache."""
    pending: int = 0
    failed: int = 0
    excluded: int = 0
    remaining_bytes: int | None = None
    remaining_seconds: int | None = None
    lacking_bytes: int = 0
    """By how much `remaining_bytes` exceeds the room on this node's volume or in the quota."""
    is_degraded: bool = False
    is_stopped: bool = False
    """Whether space, the quota or failures have stopped the fill."""
    uncopied_files: int | None = 0
    """The stored files that this node has yet to copy from other members; None if unknown."""
    uncopied_by_member: dict[str, int | None] = field(default_factory=dict)
    """The same for every reachable member that lacks any."""

    def as_json(self) -> dict[str, object]:
        """Serialize the status for the admin API."""
        return asdict(self) | {"summary": self.summary}

    @property
    def summary(self) -> str:
        """One sentence without its capital letter and period."""
        if self.state is State.OFF:
            return "off"
        if self.state is State.WAITING:
            return f"{'cannot start' if self.needs_action else 'starting'}: {self.reason}"
        if self.state is State.COMPLETE:
            extent = "complete" if self.uncopied_files == 0 else "downloaded"
            text = f"{extent} as of {format_time(self.complete_at)}"
            if count := self.failed + self.excluded:
                text += f", except {pluralize(count, 'file')}"
        else:
            text = f"filling, {self.stored:,} of {self.files:,} files"
            left = describe_remaining(self.remaining_bytes, self.remaining_seconds)
            text += f", {left}" if left else ""
            text += f", {self.failed:,} failed" if self.failed else ""
            if self.lacking_bytes:
                size = byte_counts.size(self.lacking_bytes)
                text += f"; enlarge the volume or the quota by about {size}, or the fill will stop"
        for name, files in sorted(self.uncopied_by_member.items()):
            task = f"has yet to copy {files:,} of the files" if files else "is counting its copies"
            text += f"; {name} {task}"
        return f"{text}; downloads are suspended: {self.reason}" if self.reason else text


class Progress:
    """Estimates the remaining time from this node's own observations."""

    def __init__(self, now: datetime) -> None:
        self._samples: deque[tuple[datetime, int]] = deque()
        self.advanced_at = now
        """When a tarball was last stored, or no file was pending. Entries also arrive on request."""
        self._tarballs = 0

    def record(self, now: datetime, stored: int, pending: int, tarballs: int) -> None:
        """Add an observation."""
        samples = self._samples
        if not pending or (samples and tarballs > self._tarballs):
            self.advanced_at = now
        self._tarballs = tarballs
        if not pending:
            samples.clear()
        samples.append((now, stored))
        while now - samples[0][0] > RATE_PERIOD:
            samples.popleft()

    def remaining_seconds(self, pending: int) -> int | None:
        """Return None until files have arrived for a few seconds."""
        if not self._samples:
            return None
        (began, before), (now, stored) = self._samples[0], self._samples[-1]
        if now - began < RATE_PERIOD_MIN or stored <= before:
            return None
        return round(pending * (now - began).total_seconds() / (stored - before))
