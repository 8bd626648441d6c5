"""Recognizes the errors of this node's disks, and words them for clients, who must see no path."""

from __future__ import annotations

import errno
import os

from hexhub.errors import StorageFull, StorageReadOnly, Unavailable

_FULL = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
_CORRUPT = (errno.EBADMSG, getattr(errno, "EUCLEAN", errno.EIO))  # EUCLEAN is Linux only
_OF_OPEN_FILES = (errno.EIO, errno.ESTALE, errno.EROFS, *_FULL, *_CORRUPT)


def is_disk_error(error: OSError) -> bool:
    """Whether a file failed. Connections and timeouts raise OSError too."""
    return error.filename is not None or error.errno in _OF_OPEN_FILES


def is_unreadable(error: OSError) -> bool:
    """Whether the file itself is at fault, and not a limit of this process."""
    return error.errno in (errno.EACCES, errno.EPERM, errno.EIO, *_CORRUPT)


def translate_write_error(error: OSError) -> Exception:
    """Map a full disk to StorageFull and a read-only disk to StorageReadOnly."""
    if error.errno in _FULL:
        return StorageFull("no space left on the server's disk")
    if error.errno == errno.EROFS:
        return StorageReadOnly("the disk is read-only")
    return error


def to_unavailable(error: OSError) -> Unavailable:
    """Return the error for a client. The caller logs the original, which has the path."""
    reason = os.strerror(error.errno or errno.EIO)
    return Unavailable(f"this node's storage failed ({reason}); try again")
