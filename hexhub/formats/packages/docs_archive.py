"""Validates documentation archives during a publish request."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from hexhub.errors import Malformed
from hexhub.formats.crypto.checksum import Buffer, sha256
from hexhub.formats.packages.file_tree import (
    SIZE_MAX as CONTENTS_SIZE_MAX,
    ArchiveEntry,
    FileTree,
    tar_size_max,
)
from hexhub.formats.packages.inflate import inflate
from hexhub.formats.packages.tarball import TARBALL_SIZE_MAX as ARCHIVE_SIZE_MAX
from hexhub.formats.packages.version import Version
from hexhub.formats.text.quoted import quoted

__all__ = ["ARCHIVE_SIZE_MAX", "CONTENTS_SIZE_MAX", "DocsArchive", "check"]

INDEX = "index.html"

FileReader = Callable[[str, Iterable[bytes | memoryview]], None]
"""Receives the path and the content of a file."""


@dataclass(frozen=True, slots=True)
class DocsArchive:
    """A documentation archive that is safe to unpack.

    `checksum` (SHA-256) and `size` describe the compressed file. `files` lists the entries in
    archive order. Symbolic links are validated but never served. `warning` is for the publisher.
    """

    checksum: bytes
    size: int
    files: tuple[ArchiveEntry, ...]
    warning: str


def check(data: Buffer, read_file: FileReader | None = None) -> DocsArchive:
    """Validate a documentation archive without holding its pages in memory. Raises Malformed."""
    with memoryview(data) as view:
        try:
            return _check_view(view, read_file)
        except Malformed as error:
            problem = str(error)
    # Raise a new error: the original traceback references the view, which prevents closing an mmap.
    raise Malformed(problem)


def _check_view(view: memoryview, read_file: FileReader | None) -> DocsArchive:
    if len(view) > ARCHIVE_SIZE_MAX:
        raise Malformed("too big")
    tree = FileTree()
    tar = inflate([view], size_max=tar_size_max(), too_big="too big (uncompressed)")
    for entry, pieces in tree.read(tar):
        if read_file is not None and entry.type == "regular":
            read_file(entry.path, pieces)
    if not any(entry.path == INDEX and entry.type == "regular" for entry in tree.entries):
        is_nested = any(entry.path.endswith(f"/{INDEX}") for entry in tree.entries)
        hint = " at the root; archive the directory's content, as in: tar -czf docs.tgz -C doc ."
        raise Malformed("index.html missing" + hint * is_nested)
    if any(map(_is_version, tree.top_level_names())):
        raise Malformed("root file or directory name not allowed to match a semver version")
    return DocsArchive(sha256(view), len(view), tuple(tree.entries), _warning(tree))


def _warning(tree: FileTree) -> str:
    links = (f"{quoted(each.path)} is a symbolic link" for each in tree.entries if each.target)
    problem = tree.unpack_problem or next(links, "")
    return (
        problem and f"newer Hex clients cannot unpack this documentation for offline use: {problem}"
    )


def _is_version(name: str) -> bool:
    try:
        Version.parse(name)
    except Malformed:
        return False
    return True
