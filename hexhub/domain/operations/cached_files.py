"""Mirror cache metadata: row keys, batched writes, usage tracking and eviction."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from itertools import takewhile

import msgspec

from cluster import Transaction, View
from hexhub.domain.operations import complete_mirror, mirror_transfers
from hexhub.formats.packages.version import Version
from hexhub.formats.repository import resource_path
from hexhub.schema import PUBLIC, CachedFile, CachedFileUse, NamedUpstream, PrefetchedFile

DOCS = "docs/"
EVICTABLE = ("tarballs/", "docs/", "builds/")
LISTS = "/builds.txt"
"""Build lists, like the registry, are small and never evicted to free space."""
OTHER_UPSTREAM = "~"
"""Starts the keys of all upstreams except `hexpm`. It sorts after every path of `hexpm`."""


@dataclass(frozen=True, slots=True)
class RowChange:
    """A row to store, or None to delete it."""

    row: CachedFile | None
    replaces: bytes | None
    """The checksum of the copy that the writer verified the row against."""
    if_unrequested: bool = False
    """Whether a deletion is skipped if any node has served the file."""


def row_key(upstream: str, path: str) -> str:
    """Return the key of an upstream's file in `CachedFile` and `CachedFileUse`.

    The keys of `hexpm` are plain paths, which every release reads. A client's path that resembles
    another upstream's key is prefixed too, so that it matches no row.
    """
    if upstream == PUBLIC and not path.startswith(OTHER_UPSTREAM):
        return path
    return f"{OTHER_UPSTREAM}{upstream}/{path}"


def split_key(key: str) -> tuple[str, str]:
    """Return the upstream and the path in a row's key."""
    if not key.startswith(OTHER_UPSTREAM):
        return PUBLIC, key
    upstream, _, path = key.removeprefix(OTHER_UPSTREAM).partition("/")
    return upstream, path


def with_path(row: CachedFile, path: str) -> CachedFile:
    """Convert a row between its stored form, whose `path` is the key, and the mirror's form."""
    return row if row.path == path else msgspec.structs.replace(row, path=path)


def scan(view: View, upstream: str, after: str) -> Iterator[CachedFile]:
    """Yield an upstream's rows whose path follows `after`, in the mirror's form."""
    start = row_key(upstream, after)
    for row in view.scan(CachedFile, after=(start,) if start else None):
        owner, path = split_key(row.path)
        if owner != upstream:
            return
        yield with_path(row, path)


def packages_with_docs(view: View) -> set[str]:
    """Return the names of the packages with cached documentation."""
    rows = takewhile(lambda row: row.path.startswith(DOCS), view.scan(CachedFile, after=(DOCS,)))
    return {name for row in rows if (name := docs_name(row.path))}


def docs_name(path: str) -> str | None:
    """Return the package name in a docs path, or None for any other path."""
    if not path.startswith(DOCS):
        return None
    found = resource_path.parse(path)
    return found.name if found else None


def newest_docs(view: View, name: str) -> tuple[str, CachedFile] | None:
    """Return the newest version with cached documentation, preferring stable versions."""
    found = []
    for row in view.scan(CachedFile, after=(f"{DOCS}{name}-",)):
        if not row.path.startswith(f"{DOCS}{name}-"):
            break
        resource = resource_path.parse(row.path)
        if resource is not None:
            found.append((Version.parse(resource.version), resource.version, row))
    if not found:
        return None
    _, version, row = max(found, key=lambda each: (not each[0].pre, each[0].sort_key))
    return version, row


def is_outdated(row: CachedFile, current: CachedFile | None, replaces: bytes | None) -> bool:
    """Whether a different file, downloaded later, was cached while `row` was being stored.

    Times decide only between concurrent writers. Otherwise, a row that a node with a wrong clock
    wrote could not be replaced.
    """
    if current is None or current.checksum in (row.checksum, replaces):
        return False
    return current.fetched_at > row.fetched_at


def upstream_exists(view: View, upstream: str) -> bool:
    """Whether rows may be written. A node may finish a download after an upstream's removal."""
    return upstream == PUBLIC or view.get(NamedUpstream, upstream) is not None


def write(tx: Transaction, upstream: str, changes: Mapping[str, RowChange]) -> None:
    """Apply changes by path, except outdated ones. A deletion includes the access time."""
    if not upstream_exists(tx, upstream):
        return
    for path, change in changes.items():
        key = row_key(upstream, path)
        old = tx.get(CachedFile, key)
        if change.row is not None:
            row = with_path(change.row, key)
            if old is not None and row.read_ahead_at is not None:
                row = _merge_read_ahead(tx, old, row)
            if old != row and not is_outdated(row, old, change.replaces):
                tx.put(row)
            continue
        if change.if_unrequested and not (old and is_unrequested(tx, old)):
            continue
        if old:
            tx.delete(old)
            if upstream == PUBLIC:
                mirror_transfers.record_eviction(tx, path)
        if use := tx.get(CachedFileUse, key):
            tx.delete(use)


def is_unrequested(view: View, row: CachedFile) -> bool:
    """Whether only read-ahead or the complete mirror has fetched a file."""
    return row.read_ahead_at is not None and view.get(CachedFileUse, row.path) is None


def last_request(row: CachedFile, used_at: datetime | None) -> datetime | None:
    """Return when a file was last requested. An archive's first request is only its download."""
    if used_at or row.read_ahead_at or row.is_transferred or row.path.startswith("packages/"):
        return used_at
    return row.fetched_at


def _merge_read_ahead(tx: Transaction, old: CachedFile, row: CachedFile) -> CachedFile:
    """A client's concurrent download counts as a request, but that of a replaced tarball does not."""
    if old.checksum == row.checksum or not row.path.startswith("tarballs/"):
        return msgspec.structs.replace(row, read_ahead_at=old.read_ahead_at, is_fill=old.is_fill)
    if use := tx.get(CachedFileUse, row.path):
        tx.delete(use)
    return row


def record_uses(tx: Transaction, uses: Iterable[CachedFileUse]) -> None:
    """Record access times, skipping files that were evicted in the meantime."""
    for use in uses:
        if (row := tx.get(CachedFile, use.path)) is not None:
            tx.put(use)
            if row.is_fill or complete_mirror.is_retained(row):
                # It becomes an ordinary file, which no report counts as read ahead.
                tx.put(msgspec.structs.replace(row, is_fill=False, read_ahead_at=None))


def prefetch_mark(view: View, upstream: str, path: str) -> PrefetchedFile | None:
    """Return the mark of a prefetched file, even if the file was evicted."""
    resource = resource_path.parse(path)
    return view.get(PrefetchedFile, upstream, resource.name, path) if resource else None


def mark_prefetched(tx: Transaction, upstream: str, paths: Iterable[str]) -> None:
    """Mark the archives of releases as prefetched."""
    for path in paths if upstream_exists(tx, upstream) else ():
        if resource := resource_path.parse(path):
            tx.put(PrefetchedFile(upstream=upstream, package=resource.name, path=path))


def unmark_prefetched(tx: Transaction, upstream: str, paths: Iterable[str]) -> None:
    """Delete the marks of these files."""
    for path in paths:
        if mark := prefetch_mark(tx, upstream, path):
            tx.delete(mark)


def counts_for_quota(row: CachedFile) -> bool:
    """Whether the quota limits this kind of file."""
    return row.path.startswith(EVICTABLE) and not row.path.endswith(LISTS)
