"""The directory for temporary files that grow with the data."""

from __future__ import annotations

import fcntl
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from cluster.files import free_bytes

PREFIX = "hexhub-scratch-"


def parent() -> Path | None:
    """Return DATA_DIR if it is writable, or None for the system's temporary directory.

    Free space cannot decide for `/tmp`: a Kubernetes emptyDir reports the machine's, and its pod is
    evicted at a much lower limit. A TMPDIR that was set explicitly is used if it has more room.
    """
    data_dir = os.environ.get("HEXHUB_DATA_DIR") or os.environ.get("DATA_DIR", "")
    chosen = os.environ.get("TMPDIR", "")
    if not _is_writable(data_dir):
        return None
    if _is_writable(chosen) and free_bytes(Path(chosen)) > 2 * free_bytes(Path(data_dir)):
        return None
    return Path(data_dir)


@contextmanager
def directory(inside: Path | None) -> Iterator[Path]:
    """Yield a private directory, which is locked while it is in use. Raises OSError."""
    if inside is not None:
        delete_abandoned(inside)
    with tempfile.TemporaryDirectory(prefix=PREFIX, dir=inside) as folder, _opened(folder) as lock:
        with suppress(OSError):  # on a file system without locks, nothing counts as abandoned
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield Path(folder)


def delete_abandoned(inside: Path) -> None:
    """Delete the directories of killed processes. Unlike `/tmp`, DATA_DIR outlives a pod."""
    for folder in inside.glob(f"{PREFIX}*"):
        with suppress(OSError), _opened(folder) as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if any(folder.iterdir()):  # the owner of an empty one may be about to lock it
                shutil.rmtree(folder)


@contextmanager
def _opened(folder: Path | str) -> Iterator[int]:
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _is_writable(folder: str) -> bool:
    return os.access(folder, os.W_OK) and Path(folder).is_dir()
