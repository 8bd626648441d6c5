"""Converts a package tarball to the objects of one parentless Git commit.

Lock files pin the commit ID, so the format is frozen (docs/contributing/protocol/git.md#commit-format). That
includes the omitted paths, which is why dulwich's evolving path validation is not used.
"""

from __future__ import annotations

import hashlib
import re
import zlib
from collections import defaultdict
from collections.abc import Iterator

from dulwich.object_format import SHA1
from dulwich.objects import Blob, Commit, ShaFile, Tree
from dulwich.pack import pack_object_header

from hexhub.formats.packages import tarball

_COMMIT = (
    b"tree %s\n"
    b"author HexHub <git@hexhub.invalid> 946684800 +0000\n"
    b"committer HexHub <git@hexhub.invalid> 946684800 +0000\n"
    b"\n"
    b"Hex tarball sha256:%s\n"
)
_IGNORED_BY_HFS = re.compile("[\u200c-\u200f\u202a-\u202e\u206a-\u206f\ufeff]")
_RESERVED = re.compile(
    r"(?:\.git|\.gitmodules|\.gitattributes"
    # NTFS short names: regular, and with eight characters from a hash and a counter
    r"|git~1|git(?:mod|att)~[1-4]"
    r"|(?=[\w~]{8}(?![\w~]))(?:g|gi|gi7|gi7e|gi7eb|gi7eba|gi7d|gi7d2|gi7d29)?~[1-9][0-9]{0,6})"
    # NTFS ignores trailing dots, spaces and stream names. Git stops reading at a noncharacter.
    r"[. ]*+(?:[:\ufffe\uffff]|\Z)",
    re.IGNORECASE | re.ASCII,
)


def pack_entries(archive: bytes) -> Iterator[tuple[str, bytes]]:
    """Yield the ID and packfile entry of each distinct object, commit last. Raises Malformed."""
    seen = set()
    for each in _objects(archive):
        if each.id not in seen:
            seen.add(each.id)
            content = each.as_raw_string()
            header = pack_object_header(each.type_num, None, len(content), SHA1)
            yield each.id.decode(), bytes(header) + zlib.compress(content)


def _objects(archive: bytes) -> Iterator[ShaFile]:
    files = []
    for entry, content in tarball.read_files(archive):
        if entry.type == "directory" or _is_reserved(entry.path) or _is_reserved(entry.target):
            continue
        mode = 0o100755 if entry.mode & 0o100 else 0o100644
        if entry.type == "symlink":
            mode, content = 0o120000, entry.target.encode()
        blob = Blob.from_string(content)
        files.append((entry.path.encode(), mode, blob.id))
        yield blob
    # Deepest directories first, because a tree contains the IDs of its subtrees.
    levels: dict[int, dict[bytes, Tree]] = defaultdict(lambda: defaultdict(Tree))
    for path, mode, id in files:
        parent, _, name = path.rpartition(b"/")
        levels[path.count(b"/")][parent].add(name, mode, id)
    for depth in range(max(levels, default=0), 0, -1):
        for path, tree in levels.pop(depth).items():
            parent, _, name = path.rpartition(b"/")
            levels[depth - 1][parent].add(name, 0o040000, tree.id)
            yield tree
    yield (root := levels[0][b""])
    checksum = hashlib.sha256(archive).hexdigest().encode()
    yield Commit.from_string(_COMMIT % (root.id, checksum))


def _is_reserved(path: str) -> bool:
    """Whether Git would reject or interpret a component of the path on any file system."""
    return any(map(_RESERVED.match, _IGNORED_BY_HFS.sub("", path).replace("\\", "/").split("/")))
