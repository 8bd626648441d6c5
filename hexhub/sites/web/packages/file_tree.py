"""Builds a size-limited tree of a release's files, and searches their paths."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from hexhub.storage.unpacked import Pack, PackedFile

SHOWN_MAX = 600
"""The maximum number of entries on a page. A larger folder links to its own page."""
DEPTH_MAX = 12
FOUND_MAX = 200
QUERY_MAX = 200
SIDEBAR_MAX = 300
"""The number of sidebar entries up to which folders off the current path can be expanded."""
SIDEBAR_LEVELS = 6
SIBLINGS_MAX = 60
"""The number of sidebar entries in each folder on the current path."""


@dataclass(slots=True)
class Folder:
    """A tree node. `name` is a path if nested single-child folders were merged."""

    path: str
    name: str
    folders: list[Folder] = field(default_factory=list)
    files: list[PackedFile] = field(default_factory=list)
    count: int = 0
    size: int = 0
    closed: bool = False
    """Whether the folder is shown as a link because it is too large or deep to expand."""
    current: bool = False
    """Whether the folder contains the file that the page shows."""
    omitted: int = 0
    """The number of direct children that the sidebar leaves out."""


def tree(entries: Iterable[PackedFile], below: str, page: int = 1) -> tuple[Folder, int]:
    """Return one page of the file tree, and the page count.

    `entries` must be sorted by path and lie under `below`. Only direct children are paginated.
    """
    top = _build(entries, below)
    pages = max(1, -(-(len(top.folders) + len(top.files)) // SHOWN_MAX))
    _keep(top, (page - 1) * SHOWN_MAX, page * SHOWN_MAX)
    _collapse(top, SHOWN_MAX - len(top.files) - len(top.folders))
    return top, pages


def sidebar(pack: Pack, path: str) -> Folder:
    """Return a size-limited tree that is expanded down to the file at `path`."""
    root = "/".join(path.split("/")[: -SIDEBAR_LEVELS - 1])
    top = _build(pack.list_folder(root, 0, len(pack.entries))[0], root)
    left = SIDEBAR_MAX
    folder: Folder | None = top
    while folder is not None:
        inner = next((each for each in folder.folders if path.startswith(f"{each.path}/")), None)
        _keep_around(folder, inner.path if inner else path)
        folder.current = True
        left -= len(folder.folders) + len(folder.files)
        folder = inner
    _collapse(top, left)
    return top


def _keep_around(folder: Folder, path: str) -> None:
    """Limit a folder to the children that are nearest to the child at `path`."""
    paths = [each.path for each in folder.folders] + [each.path for each in folder.files]
    first = max(0, min(paths.index(path) - SIBLINGS_MAX // 2, len(paths) - SIBLINGS_MAX))
    _keep(folder, first, first + SIBLINGS_MAX)
    folder.omitted = max(0, len(paths) - SIBLINGS_MAX)


def _keep(folder: Folder, first: int, last: int) -> None:
    """Limit a folder to a range of its children, counting folders before files."""
    before = len(folder.folders)
    folder.folders = folder.folders[first:last]
    folder.files = folder.files[max(0, first - before) : max(0, last - before)]


def _build(entries: Iterable[PackedFile], below: str) -> Folder:
    top = Folder(below, below)
    known = {below: top}
    for entry in entries:
        _folder(known, entry.path.rpartition("/")[0]).files.append(entry)
    _count(top)
    _merge_chains(top)
    return top


def _folder(known: dict[str, Folder], path: str) -> Folder:
    """Return the folder at a path, creating it and its parents if needed."""
    missing = []
    while path not in known:
        missing.append(path)
        path = path.rpartition("/")[0]
    found = known[path]
    for each in reversed(missing):
        subfolder = known[each] = Folder(each, each.rpartition("/")[2])
        found.folders.append(subfolder)
        found = subfolder
    return found


def _walk(top: Folder) -> Iterator[Folder]:
    """Yield folders, parents first. Iterative, since nesting can exceed the recursion limit."""
    waiting = [top]
    while waiting:
        folder = waiting.pop()
        yield folder
        waiting += folder.folders


def _count(top: Folder) -> None:
    for folder in reversed(list(_walk(top))):
        inside = folder.folders
        folder.count = len(folder.files) + sum(each.count for each in inside)
        folder.size = sum(each.size for each in folder.files) + sum(each.size for each in inside)


def _merge_chains(top: Folder) -> None:
    """Merge chains of single-child folders into one node, such as `lib/phoenix`."""
    for folder in _walk(top):
        for at, each in enumerate(folder.folders):
            name, last = each.name, each
            while len(last.folders) == 1 and not last.files:
                last = last.folders[0]
                name = f"{name}/{last.name}"
            last.name = name
            folder.folders[at] = last


def _collapse(top: Folder, left: int) -> None:
    """Collapse large and deeply nested folders, so that at most `left` more entries are shown."""
    waiting = deque([(top, 1)])
    while waiting:
        above, depth = waiting.popleft()
        # Smallest first, so that a folder of a thousand icons cannot crowd out the sources.
        for folder in sorted(above.folders, key=lambda each: each.count):
            # The caller has already counted the entries of the folders on the current path.
            entries = 0 if folder.current else len(folder.files) + len(folder.folders)
            folder.closed = not folder.current and (entries > left or depth > DEPTH_MAX)
            if not folder.closed:
                left -= entries
                waiting.append((folder, depth + 1))


def search(entries: Iterable[PackedFile], text: str) -> tuple[Sequence[PackedFile], int]:
    """Return the best matches whose paths contain every word of `text`, and the total count."""
    words = text[:QUERY_MAX].lower().split()
    found = [each for each in entries if _contains(each.path.lower(), words)]
    found.sort(key=lambda each: _rank(each.path.lower(), words))
    return found[:FOUND_MAX], len(found)


def filter_paths(paths: Iterable[str], text: str) -> list[str]:
    """Return the paths that contain every word of `text`, in their order."""
    words = text[:QUERY_MAX].lower().split()
    return [path for path in paths if _contains(path.lower(), words)]


def _contains(path: str, words: Sequence[str]) -> bool:
    return all(word in path for word in words)


def _rank(path: str, words: Sequence[str]) -> tuple[bool, int, str]:
    """Rank file name matches above folder matches, then short paths above long ones."""
    name = path.rpartition("/")[2]
    return not _contains(name, words), len(path), path
