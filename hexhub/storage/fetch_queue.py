"""The referenced objects that a node has yet to fetch."""

from __future__ import annotations

import asyncio


class FetchQueue:
    """The state that a storage shares with its backfill. Use it on the event loop."""

    def __init__(self) -> None:
        self.wanted: dict[bytes, None] = {}
        """Objects that are known to be missing."""
        self.unchecked: dict[bytes, None] = {}
        """Newly referenced objects that have not been looked up on the disk."""
        self.known = True
        """False while the tables may reference objects that are in neither collection."""
        self.wake = asyncio.Event()
        """Starts the backfill."""

    @property
    def behind(self) -> int:
        """The number of objects that may be missing. It is at least 1 while that is unknown."""
        count = len(self.wanted) + sum(each not in self.wanted for each in self.unchecked)
        return count if self.known else max(count, 1)

    def may_want(self, checksum: bytes) -> bool:
        """Whether the backfill may have yet to fetch an object."""
        return not self.known or checksum in self.wanted or checksum in self.unchecked

    def discard(self, checksum: bytes) -> None:
        """Remove an object that is stored now."""
        self.wanted.pop(checksum, None)
        self.unchecked.pop(checksum, None)
