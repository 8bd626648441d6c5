"""Stops a backup before it fills the disk of the data directory, which would stop all writes."""

from __future__ import annotations

import math
import shutil
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from cluster.files import free_bytes
from hexhub.errors import StorageFull
from hexhub.storage.disk.disk_reserve import HEADROOM


@dataclass
class Reserve:
    """The `size` bytes that a backup in `folder` must leave free on the disk of `data_dir`."""

    folder: Path
    data_dir: Path
    size: int
    advice: str = "Free some space, or store backups on another disk"

    @cached_property
    def _shares_disk(self) -> bool:
        return self.folder.stat().st_dev == self.data_dir.stat().st_dev

    def room(self) -> float:
        """The bytes that a backup may still write. Raises OSError."""
        if not shutil.disk_usage(self.folder).total:  # some FUSE mounts report no size
            return math.inf
        return max(0, free_bytes(self.folder) - (self.size + HEADROOM if self._shares_disk else 0))

    def admit(self, piece: bytes) -> bytes:
        """Return the archive's next piece if it may be written. Raises StorageFull, OSError."""
        if self._shares_disk and self.room() < len(piece):
            raise StorageFull(
                f"no space left in {self.folder}: the archive would leave less than "
                f"{(self.size + HEADROOM) >> 20} MiB for the data directory. {self.advice}"
            )
        return piece
