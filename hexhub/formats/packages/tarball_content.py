"""Compares package tarballs by their files and declared metadata, however they were packed."""

from __future__ import annotations

from hexhub.errors import Malformed
from hexhub.formats.crypto.checksum import sha256
from hexhub.formats.packages import tarball

GENERATED_FIELDS = ("build_env", "files", "source_")
"""Prefixes of the fields that clients derive from their version, the files and the checkout."""
EXECUTABLE = 0o100


def has_same_content(first: bytes, second: bytes) -> bool:
    """Whether both tarballs declare and unpack the same package. An invalid one equals none."""
    try:
        return _declared(first) == _declared(second) and _files(first) == _files(second)
    except Malformed:
        return False


def _declared(data: bytes) -> dict[str, object]:
    """Some clients omit an empty field, and others write it."""
    fields = tarball.read_metadata(data).metadata.items()
    return {
        name: value
        for name, value in fields
        if not name.startswith(GENERATED_FIELDS) and value not in (None, "", [], {})
    }


def _files(data: bytes) -> dict[str, tuple[str, bool, bytes]]:
    """Clients differ in whether they list directories, and in the modes that they retain."""
    return {
        entry.path: (
            entry.target,
            not entry.target and bool(entry.mode & EXECUTABLE),
            sha256(content),
        )
        for entry, content in tarball.read_files(data)
        if entry.type != "directory"
    }
