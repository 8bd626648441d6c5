"""Converts between release facts and the flags that 0.4.0 stores in a registry entry's cache row.

New rows still have `CachedFile.retained`, because exports and the package facts read it.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator
from datetime import datetime, timedelta

import msgspec

from hexhub.domain.rules import release_facts
from hexhub.domain.rules.known_package import KnownPackage, PackageRecords
from hexhub.formats.repository import registry as wire
from hexhub.schema import CachedFile, ReleaseFacts, RetainedFlags


def encode(known: KnownPackage, at: datetime) -> RetainedFlags | None:
    """Return the retained flags for the row of an entry that was validated `at`."""
    if not known.retained:
        return None
    releases = (
        (wire.RegistryRelease(version, bytes(32)), flags)  # zeros compress
        for version, flags in known.retained.items()
    )
    entry = release_facts.with_flags(wire.RegistryPackage(known.name, ""), releases)
    dropped_at = max(flag.dropped_at or at for flags in known.retained.values() for flag in flags)
    return RetainedFlags(
        entry=zlib.compress(wire.encode_package(entry)),
        until=dropped_at + release_facts.RETAINED_FOR,
    )


def decode(records: PackageRecords, row: CachedFile, at: datetime) -> list[ReleaseFacts]:
    """Return the evidence in a row that was last validated `at`, without reading its file."""
    found = list(_facts(records, row.flags, at)) if row.flags else []
    if row.retained is not None:
        dropped_at = row.retained.until - release_facts.RETAINED_FOR
        seen_at = dropped_at - timedelta(microseconds=1)
        for facts in _facts(records, row.retained.entry, seen_at):
            # The row has one time for all flags, so a stored record is more exact.
            stored = records.facts.get(facts.version)
            known = {(each.id, each.severity) for each in stored.flags} if stored else set()
            flags = tuple(
                msgspec.structs.replace(each, dropped_at=dropped_at)
                for each in facts.flags
                if (each.id, each.severity) not in known
            )
            found.append(msgspec.structs.replace(facts, flags=flags))
    return found


def _facts(records: PackageRecords, encoded: bytes, at: datetime) -> Iterator[ReleaseFacts]:
    package = wire.decode_package(zlib.decompress(encoded))
    for release in package.releases:
        flags = release_facts.flags_of(package, release, at)
        yield msgspec.structs.replace(records.blank(release.version), flags=flags)
