"""Derives the state of each upstream release from its registry entry, the list and stored facts."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from enum import Enum
from functools import cached_property, reduce

import msgspec

from hexhub.domain.rules import release_facts
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.registry_values import Contradiction
from hexhub.schema import ReleaseFacts, ReleaseFlag, ReleaseListing, UpstreamRemoval

NOTE = " (no longer listed upstream; applies until at least {until:%Y-%m-%d %H:%M} UTC)"


class State(Enum):
    PRESENT = "present"
    ABSENT = "absent"
    """The release does not exist, and is not known to have existed."""
    REMOVED = "removed"
    WITHHELD = "withheld"
    """The upstream has the package, but this hub neither serves nor requests it."""
    CONTRADICTED = "contradicted"
    """Only one of the list and the registry entry has the release, or only the list flags it."""
    UNDETERMINED = "undetermined"


@dataclass(frozen=True, slots=True)
class EntryEvidence:
    """A signed registry entry that was first downloaded at `since`, and last validated `at`."""

    package: wire.RegistryPackage
    checksum: bytes
    since: datetime
    at: datetime


@dataclass(frozen=True, slots=True)
class ListEvidence:
    """A package in a signed `versions`, with the same times. `entry` is empty if it is unlisted."""

    entry: wire.VersionsEntry
    since: datetime
    at: datetime
    is_partial: bool = False

    def listings(self) -> dict[str, ReleaseListing]:
        """Return what the list shows for each of its versions."""
        retired, vulnerable = set(self.entry.retired), set(self.entry.with_advisories)
        return {
            version: ReleaseListing(
                retired=index in retired,
                has_advisories=index in vulnerable,
                since=self.since,
                at=self.at,
            )
            for index, version in enumerate(self.entry.versions)
        }


@dataclass(frozen=True, slots=True, eq=False)
class PackageRecords:
    """The stored facts and removals of a package, by version."""

    upstream: str
    name: str
    facts: Mapping[str, ReleaseFacts]
    removals: Mapping[str, UpstreamRemoval]

    def blank(self, version: str) -> ReleaseFacts:
        """Return a record without evidence."""
        return ReleaseFacts(upstream=self.upstream, package=self.name, version=version)


@dataclass(frozen=True)
class KnownPackage:
    """Everything that the hub knows about an upstream package."""

    name: str
    entry: wire.RegistryPackage | None = None
    """The signed entry without removed releases, and with the known facts of the others."""
    checksum: bytes | None = None
    """The checksum of the signed file."""
    as_of: datetime | None = None
    """When the upstream last confirmed the entry."""
    removed: Mapping[str, datetime] = field(default_factory=dict)
    facts: Mapping[str, ReleaseFacts] = field(default_factory=dict)
    retained: Mapping[str, tuple[ReleaseFlag, ...]] = field(default_factory=dict)
    """The flags that apply although the signed entry lacks them, or their release."""
    is_amended: bool = False
    """Whether `entry` encodes differently from the signed one."""
    is_contradicted: bool = False
    """Whether the list contradicts any release in the signed entry, even a removed one."""
    listed: tuple[str, ...] = ()
    """The versions in the cached list, if it was compared with the entry."""

    @cached_property
    def releases(self) -> dict[str, wire.RegistryRelease]:
        """The releases of `entry`, by version."""
        return {each.version: each for each in reversed(self.entry.releases if self.entry else ())}

    @cached_property
    def revision(self) -> tuple[object, ...]:
        """A small, hashable value that differs whenever `entry` does."""
        releases = self.releases.values() if self.facts or self.is_contradicted else ()
        return (
            self.checksum,
            tuple(self.removed),
            tuple((version, *map(_noted, flags)) for version, flags in self.retained.items()),
            tuple(
                (each.version, each.contradiction, each.licenses)
                for each in releases
                if each.contradiction or each.licenses is not None
            ),
        )

    @property
    def is_settled(self) -> bool:
        """Whether validating the same entry and list again cannot change any release's facts."""
        return not (self.retained or self.is_contradicted or self.is_amended)

    def state(self, version: str) -> State:
        """Return a release's state. Absence needs current evidence, so it is never the result."""
        if version in self.removed:
            return State.REMOVED
        if (release := self.releases.get(version)) is None:
            return State.CONTRADICTED if self.is_only_listed(version) else State.UNDETERMINED
        return State.CONTRADICTED if release.contradiction else State.PRESENT

    def is_only_listed(self, version: str) -> bool:
        """Whether the list has a release that the entry lacks, as when an upstream hub blocks it.

        Its advisories are then unknown, even if it also counts as removed.
        """
        return version not in self.releases and version in self.listed

    def flagged(self, version: str) -> wire.RegistryPackage:
        """Return an entry with only this version and its flags, even if it is not listed."""
        if self.entry is not None and version in self.releases:
            return replace(self.entry, releases=(self.releases[version],))
        unlisted = (wire.RegistryRelease(version, b""), self.retained.get(version, ()))
        return release_facts.with_flags(wire.RegistryPackage(self.name, ""), [unlisted])


def is_plain(
    records: PackageRecords, entries: Sequence[EntryEvidence], listed: ListEvidence | None
) -> bool:
    """Whether `plain` gives the result of `observe` and `build`, as it does for most packages."""
    if records.facts or records.removals or any(each.package.advisories for each in entries):
        return False
    if listed is not None and (listed.entry.retired or listed.entry.with_advisories):
        return False
    return not any(release.retired for each in entries for release in each.package.releases)


def plain(name: str, signed: EntryEvidence | None) -> KnownPackage:
    """Return a package about which nothing is known but its entry."""
    if signed is None:
        return KnownPackage(name)
    return KnownPackage(name, signed.package, signed.checksum, signed.at)


def observe(
    records: PackageRecords,
    entries: Sequence[EntryEvidence],
    listed: ListEvidence | None,
    others: Sequence[ReleaseFacts] = (),
) -> dict[str, ReleaseFacts]:
    """Merge new evidence into a package's records. The last of `entries` is the current one."""
    facts = dict(records.facts)

    def add(*evidence: ReleaseFacts) -> None:
        version = evidence[0].version
        known = facts.get(version) or records.blank(version)
        facts[version] = reduce(release_facts.merge, evidence, known)

    for each in others:
        add(each)
    current = entries[-1].package.releases if entries else ()
    if listed is not None:
        for version, listing in _relevant_listings(records, current, listed):
            add(msgspec.structs.replace(records.blank(version), listing=listing))
    for entry in entries:
        for release in entry.package.releases:
            flags = release_facts.flags_of(entry.package, release, entry.at)
            if flags or release.version in facts:
                blank = records.blank(release.version)
                latest = msgspec.structs.replace(blank, entry_at=entry.at, flags=flags)
                # The first download dates the withdrawal of the flags that the entry lacks.
                first = msgspec.structs.replace(blank, entry_at=min(entry.since, entry.at))
                add(first, latest) if release.version in facts else add(latest)
    return facts


def _relevant_listings(
    records: PackageRecords, releases: Sequence[wire.RegistryRelease], listed: ListEvidence
) -> Iterator[tuple[str, ReleaseListing]]:
    """Yield the listings that contradict a release, or that update an earlier listing.

    A list may lag behind a new release, so an omission counts only for one that was listed before.
    """
    listings = listed.listings()
    omitted = ReleaseListing(listed=False, since=listed.since, at=listed.at)
    for release in releases:
        version, listing = release.version, listings.get(release.version)
        known = records.facts.get(version)
        if listing is None:
            if version in records.removals or (known and known.listing and not listed.is_partial):
                yield version, omitted
        elif (
            (known and known.listing)
            or (listing.retired and not release.retired)
            or (listing.has_advisories and not release.advisory_indexes)
        ):
            yield version, listing


def build(
    records: PackageRecords, facts: Mapping[str, ReleaseFacts], signed: EntryEvidence | None
) -> KnownPackage:
    """Apply the result of `observe` to the current entry. Facts only ever add to its flags."""
    removed = {version: each.confirmed_at for version, each in records.removals.items()}
    retained = {version: release_facts.active_flags(each) for version, each in facts.items()}
    releases, is_contradicted = [], False
    for release in signed.package.releases if signed else ():
        assert signed is not None
        version = release.version
        if (known := facts.get(version)) is not None:
            own = release_facts.flags_of(signed.package, release, signed.at)
            retained[version] = [
                flag
                for flag in retained[version]
                if not any(release_facts.replaces(each, flag) for each in own)
            ]
        amended = _with_facts(release, known) if known else release
        is_contradicted = is_contradicted or bool(amended.contradiction)
        # An entry that lists a removed release again may be a replay, unless the list has it too.
        is_unlisted = Contradiction.UNLISTED in amended.contradiction
        if version in removed and removed[version] <= signed.at and not is_unlisted:
            del removed[version]
        if version not in removed:
            releases.append((amended, tuple(map(_noted, retained.get(version, ())))))
    package = replace(
        plain(records.name, signed),
        removed=removed,
        facts=facts,
        retained={version: tuple(flags) for version, flags in retained.items() if flags},
    )
    if signed is None:
        return package
    is_amended = len(releases) != len(signed.package.releases) or any(f for _, f in releases)
    entry = release_facts.with_flags(signed.package, releases)
    return replace(package, entry=entry, is_amended=is_amended, is_contradicted=is_contradicted)


def with_list(known: KnownPackage, listed: ListEvidence) -> KnownPackage:
    """Add what only the cached list shows, which is never stored.

    A partial list omits uncached and removed releases alike. They count as contradicted until the
    upstream confirms the entry again, which an offline hub does not do for a removed package.
    """
    known = replace(known, listed=listed.entry.versions)
    if not (listed.is_partial and known.entry and known.as_of and known.as_of < listed.since):
        return known
    if not (omitted := known.releases.keys() - set(known.listed)):
        return known
    releases = tuple(
        replace(each, contradiction=each.contradiction | Contradiction.UNLISTED)
        if each.version in omitted
        else each
        for each in known.entry.releases
    )
    return replace(known, entry=replace(known.entry, releases=releases), is_contradicted=True)


def _with_facts(release: wire.RegistryRelease, facts: ReleaseFacts) -> wire.RegistryRelease:
    licenses = facts.licenses
    is_same = licenses is not None and licenses.checksum == release.outer_checksum
    return replace(
        release,
        contradiction=release_facts.contradiction(facts, release),
        licenses=licenses.declared if licenses and is_same else None,
    )


def _noted(flag: ReleaseFlag) -> ReleaseFlag:
    """State in a flag's text when it expires."""
    if flag.dropped_at is None:
        return flag
    note = NOTE.format(until=flag.dropped_at + release_facts.RETAINED_FOR)
    return msgspec.structs.replace(flag, text=(flag.text + note).strip())
