"""Validates that an archive's paths and symbolic links are safe to unpack on any platform."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field

from hexhub.errors import Malformed
from hexhub.formats.packages.tar_stream import BLOCK, Header, Kind, read_tar
from hexhub.formats.text.quoted import SHOWN_MAX, quoted

SIZE_MAX = 134_217_728  # bytes of entry data
HEADERS_SIZE_MAX = 134_217_728  # bytes of a tar that are not entry data
ENTRIES_MAX = 50_000
NODES_MAX = 250_000  # entries and the directories that their paths imply
NAMES_SIZE_MAX = 16_777_216  # characters of all paths and link targets
PATH_SIZE_MAX = 4096  # bytes
DEPTH_MAX = 100
# The limits of hex.pm, which hex_core also applies when it unpacks an archive.
CLIENT_ENTRIES_MAX = 10_000
CLIENT_PATH_SIZE_MAX = 255  # bytes
CLIENT_DEPTH_MAX = 16

_DRIVE = re.compile(r"[A-Za-z]:")
_SEPARATORS = re.compile(r"[/\\]")


@dataclass(frozen=True, slots=True)
class ArchiveEntry:
    """A file, directory or link of an archive.

    `path` is relative and slash-separated, without `.` or `..`. A backslash is an ordinary
    character. `mode` holds the twelve permission bits. `target` is a link's unresolved target.
    """

    path: str
    type: Kind
    size: int
    mode: int
    target: str = ""


@dataclass(slots=True)
class _Node:
    entry: ArchiveEntry | None = None
    children: dict[str, _Node] = field(default_factory=dict)
    links: set[str] | None = None  # folded names of the children that are links


class FileTree:
    """Collects entries, and checks them as a whole. A repeated file replaces its earlier copy."""

    def __init__(self) -> None:
        self._entries: dict[str, ArchiveEntry] = {}
        self.size = 0
        self.unpack_problem = ""
        """The first reason that hex_core would refuse to unpack the archive."""
        self.repeated_file = ""
        """The first path of a regular file that appears twice."""
        self._headers = 0
        self._root = _Node()
        self._nodes = 0
        self._names_size = 0
        self._parents_of_links: list[_Node] = []

    @property
    def entries(self) -> Collection[ArchiveEntry]:
        """The entries in archive order."""
        return self._entries.values()

    def read(
        self, pieces: Iterable[bytes | memoryview]
    ) -> Iterator[tuple[ArchiveEntry, Iterator[bytes | memoryview]]]:
        """Yield the entries of a tar with their data, like `read_tar`. Raises Malformed.

        Links are validated last, so the tree is known to be safe only after full iteration.
        """
        for header, data in read_tar(pieces):
            entry = self._add(header)
            if entry is not None:
                yield entry, data
        self._check_links()

    def has(self, path: str) -> bool:
        """Whether `path` is an entry or an implicit parent directory."""
        node: _Node | None = self._root
        for segment in path.removesuffix("/").split("/"):
            node = node.children.get(segment) if node is not None else None
        return node is not None

    def top_level_names(self) -> Iterable[str]:
        """The first segments of all paths."""
        return self._root.children.keys()

    def _add(self, header: Header) -> ArchiveEntry | None:
        segments = _segments(header)
        self._headers += 1
        self.unpack_problem = self.unpack_problem or _exceeded_limit(
            header, self._headers, len(segments)
        )
        if self._headers > ENTRIES_MAX:
            limits = f"{ENTRIES_MAX:,} files, folders and links"
            raise Malformed(f"more than {limits} (a new release can have {CLIENT_ENTRIES_MAX:,})")
        if not segments:
            return None  # the root itself, as `tar -C dir .` writes it
        entry = ArchiveEntry(
            "/".join(segments), header.kind, header.size, header.mode, header.target
        )
        self._count(entry)
        # A directory inherits the setgid bit from a shared workspace, and it grants nothing there.
        if header.mode & 0o7000 and header.kind != "directory":
            raise Malformed(f"setuid, setgid or sticky bit: {quoted(header.name)}")
        self._place(entry, segments)
        self._entries[entry.path] = entry
        return entry

    def _count(self, entry: ArchiveEntry) -> None:
        self.size += entry.size
        self._names_size += len(entry.path) + len(entry.target)
        if self.size > SIZE_MAX:
            raise Malformed("too big (uncompressed)")
        if self._names_size > NAMES_SIZE_MAX:
            raise Malformed("the combined file paths are too long")

    def _place(self, entry: ArchiveEntry, segments: list[str]) -> None:
        parent = self._root
        for segment in segments[:-1]:
            parent = self._child(parent, segment)
            if parent.entry is not None and parent.entry.type != "directory":
                raise Malformed(f"{quoted(entry.path)} is below a {parent.entry.type} entry")
        node = self._child(parent, segments[-1])
        if node.entry is not None:
            if not node.entry.type == entry.type == "regular":
                raise Malformed(f"the path {quoted(entry.path)} appears twice")
            self.repeated_file = self.repeated_file or entry.path
        if node.children and entry.type != "directory":
            raise Malformed(f"{quoted(entry.path)} is a {entry.type} entry with others below it")
        node.entry = entry
        if entry.type == "symlink":
            if parent.links is None:
                parent.links = set()
                self._parents_of_links.append(parent)
            parent.links.add(_fold(segments[-1]))

    def _child(self, node: _Node, segment: str) -> _Node:
        child = node.children.get(segment)
        if child is None:
            child = node.children[segment] = _Node()
            self._nodes += 1
            if self._nodes > NODES_MAX:
                raise Malformed(f"more than {NODES_MAX} files and directories")
        return child

    def _check_links(self) -> None:
        # Compare case-folded names, because some file systems are case-insensitive.
        for parent in self._parents_of_links:
            for name, child in parent.children.items():
                if child.children and parent.links and _fold(name) in parent.links:
                    raise Malformed(f"there are entries below the link {quoted(name)}")
        for entry in self.entries:
            if entry.type == "symlink" and not self._stays_inside(entry):
                raise Malformed(f"unsafe symlink: {quoted(entry.path)} -> {quoted(entry.target)}")

    def _stays_inside(self, link: ArchiveEntry) -> bool:
        """Whether the target is below the root at every step and reached through no other link."""
        steps = link.target.removesuffix("/").split("/")
        if len(steps) > DEPTH_MAX or not _is_relative(link.target):
            return False
        if any("\\" in step and ".." in step.split("\\") for step in steps):
            return False
        trail: list[_Node | None] = [self._root]  # None for a path that does not exist
        for segment in link.path.split("/")[:-1]:
            trail.append(_step(trail[-1], segment))
        through_link = False
        for step in steps:
            if through_link:
                return False
            if step == "..":
                trail.pop()
                if not trail:
                    return False
            elif step not in ("", "."):
                here = trail[-1]
                links = here.links if here is not None else None
                through_link = links is not None and _fold(step) in links
                trail.append(_step(here, step))
        return True


def tar_size_max() -> int:
    """Return the maximum uncompressed tar size: data, headers and two end-of-archive blocks."""
    return SIZE_MAX + HEADERS_SIZE_MAX + 2 * BLOCK


def _exceeded_limit(header: Header, position: int, depth: int) -> str:
    """Describe the limit of hex_core that an entry exceeds, if any. It measures the raw name."""
    if position > CLIENT_ENTRIES_MAX:
        problem = f"exceeds the limit of {CLIENT_ENTRIES_MAX:,} files, folders and links"
    elif len(header.name.encode()) > CLIENT_PATH_SIZE_MAX:
        problem = f"exceeds the limit of {CLIENT_PATH_SIZE_MAX} bytes per path"
    elif depth > CLIENT_DEPTH_MAX:
        problem = f"exceeds the limit of {CLIENT_DEPTH_MAX} levels per path"
    elif header.invalid_number:
        problem = f"has a PAX {header.invalid_number} record that is not a number"
    else:
        return ""
    name = header.name  # `quoted` would cut off the file's own name
    return f"{quoted(name if len(name) <= SHOWN_MAX else f'{name[:40]}…{name[-50:]}')} {problem}"


def _segments(header: Header) -> list[str]:
    """Validate a path and return its segments, which are empty for the root. Raises Malformed."""
    name = header.name
    parts = (name.removesuffix("/") if header.kind == "directory" else name).split("/")
    segments = [part for part in parts if part != "."]
    if len(name.encode()) > PATH_SIZE_MAX or len(parts) > DEPTH_MAX:
        limits = f"{CLIENT_PATH_SIZE_MAX} bytes and {CLIENT_DEPTH_MAX} levels"
        raise Malformed(f"unsafe path: {quoted(name)} far exceeds the limits of {limits}")
    if (
        not _is_relative(name)
        or "" in parts
        or ".." in _SEPARATORS.split(name)
        or (not segments and header.kind != "directory")
    ):
        raise Malformed(f"unsafe path: {quoted(name)}")
    return segments


def _is_relative(path: str) -> bool:
    """Whether a path is valid and relative on both POSIX and Windows."""
    return (
        0 < len(path.encode("utf-8")) <= PATH_SIZE_MAX
        and "\0" not in path
        and not path.startswith(("/", "\\"))
        and _DRIVE.match(path) is None
    )


def _step(node: _Node | None, segment: str) -> _Node | None:
    return node.children.get(segment) if node is not None else None


def _fold(name: str) -> str:
    return unicodedata.normalize("NFC", name).casefold()
