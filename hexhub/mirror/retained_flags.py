"""Retains the advisories and security retirements that an upstream registry entry stops listing.

An entry has no date, so a withdrawal looks like an older file from a stale CDN or proxy. The hub
accepts the entry, which may also contain new releases and advisories, and applies the dropped flags
until the upstream confirms the entry again a day later.
"""

from __future__ import annotations

import zlib
from dataclasses import replace
from datetime import datetime, timedelta

from hexhub.formats import registry as wire
from hexhub.schema import RetainedFlags

RETAINED_FOR = timedelta(hours=24)
NOTE = " (no longer listed upstream; applies until {until:%Y-%m-%d %H:%M} UTC)"


def update(
    retained: RetainedFlags | None,
    old: wire.RegistryPackage | None,
    new: wire.RegistryPackage,
    now: datetime,
) -> RetainedFlags | None:
    """Return the flags to retain when `new` replaces `old`, which had the `retained` flags.

    `old` is None if it is unreadable. Only a newly dropped flag extends the period.
    """
    dropped, until = _dropped(old, new) if old else None, now + RETAINED_FOR
    if retained is not None and retained.until > now:
        if old is not None and dropped is not None:
            dropped = _dropped(_merge(old, _decode(retained)), new)
        else:
            dropped, until = _dropped(_decode(retained), new), retained.until
    if dropped is None:
        return None
    return RetainedFlags(entry=zlib.compress(wire.encode_package(dropped)), until=until)


def apply(package: wire.RegistryPackage, retained: RetainedFlags) -> wire.RegistryPackage:
    """Add retained flags to an entry. Their texts state when they expire."""
    return _merge(package, _decode(retained), NOTE.format(until=retained.until))


def _dropped(old: wire.RegistryPackage, new: wire.RegistryPackage) -> wire.RegistryPackage | None:
    """Return an entry with only the flags of `old` that `new` lacks; None if there are none."""
    current = {release.version: release for release in new.releases}
    indexes: dict[wire.Advisory, int] = {}
    releases = []
    for release in old.releases:
        after = current.get(release.version)
        if after is None:
            continue
        listed = _advisories(new, after)
        missing = [
            indexes.setdefault(advisory, len(indexes))
            for advisory in _advisories(old, release)
            if not any(_replaces(each, advisory) for each in listed)
        ]
        unretired = _is_insecure(release) and not _is_insecure(after)
        if missing or unretired:
            releases.append(
                wire.RegistryRelease(
                    release.version,
                    bytes(len(release.inner_checksum)),  # unused, and zeros compress
                    retired=release.retired if unretired else None,
                    advisory_indexes=tuple(missing),
                )
            )
    if not releases:
        return None
    return wire.RegistryPackage(new.name, new.repository, tuple(releases), tuple(indexes))


def _advisories(
    package: wire.RegistryPackage, release: wire.RegistryRelease
) -> list[wire.Advisory]:
    return [package.advisories[i] for i in release.advisory_indexes if i < len(package.advisories)]


def _replaces(new: wire.Advisory, old: wire.Advisory) -> bool:
    """Whether two advisories describe the same vulnerability, and `new` is not rated lower."""
    if {new.id, *new.aliases}.isdisjoint({old.id, *old.aliases}):
        return False
    return old.severity is None or _rating(new) >= old.severity


def _rating(advisory: wire.Advisory) -> int:
    """The gate counts an unrated advisory as high."""
    return wire.Severity.HIGH if advisory.severity is None else advisory.severity


def _is_insecure(release: wire.RegistryRelease) -> bool:
    return release.retired is not None and release.retired.reason == wire.RetirementReason.SECURITY


def _merge(
    package: wire.RegistryPackage, flags: wire.RegistryPackage, note: str = ""
) -> wire.RegistryPackage:
    by_version = {release.version: release for release in flags.releases}
    added = len(flags.advisories)

    def flagged(release: wire.RegistryRelease) -> wire.RegistryRelease:
        # Retained advisories go first, so that an index without an advisory stays out of range.
        indexes = tuple(index + added for index in release.advisory_indexes)
        extra = by_version.get(release.version)
        if extra is None:
            return replace(release, advisory_indexes=indexes)
        retired = extra.retired and replace(
            extra.retired, message=f"{extra.retired.message or ''}{note}".strip()
        )
        return replace(
            release,
            advisory_indexes=extra.advisory_indexes + indexes,
            retired=retired or release.retired,
        )

    noted = tuple(replace(each, summary=each.summary + note) for each in flags.advisories)
    return replace(
        package,
        releases=tuple(map(flagged, package.releases)),
        advisories=noted + package.advisories,
    )


def _decode(retained: RetainedFlags) -> wire.RegistryPackage:
    return wire.decode_package(zlib.decompress(retained.entry))
