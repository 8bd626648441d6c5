"""The node's side of secret scanning: sends packages to the worker processes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from hexhub.sandbox.pool import WorkerPool
from hexhub.sandbox.worker import Attachment, TaskTimeout, WorkerUnavailable

QUICK_S = 0.25
TIME_S = 6.0
"""CPU time limit per package."""
TIMEOUT_S = 20.0
"""Wall-clock timeout per scan, including time in the queue."""

Pieces = Callable[[], AsyncIterator[bytes]]


@dataclass(frozen=True, slots=True)
class Finding:
    """The location and kind of a suspected credential. `line` is 0 for the whole file."""

    file: str
    line: int
    kind: str
    key: str | None = None
    """The owner and name of the hub's own API key, if the finding is one."""


@dataclass(frozen=True, slots=True)
class ScanResult:
    """The result of a scan. `why_not` is set when the scan is incomplete."""

    found: tuple[Finding, ...] = ()
    ignore: tuple[str, ...] = ()
    """Patterns of files that the package exempts."""
    ignored: int = 0
    why_not: str | None = None
    candidates: Mapping[str, Mapping[str, int]] = field(default_factory=dict, repr=False)
    """Possible API keys with their lines, by file. Never stored or logged."""


def parse_scan_result(answer: Mapping[str, Any]) -> ScanResult:
    """Convert a worker's response to a ScanResult."""
    found = tuple(Finding(file, line, kind) for file, line, kind in answer["found"])
    why_not = "too many strings have the form of an API key" if answer["overflowed"] else None
    return ScanResult(
        found, tuple(answer["ignore"]), answer["ignored"], why_not, answer["candidates"]
    )


class SecretScanner:
    """Runs secret scans in a worker pool."""

    def __init__(self) -> None:
        self._pool = WorkerPool("hexhub.sandbox.secret_scan.process")

    async def scan(
        self, size: int, pieces: Pieces, account: str, ignore: Sequence[str] = ()
    ) -> ScanResult:
        """Scan a tarball, queued under `account`. Each call of `pieces` streams it from the start."""
        work: dict[str, object] = {"kind": "scan", "ignore": list(ignore)}
        attached = Attachment(size, pieces)
        try:
            async with asyncio.timeout(TIMEOUT_S):
                answer, _ = await self._pool.run_task(
                    account, work, attached, quick_s=QUICK_S, slow_s=TIME_S
                )
        except (TaskTimeout, TimeoutError):
            return ScanResult(why_not="it took too long")
        except (WorkerUnavailable, OSError):
            return ScanResult(why_not="the scanner could not be started")
        if answer is None:
            return ScanResult(why_not="the files could not be read")
        return parse_scan_result(answer)

    async def close(self) -> None:
        """Stop the worker processes."""
        await self._pool.close()
