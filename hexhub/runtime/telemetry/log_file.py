"""A log file with size-based rotation and one backup, NAME.1."""

from __future__ import annotations

import fcntl
import os
from contextlib import suppress
from pathlib import Path

STANDARD_STREAMS = (1, 2)


class LogFile:
    """Appends whole lines to a file that several processes may share.

    If the file is renamed or deleted externally, the next write creates a new one.
    """

    def __init__(self, path: Path, size_max: int) -> None:
        """Raises OSError when it cannot be opened."""
        self._path = path
        self._size_max = size_max
        self._descriptor = self._open()

    def write(self, text: str) -> int:
        """Append lines, ignoring errors such as a full disk: logging must not fail a request."""
        data = memoryview(text.encode("utf-8", "replace"))
        with suppress(OSError):
            self._rotate()
            while data:
                data = data[os.write(self._descriptor, data) :]
        return len(text)

    def flush(self) -> None:
        """Do nothing: writes are unbuffered."""

    def isatty(self) -> bool:
        return False

    def close(self) -> None:
        os.close(self._descriptor)

    def _open(self) -> int:
        return os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o640)

    def _rotate(self) -> None:
        """Switch to a new file if this one is full, renamed or deleted."""
        old = os.fstat(self._descriptor)
        if old.st_size < self._size_max and self._is_named(old):
            return
        # The lock ensures that only one process renames the file. `dup2` closes the locked one.
        fcntl.flock(self._descriptor, fcntl.LOCK_EX)
        if self._is_named(old):
            os.replace(self._path, self._path.with_name(self._path.name + ".1"))
        new = self._open()
        os.dup2(new, self._descriptor, inheritable=False)
        os.close(new)
        for each in STANDARD_STREAMS:  # redirected output and crash reports follow the rotation
            if os.path.samestat(os.fstat(each), old):
                os.dup2(self._descriptor, each)

    def _is_named(self, file: os.stat_result) -> bool:
        try:
            return os.path.samestat(os.stat(self._path), file)
        except FileNotFoundError:
            return False
