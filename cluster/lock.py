"""An exclusive process lock on a data directory."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from cluster.errors import DataInUse

LOCK = "lock"


def acquire_lock(directory: Path) -> int:
    """Lock the directory for this process until the descriptor is closed."""
    fd = os.open(directory / LOCK, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        holder = os.read(fd, 32).decode("ascii", "replace").strip()
        os.close(fd)
        raise DataInUse(f"{directory} is in use by process {holder or 'unknown'}") from None
    os.ftruncate(fd, 0)
    os.pwrite(fd, f"{os.getpid()}\n".encode(), 0)
    return fd


@contextmanager
def hold_lock(directory: Path) -> Iterator[None]:
    """Hold the lock for a block. Raises DataInUse."""
    fd = acquire_lock(directory)
    try:
        yield
    finally:
        os.close(fd)
