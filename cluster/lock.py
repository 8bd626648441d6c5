"""An exclusive process lock on a data directory."""

from __future__ import annotations

import fcntl
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from cluster.errors import DataInUse

LOCK = "lock"
RETRIES, RETRY_SECONDS = 100, 0.02


def acquire_lock(directory: Path) -> int:
    """Lock the directory for this process until the descriptor is closed."""
    fd = os.open(directory / LOCK, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    for retries_left in range(RETRIES, -1, -1):
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            break
        except OSError:
            holder = os.pread(fd, 32, 0).decode("ascii", "replace").strip()
            if not (retries_left and _has_exited(holder)):
                os.close(fd)
                message = f"{directory} is in use by process {holder or 'unknown'}"
                raise DataInUse(message) from None
        # A process that was killed while it started a child leaves the lock to that child, until
        # the child has closed its inherited descriptors.
        time.sleep(RETRY_SECONDS)
    os.ftruncate(fd, 0)
    os.pwrite(fd, f"{os.getpid()}\n".encode(), 0)
    return fd


def _has_exited(pid: str) -> bool:
    try:
        os.kill(int(pid), 0)
    except (OSError, ValueError, OverflowError) as error:
        return isinstance(error, ProcessLookupError)
    return False


@contextmanager
def hold_lock(directory: Path) -> Iterator[None]:
    """Hold the lock for a block. Raises DataInUse."""
    fd = acquire_lock(directory)
    try:
        yield
    finally:
        os.close(fd)
