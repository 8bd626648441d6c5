"""Mirror cache metadata: batched writes, usage tracking and eviction."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import datetime
from itertools import takewhile

import msgspec

from cluster import Transaction, View
from hexhub.formats import resource_path
from hexhub.formats.version import Version
from hexhub.schema import CachedFile, CachedFileUse, UpstreamRemoval

DOCS = "docs/"
EVICTABLE = ("tarballs/", "docs/", "builds/")
LISTS = "/builds.txt"
"""Build lists, like the registry, are small and never evicted to free space."""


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


def write(tx: Transaction, rows: Mapping[str, CachedFile | None]) -> None:
    """Store mirror cache rows by path. None deletes the path's row and its access time."""
    for path, row in rows.items():
        old = tx.get(CachedFile, path)
        if row is not None:
            if old != row:
                tx.put(row)
            continue
        if old:
            tx.delete(old)
        if use := tx.get(CachedFileUse, path):
            tx.delete(use)


def record_uses(tx: Transaction, uses: Iterable[CachedFileUse]) -> None:
    """Record access times, skipping files that were evicted in the meantime."""
    for use in uses:
        if tx.get(CachedFile, use.path) is not None:
            tx.put(use)


def merge_removals(old: UpstreamRemoval | None, new: UpstreamRemoval) -> UpstreamRemoval:
    """Combine two records of one removal. The result does not depend on their order."""
    if old is None:
        return new
    newer = old.listed_at is None or (new.listed_at is not None and new.listed_at > old.listed_at)
    confirmed_at = max(old.confirmed_at, new.confirmed_at)
    return msgspec.structs.replace(new if newer else old, confirmed_at=confirmed_at)


def record_removals(tx: Transaction, rows: Iterable[UpstreamRemoval]) -> None:
    """Store upstream removals, merged with the existing records."""
    for row in rows:
        old = tx.get(UpstreamRemoval, row.upstream, row.package, row.version)
        if (merged := merge_removals(old, row)) != old:
            tx.put(merged)


def to_evict(copies: Iterable[tuple[CachedFile, datetime]], size_max: int) -> list[CachedFile]:
    """Select the least recently used files to evict, so that the rest fit in `size_max`."""
    rows = [
        (used, row)
        for row, used in copies
        if row.path.startswith(EVICTABLE) and not row.path.endswith(LISTS)
    ]
    rows.sort(key=lambda each: (each[0], each[1].path))
    over = sum(row.size for _, row in rows) - size_max
    chosen = []
    for _, row in rows:
        if over <= 0:
            break
        chosen.append(row)
        over -= row.size
    return chosen
