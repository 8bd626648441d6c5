"""An archive that has a temporary name until it is complete. Every method can block."""

from __future__ import annotations

import os
import threading
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

from cluster.files import rename_durably
from hexhub.backup import PART
from hexhub.backup.reserve import Reserve


class PartFile:
    def __init__(self, path: Path, reserve: Reserve | None) -> None:
        self._path = path
        self._part = path.with_name(path.name + PART)
        self._reserve = reserve
        self._file: BinaryIO | None = None
        self._lock = threading.Lock()
        """A canceled call continues on its thread, and `discard` must follow it."""

    def create(self) -> None:
        """Create the temporary file."""
        with self._lock:
            self._file = self._part.open("wb")
            os.fchmod(self._file.fileno(), 0o600)

    def append(self, piece: bytes) -> None:
        """Write a piece. Raises StorageFull before it would use the disk reserve."""
        with self._lock:
            assert self._file is not None
            self._file.write(self._reserve.admit(piece) if self._reserve else piece)

    def commit(self) -> None:
        """Make the file durable under its final name."""
        with self._lock:
            assert self._file is not None
            self._file.flush()
            os.fsync(self._file.fileno())
            self._file.close()
            rename_durably(self._part, self._path)

    def discard(self) -> None:
        """Close and delete the temporary file."""
        with self._lock:
            if self._file is not None:
                with suppress(OSError):  # closing repeats a failed write
                    self._file.close()
                self._part.unlink(missing_ok=True)
