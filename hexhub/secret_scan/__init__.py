"""Finds credentials in packages, in processes with bounds of time and memory.

A search that did not end says so: `Scanned.why_not`. It never counts as one that found nothing. As in
`rendering`, a search that takes long goes on in a second process, so that no other publish waits for it.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from hexhub.rendering.worker import Attached, NotStarted, OutOfTime, Worker

QUICK_S = 0.25
TIME_S = 6.0
"""The most processor time for one package."""
PATIENCE_S = 20.0
"""The longest wait, with that for others."""

Pieces = Callable[[], AsyncIterator[bytes]]


@dataclass(frozen=True, slots=True)
class Finding:
    """Where something looks like a credential, and like which kind. `line` is 0 for the whole file."""

    file: str
    line: int
    kind: str
    key: str | None = None
    """The owner and name of the hub's own API key, if the finding is one."""


@dataclass(frozen=True, slots=True)
class Scanned:
    """The result of a scan. `why_not` is set when the scan is incomplete."""

    found: tuple[Finding, ...] = ()
    ignore: tuple[str, ...] = ()
    """Patterns of files that the package exempts."""
    ignored: int = 0
    why_not: str | None = None
    candidates: Mapping[str, Mapping[str, int]] = field(default_factory=dict, repr=False)
    """Possible API keys with their lines, by file. Never stored or logged."""


def scanned(answer: Mapping[str, Any]) -> Scanned:
    """What a process answered."""
    found = tuple(Finding(file, line, kind) for file, line, kind in answer["found"])
    why_not = "too many strings have the form of an API key" if answer["overflowed"] else None
    return Scanned(found, tuple(answer["ignore"]), answer["ignored"], why_not, answer["candidates"])


class SecretSearch:
    """The processes that search."""

    def __init__(self) -> None:
        module = "hexhub.secret_scan.process"
        self._quick = Worker(stays=True, module=module)
        self._slow = Worker(stays=False, module=module)

    async def scan(
        self, size: int, pieces: Pieces, account: str, ignore: Sequence[str] = ()
    ) -> Scanned:
        """Search a tarball; `pieces` reads it from its beginning. `account`: whose turn it takes."""
        work: dict[str, object] = {"kind": "scan", "ignore": list(ignore)}
        attached = Attached(size, pieces)
        try:
            async with asyncio.timeout(PATIENCE_S):
                try:
                    answer, _ = await self._quick.do(account, work, QUICK_S, attached)
                except OutOfTime:
                    answer, _ = await self._slow.do(account, work, TIME_S, attached)
        except (OutOfTime, TimeoutError):
            return Scanned(why_not="it took too long")
        except (NotStarted, OSError):
            return Scanned(why_not="the search could not be started")
        if answer is None:
            return Scanned(why_not="the files could not be read")
        return scanned(answer)

    async def close(self) -> None:
        """End the processes."""
        await self._quick.close()
        await self._slow.close()
