"""Flushes a whole file system with `syncfs`."""

from __future__ import annotations

import ctypes
import os
from pathlib import Path

_libc = ctypes.CDLL(None, use_errno=True)
_syncfs = getattr(_libc, "syncfs", None)  # Linux only

SYNCFS_TYPES = {
    0x01021994: "tmpfs",
    0x2FC12FC1: "zfs",
    0x58465342: "xfs",
    0x794C7630: "overlay",
    0x9123683E: "btrfs",
    0xCA451A4E: "bcachefs",
    0xEF53: "ext",
    0xF2F52010: "f2fs",
}
"""The `statfs` types on which `syncfs` guarantees durability. On others (NFS, SMB, FUSE), a server
or daemon may still buffer the data."""


class FileSystem:
    """The file system that contains a directory."""

    def __init__(self, folder: Path) -> None:
        # Kept open: the kernel reports a write error only to descriptors opened before it.
        self._descriptor = os.open(folder, os.O_RDONLY | os.O_CLOEXEC)
        self.syncs_as_a_whole = _syncfs is not None and _kind(self._descriptor) in SYNCFS_TYPES

    def sync(self) -> None:
        """Block until all written data is durable.

        Raises OSError after a failed write, which Linux reports since 5.8.
        """
        if _syncfs is None:
            os.sync()
        elif _syncfs(self._descriptor):
            error = ctypes.get_errno()
            raise OSError(error, os.strerror(error))

    def close(self) -> None:
        os.close(self._descriptor)


def _kind(descriptor: int) -> int:
    """The `statfs` type of the file system; 0 if unknown."""
    found = (ctypes.c_ulong * 64)()  # larger than `struct statfs`, whose first field is the type
    return 0 if _libc.fstatfs(descriptor, found) else int(found[0]) & 0xFFFFFFFF
