"""Finds the stored objects that rows reference. These are replicated and must not be deleted."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator
from itertools import chain
from typing import Any, TypeAlias

import msgspec

from cluster import Record, View
from hexhub.schema import (
    CachedFile,
    ExpiredRelease,
    PrefetchedFile,
    ProjectLock,
    Release,
    SourceFile,
    SourceRepository,
    StagedRelease,
)

REFERENCING_TABLES: tuple[type[Record], ...] = (
    Release,
    StagedRelease,
    ExpiredRelease,
    CachedFile,
    SourceFile,
    SourceRepository,
)
"""The records that refer to objects."""
SUPERSEDED_MAX = 256
"""More than one release's uploads between two garbage collections, which delete older objects."""
Selector: TypeAlias = Callable[[Record | None], tuple[bytes, ...]]
"""Returns some or all of the checksums that a row references."""


def is_hosted(table: type[Record]) -> bool:
    """Whether a table's objects were published here."""
    return table in (Release, StagedRelease, ExpiredRelease)


def is_irreplaceable(record: Record) -> bool:
    """Whether a backup is incomplete without a row's objects, which cannot be downloaded again."""
    if isinstance(record, CachedFile):
        is_imported = record.is_transferred or record.validated_at is not None
        return (is_imported or record.removed_at is not None) and not record.is_fill
    return is_hosted(type(record))


def checksums_of(record: Record | None) -> tuple[bytes, ...]:
    """Return the checksums of the objects that a row references."""
    if isinstance(record, StagedRelease | ExpiredRelease):
        record = record.release
    if isinstance(record, Release):
        both = (record.outer_checksum, record.docs_checksum)
        return tuple(checksum for checksum in both if checksum is not None)
    if isinstance(record, CachedFile):
        return (record.checksum,)
    if isinstance(record, SourceFile) and not record.evicted:
        return (record.checksum,)
    if isinstance(record, SourceRepository):
        return (record.refs, *record.packs, *([record.shallow] if record.shallow else ()))
    return ()


def required_checksums(record: Record | None) -> tuple[bytes, ...]:
    """Like `checksums_of`, without the complete mirror's own files, which it can download again."""
    return () if isinstance(record, CachedFile) and record.is_fill else checksums_of(record)


def needs_prompt_copies(view: View, table: type[Record], key: tuple[Any, ...]) -> bool:
    """Whether a change means that someone relies on the copies, so that they must not be deferred.

    That excludes only the files that builds have requested, which can be downloaded again.
    """
    if table is CachedFile:
        if (row := view.get(CachedFile, *key)) is None or row.is_fill:
            return False
        # Read-ahead also fetches the releases of uploaded lock files.
        return row.read_ahead_at is not None or is_irreplaceable(row)
    return table in REFERENCING_TABLES or table in (PrefetchedFile, ProjectLock)


def erasable_checksums(row: Release | StagedRelease | ExpiredRelease) -> tuple[bytes, ...]:
    """The objects to erase with a release, including those that await garbage collection."""
    release = row if isinstance(row, Release) else row.release
    return (*checksums_of(release), *release.superseded)


def superseding(release: Release, earlier: Release | None) -> Release:
    """Return `release` with a record of the objects of `earlier` that it no longer references."""
    if earlier is None:
        return release
    # The newest come first, because garbage collection has deleted the oldest.
    shared = set(release.superseded) & set(earlier.superseded)
    both = (*checksums_of(earlier), *release.superseded, *earlier.superseded)
    known = sorted(dict.fromkeys(both), key=shared.__contains__)
    unused = [checksum for checksum in known if checksum not in checksums_of(release)]
    return msgspec.structs.replace(release, superseded=tuple(unused[:SUPERSEDED_MAX]))


def superseded_checksums(view: View, *key: str) -> Iterator[bytes]:
    """Yield the replaced objects of the published and staged releases with this key prefix."""
    for release in chain(
        view.scan(Release, *key), (r.release for r in view.scan(StagedRelease, *key))
    ):
        yield from release.superseded


def describe(record: Record, checksum: bytes) -> str:
    """Return a label for an object that a row references, such as `acme/core 2.1.0 docs`."""
    if isinstance(record, CachedFile):
        return f"mirror {record.path}"
    if isinstance(record, SourceFile | SourceRepository):
        return f"mirror sources/{record.location}"
    release = getattr(record, "release", record)
    if not isinstance(release, Release):
        return type(record).__name__
    part = "tarball" if checksum == release.outer_checksum else "docs"
    return f"{release.repository}/{release.package} {release.version} {part}"


def referenced_checksums(view: View, of: Selector = checksums_of) -> Iterator[bytes]:
    """Yield the checksum of every referenced object, possibly more than once."""
    for carrier in REFERENCING_TABLES:
        for record in view.scan(carrier):
            yield from of(record)


def hosted_checksums(view: View) -> set[bytes]:
    """Return the hosted objects. One that the mirror has also cached is among them."""
    tables = filter(is_hosted, REFERENCING_TABLES)
    return {each for table in tables for row in view.scan(table) for each in checksums_of(row)}


def irreplaceable_objects(view: View) -> Iterator[tuple[Record, bytes]]:
    """Yield each irreplaceable row with each of its objects."""
    for table in REFERENCING_TABLES:
        for row in filter(is_irreplaceable, view.scan(table)):
            yield from ((row, checksum) for checksum in checksums_of(row))


def describe_irreplaceable(view: View, checksums: Container[bytes]) -> dict[str, str]:
    """Return the labels of those objects that are irreplaceable, by checksum in hex."""
    found = irreplaceable_objects(view)
    return {each.hex(): describe(row, each) for row, each in found if each in checksums}
