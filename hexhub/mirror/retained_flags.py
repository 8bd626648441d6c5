"""Retains the advisories and security retirements that an upstream registry entry stops listing.

An entry has no date, so a withdrawal looks like an older file from a stale CDN or proxy. The hub
accepts the entry, which may also contain new releases and advisories, and applies the dropped flags
until the upstream confirms the entry again a day later.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from hexhub.formats import registry as wire
from hexhub.schema import RetainedFlags

RETAINED_FOR = timedelta(hours=24)
NOTE = " (no longer listed upstream; applies until at least {until:%Y-%m-%d %H:%M} UTC)"
LISTED_BYTES_MAX = 64 * 1024
"""Limit on the copy of an entry's own flags, which must fit in a transaction."""


@dataclass(frozen=True, slots=True)
class RowFlags:
    """The values of `CachedFile.flags` and `CachedFile.retained` for a new registry entry."""

    listed: bytes | None = None
    retained: RetainedFlags | None = None


@dataclass(frozen=True, slots=True)
class _ReleaseFlags:
    advisories: tuple[wire.Advisory, ...] = ()
    retired: wire.Retired | None = None
    """Set only for a security retirement."""


_UNFLAGGED = _ReleaseFlags()


def update(
    retained: RetainedFlags | None,
    old: wire.RegistryPackage | None,
    new: wire.RegistryPackage,
    now: datetime,
) -> RetainedFlags | None:
    """Return the flags to retain when `new` replaces `old`, which had the `retained` flags.

    `old` is None if it is unknown. Only a newly dropped flag extends the period. The flags of a
    release that `new` omits are retained too, because the next entry may list it without them.
    """
    listed = _flags(new)
    dropped, until = _subtract(_flags(old), listed) if old else {}, now + RETAINED_FOR
    if retained is not None and retained.until > now:
        until = max(until, retained.until) if dropped else retained.until
        dropped = _union(_subtract(_flags(decode(retained.entry)), listed), dropped)
    return RetainedFlags(entry=_encode(new, dropped), until=until) if dropped else None


def apply(package: wire.RegistryPackage, retained: RetainedFlags) -> wire.RegistryPackage:
    """Add retained flags to an entry's releases. Their texts state when they expire."""
    flags, note = _flags(decode(retained.entry)), NOTE.format(until=retained.until)
    indexes = _index([flags.get(release.version, _UNFLAGGED) for release in package.releases])

    def flagged(release: wire.RegistryRelease) -> wire.RegistryRelease:
        extra = flags.get(release.version, _UNFLAGGED)
        retired = extra.retired and replace(
            extra.retired, message=f"{extra.retired.message or ''}{note}".strip()
        )
        # Retained advisories go first, so that an index without an advisory stays out of range.
        own = (index + len(indexes) for index in release.advisory_indexes)
        return replace(
            release,
            advisory_indexes=(*(indexes[each] for each in extra.advisories), *own),
            retired=retired or release.retired,
        )

    noted = tuple(replace(each, summary=each.summary + note) for each in indexes)
    return replace(
        package,
        releases=tuple(map(flagged, package.releases)),
        advisories=noted + package.advisories,
    )


def affects(package: wire.RegistryPackage, retained: RetainedFlags) -> bool:
    """Whether an entry lists a release with retained flags. A removed release has them too."""
    versions = {release.version for release in decode(retained.entry).releases}
    return any(release.version in versions for release in package.releases)


def extract(package: wire.RegistryPackage) -> bytes | None:
    """Return an entry's own flags for `decode`; None if it has none, or too many."""
    flags = _flags(package)
    encoded = _encode(package, flags) if flags else None
    return encoded if encoded and len(encoded) <= LISTED_BYTES_MAX else None


def decode(flags: bytes) -> wire.RegistryPackage:
    """Decode stored flags into an entry that has only the flagged releases."""
    return wire.decode_package(zlib.decompress(flags))


def _encode(package: wire.RegistryPackage, flags: Mapping[str, _ReleaseFlags]) -> bytes:
    indexes = _index(list(flags.values()))
    releases = tuple(
        wire.RegistryRelease(
            version,
            bytes(32),  # unused, and zeros compress
            retired=each.retired,
            advisory_indexes=tuple(indexes[advisory] for advisory in each.advisories),
        )
        for version, each in flags.items()
    )
    entry = wire.RegistryPackage(package.name, package.repository, releases, tuple(indexes))
    return zlib.compress(wire.encode_package(entry))


def _index(flags: list[_ReleaseFlags]) -> dict[wire.Advisory, int]:
    distinct = dict.fromkeys(advisory for each in flags for advisory in each.advisories)
    return {advisory: index for index, advisory in enumerate(distinct)}


def _flags(package: wire.RegistryPackage) -> dict[str, _ReleaseFlags]:
    """Return the flags of each release that has any, by version."""
    found, listed = {}, package.advisories
    for release in package.releases:
        advisories = tuple(listed[i] for i in release.advisory_indexes if i < len(listed))
        retired = release.retired
        if retired is not None and retired.reason != wire.RetirementReason.SECURITY:
            retired = None
        if advisories or retired:
            found[release.version] = _ReleaseFlags(advisories, retired)
    return found


def _subtract(
    known: Mapping[str, _ReleaseFlags], listed: Mapping[str, _ReleaseFlags]
) -> dict[str, _ReleaseFlags]:
    found = {}
    for version, before in known.items():
        after = listed.get(version, _UNFLAGGED)
        advisories = tuple(
            advisory
            for advisory in before.advisories
            if not any(_replaces(each, advisory) for each in after.advisories)
        )
        retired = None if after.retired else before.retired
        if advisories or retired:
            found[version] = _ReleaseFlags(advisories, retired)
    return found


def _union(
    first: Mapping[str, _ReleaseFlags], second: Mapping[str, _ReleaseFlags]
) -> dict[str, _ReleaseFlags]:
    found = dict(first)
    for version, added in second.items():
        known = found.get(version, _UNFLAGGED)
        advisories = tuple(dict.fromkeys(known.advisories + added.advisories))
        found[version] = _ReleaseFlags(advisories, known.retired or added.retired)
    return found


def _replaces(new: wire.Advisory, old: wire.Advisory) -> bool:
    """Whether two advisories describe the same vulnerability, and `new` is not rated lower."""
    if {new.id, *new.aliases}.isdisjoint({old.id, *old.aliases}):
        return False
    return old.severity is None or _rating(new) >= old.severity


def _rating(advisory: wire.Advisory) -> int:
    """The gate counts an unrated advisory as high."""
    return wire.Severity.HIGH if advisory.severity is None else advisory.severity
