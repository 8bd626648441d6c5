"""A compact set of checksums, and bounded concurrent work on its members."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import TypeVar

from hexhub.backup.incremental.manifest import CHECKSUM_SIZE, split_checksums

T = TypeVar("T")
CONCURRENCY = 8


class ChecksumSet:
    """SHA-256 checksums in a third of the memory of a `set`, and without its pauses to resize."""

    def __init__(self) -> None:
        self._groups: dict[bytes, bytes] = {}

    def __contains__(self, checksum: bytes) -> bool:
        # A match across two neighbors is as unlikely as a hash collision.
        return checksum in self._groups.get(checksum[:2], b"")

    def __len__(self) -> int:
        return sum(map(len, self._groups.values())) // CHECKSUM_SIZE

    def __iter__(self) -> Iterator[bytes]:
        for group in list(self._groups.values()):
            yield from split_checksums(group)

    def add(self, checksum: bytes) -> None:
        if checksum not in self:
            self._groups[checksum[:2]] = self._groups.get(checksum[:2], b"") + checksum

    def update(self, checksums: Iterable[bytes]) -> None:
        for checksum in checksums:
            self.add(checksum)

    def discard(self, checksum: bytes) -> None:
        if checksum in self:
            self._groups[checksum[:2]] = self._groups[checksum[:2]].replace(checksum, b"")


async def for_each(items: Iterable[T], work: Callable[[T], Awaitable[object]]) -> None:
    """Process a few items at a time. The first exception cancels the rest and is raised."""
    remaining = iter(items)

    async def worker() -> None:
        for item in remaining:
            await work(item)
            await asyncio.sleep(0)  # `work` may return without suspending

    try:
        async with asyncio.TaskGroup() as group:
            for _ in range(CONCURRENCY):
                group.create_task(worker())
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None
