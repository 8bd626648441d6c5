"""Writes the ownership markers of a directory atomically, even on a volume without a free block.

Freeing space needs a new fencing token first. On a full volume, the token is written into a *spare*:
a file that has a block, but is not a marker. The spare is renamed into place like a temporary file,
and the marker that it replaces becomes the next spare. No marker is ever overwritten, so a crash
leaves its old or its new content.

The first spare is the owner's writer marker. It names the same cluster as `owner`, so a hard link to
that file can replace it. This works on a volume that an earlier release has filled.
"""

from __future__ import annotations

import errno
import fcntl
import os
import secrets
from contextlib import suppress
from pathlib import Path

import msgspec

from cluster.files import rename_durably, replacing, sync_directory_if_possible
from hexhub.formats.decoding import DECODE_ERRORS

OWNER = "owner"
WRITER = "writer-"
SPARE = "spare-"
NO_SPACE = (errno.ENOSPC, errno.EDQUOT)


class _Owner(msgspec.Struct):
    cluster: str


def write_marker(path: Path, content: bytes, mode: int) -> None:
    """Create or replace a marker durably. Several members may do so at once. Raises OSError."""
    try:
        _write_new_file(path, content, mode)
    except OSError as error:
        if error.errno in NO_SPACE:
            with suppress(OSError, *DECODE_ERRORS):
                if _write_without_space(path, content, mode):
                    return
        raise


def _write_new_file(path: Path, content: bytes, mode: int) -> None:
    with replacing(path, path.with_name(f"{secrets.token_hex(8)}.partial")) as file:
        with suppress(OSError):  # not every share has permissions
            os.fchmod(file.fileno(), mode)
        file.write(content)


def _write_without_space(path: Path, content: bytes, mode: int) -> bool:
    owner = path.with_name(OWNER)
    owners_writer = WRITER + msgspec.json.decode(owner.read_bytes(), type=_Owner).cluster
    if path.name.startswith(WRITER):
        # Its name registers a writer. An original must be able to object while a clone can delete.
        if path.name.startswith(owners_writer):
            with suppress(FileExistsError):
                os.link(owner, path)
            sync_directory_if_possible(path.parent)
        elif not path.exists():
            _write_new_file(path, b"", mode)
        return True
    if not path.exists():  # it would use up the spare
        return False
    if _replace_with_spare(path, content):
        return True
    if owners_writer in os.listdir(path.parent):
        _turn_into_spare(path.with_name(owners_writer), owner)
    return _replace_with_spare(path, content)


def _turn_into_spare(writer: Path, owner: Path) -> None:
    if not writer.samefile(owner):
        _link_as_spare(writer)
        rename_durably(_link_as_spare(owner), writer)


def _link_as_spare(path: Path) -> Path:
    """Name the link after the inode: two links from repeated attempts would block each other."""
    spare = path.with_name(f"{SPARE}{path.stat().st_ino}")
    with suppress(FileExistsError):
        os.link(path, spare)
    if not spare.samefile(path):  # another member replaced it, or the directory was copied
        raise FileExistsError(spare)
    return spare


def _replace_with_spare(path: Path, content: bytes) -> bool:
    for spare in path.parent.glob(f"{SPARE}*"):
        with suppress(OSError), spare.open("r+b") as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            state = spare.stat()
            if state.st_nlink > 1 or not os.path.samestat(state, os.fstat(file.fileno())):
                continue  # it is still a marker, or has just become one
            sync_directory_if_possible(path.parent)  # a power cut must not make it one again
            file.write(content)
            file.truncate()
            os.fsync(file.fileno())
            _link_as_spare(path)
            rename_durably(spare, path)
            return True
    return False
