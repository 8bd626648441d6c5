"""Stops an archive before it fills the disk of the data directory, which would stop all writes."""

from __future__ import annotations

from functools import cached_property
from pathlib import Path

from cluster.files import free_bytes
from hexhub.errors import StorageFull
from hexhub.storage.disk_reserve import HEADROOM


class Reserve:
    """The `size` bytes that an archive in `folder` must leave free on the disk of `data_dir`."""

    def __init__(self, folder: Path, data_dir: Path, size: int) -> None:
        self._folder = folder
        self._data_dir = data_dir
        self._needed = size + HEADROOM

    @cached_property
    def _shares_disk(self) -> bool:
        return self._folder.stat().st_dev == self._data_dir.stat().st_dev

    def admit(self, piece: bytes) -> bytes:
        """Return the archive's next piece if it may be written. Raises StorageFull, OSError."""
        if self._shares_disk and free_bytes(self._folder) - len(piece) < self._needed:
            raise StorageFull(
                f"no space left in {self._folder}: the archive would leave less than "
                f"{self._needed >> 20} MiB for the data directory. Free some space, or store "
                "backups on another disk"
            )
        return piece
