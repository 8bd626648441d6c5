"""A compact set of checksums."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from hexhub.backup.incremental.manifest import CHECKSUM_SIZE, split_checksums


class ChecksumSet:
    """SHA-256 checksums in a third of the memory of a `set`, and without its pauses to resize."""

    def __init__(self) -> None:
        self._groups: dict[bytes, bytes] = {}

    def __contains__(self, checksum: object) -> bool:
        # A match across two neighbors is as unlikely as a hash collision.
        return isinstance(checksum, bytes) and checksum in self._groups.get(checksum[:2], b"")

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
