"""Limits the bodies that are received at a time. Others wait, because Hex retries no upload."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from hexhub.errors import Unavailable

BODIES_MAX = 128
"""Each may use 1 MB of memory."""
UPLOADS_MAX = 96
"""The other slots are for downloads and other members' objects, which an upload may wait for."""
UPLOADS_PER_SENDER_MAX = 32
"""The limit per sender, so that one slow client cannot block all others."""
WAITING_PER_SENDER_MAX = 200
"""A waiting upload holds its connection's read buffer of about 250 KB."""
WAIT_S = 120


@dataclass(frozen=True, slots=True, eq=False)
class _Request:
    sender: str | None
    size: int
    granted: asyncio.Event = field(default_factory=asyncio.Event)


class UploadSlots:
    """Grants slots in the order of arrival. `room` returns the disk space for uploads."""

    def __init__(self, room: Callable[[], float]) -> None:
        self._room = room
        self._waiting: list[_Request] = []
        self._taken = Counter[str | None]()
        self._size = 0

    @asynccontextmanager
    async def hold(self, sender: str | None, size: int) -> AsyncIterator[None]:
        """Hold a slot for a body of `size` bytes, or 0 if unknown. Raises Unavailable."""
        if sender and sum(e.sender == sender for e in self._waiting) >= WAITING_PER_SENDER_MAX:
            raise Unavailable(f"{WAITING_PER_SENDER_MAX} of your uploads are waiting; try again")
        self._waiting.append(request := _Request(sender, size))
        try:
            self._grant()
            await _wait(request)
            yield
        finally:
            if request.granted.is_set():
                self._taken -= Counter([sender])
                self._size -= size
                self._grant()
            else:
                self._waiting.remove(request)

    def _grant(self) -> None:
        for request in tuple(self._waiting):
            if self._taken.total() >= BODIES_MAX:
                return
            if request.sender is None or self._admits_upload(request):
                self._waiting.remove(request)
                self._taken[request.sender] += 1
                self._size += request.size
                request.granted.set()

    def _admits_upload(self, request: _Request) -> bool:
        room = self._room()
        # An upload that can never fit does not wait for its refusal.
        fits_only_later = room - self._size < request.size <= room + self._size
        return (
            self._taken.total() - self._taken[None] < UPLOADS_MAX
            and self._taken[request.sender] < UPLOADS_PER_SENDER_MAX
            and not fits_only_later
        )


async def _wait(request: _Request) -> None:
    try:
        async with asyncio.timeout(WAIT_S):
            await request.granted.wait()
    except TimeoutError:
        raise Unavailable(
            f"too many uploads in progress: no slot became free in {WAIT_S} seconds; try again"
        ) from None
