"""Merges the evidence about an upstream release into one record.

Registry entries, lists, imports and other members all contribute a `ReleaseFacts`, and `merge`
orders them by the time of their validation. Signed files have no date, so a withdrawal looks like
an older file from a stale CDN or proxy. A flag that an entry drops therefore applies until the
upstream has confirmed its absence for a day.

Only a later entry overrides the evidence of an entry, and only a later list that of a list, so one
stale file cannot lift a block.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import datetime, timedelta

import msgspec

from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.registry_values import Contradiction
from hexhub.schema import ReleaseFacts, ReleaseFlag, ReleaseListing

RETAINED_FOR = timedelta(hours=24)
RETIREMENT_LISTED_FOR = timedelta(hours=1)
"""How long an unchanged list contradicts an entry without a retirement. hex.pm does not rebuild its
lists when a retirement is reversed."""
FLAGS_MAX = 50
ALIASES_MAX = 20
ID_LENGTH_MAX = 100
TEXT_LENGTH_MAX = 500
"""With the three limits above, this keeps a record far below the size limit of a transaction."""


def merge(first: ReleaseFacts, second: ReleaseFacts) -> ReleaseFacts:
    """Combine two records of one release. The result does not depend on their order."""
    both = (first, second)
    entry_times = [each.entry_at for each in both if each.entry_at]
    listings = (each.listing for each in both if each.listing)
    licenses = (each.licenses for each in both if each.licenses)
    return msgspec.structs.replace(
        first,
        entry_at=max(entry_times, default=None),
        flags=_merge_flags([*first.flags, *second.flags], entry_times),
        listing=max(listings, key=_listing_order, default=None),
        licenses=max(licenses, key=lambda each: (each.read_at, each.checksum), default=None),
        accepted_at=max((each.accepted_at for each in both if each.accepted_at), default=None),
    )


def _listing_order(listing: ReleaseListing) -> tuple[datetime, bool, bool, bool, datetime]:
    """The listing that blocks wins a tie."""
    return listing.at, not listing.listed, listing.has_advisories, listing.retired, listing.since


def _merge_flags(flags: list[ReleaseFlag], entry_times: list[datetime]) -> tuple[ReleaseFlag, ...]:
    copies: dict[tuple[str | None, int | None], list[ReleaseFlag]] = {}
    for flag in flags:
        copies.setdefault((flag.id, flag.severity), []).append(flag)
    merged = []
    for same in copies.values():
        latest = max(same, key=lambda each: (each.seen_at, each.text))
        # An entry that was validated after the flag was last seen did not have it.
        times = (*entry_times, *(each.dropped_at for each in same if each.dropped_at))
        dropped_at = min((at for at in times if at > latest.seen_at), default=None)
        merged.append(msgspec.structs.replace(latest, dropped_at=dropped_at))
    left = [
        flag
        for flag in merged
        if flag.dropped_at is None
        or not any(each.seen_at > flag.seen_at and replaces(each, flag) for each in merged)
    ]
    left.sort(key=lambda each: (each.id is not None, -_rating(each), each.id or "", each.seen_at))
    return tuple(left[:FLAGS_MAX])


def replaces(new: ReleaseFlag, old: ReleaseFlag) -> bool:
    """Whether two flags describe the same problem, and `new` is not rated lower."""
    if {new.id, *new.aliases}.isdisjoint({old.id, *old.aliases}):
        return False
    return old.severity is None or _rating(new) >= old.severity


def _rating(flag: ReleaseFlag) -> int:
    """The gate counts an unrated advisory as high."""
    return wire.Severity.HIGH if flag.severity is None else flag.severity


def active_flags(facts: ReleaseFacts) -> list[ReleaseFlag]:
    """Return the flags whose withdrawal neither the upstream nor an administrator has confirmed."""

    def has_ended(flag: ReleaseFlag) -> bool:
        if flag.dropped_at is None:
            return False
        is_accepted = facts.accepted_at is not None and flag.seen_at <= facts.accepted_at
        return is_accepted or _is_confirmed(facts, flag.dropped_at, RETAINED_FOR)

    return [flag for flag in facts.flags if not has_ended(flag)]


def _is_confirmed(facts: ReleaseFacts, since: datetime, period: timedelta) -> bool:
    return facts.entry_at is not None and facts.entry_at - since >= period


def contradiction(facts: ReleaseFacts, release: wire.RegistryRelease) -> Contradiction:
    """Return how the upstream's list contradicts a release in its registry entry.

    Time alone never ends a contradiction: a proxy can serve an old entry while the lists fail.
    """
    listing, found = facts.listing, Contradiction.NONE
    if listing is None:
        return found
    if not listing.listed:
        found |= Contradiction.UNLISTED
    if listing.has_advisories and not release.advisory_indexes:
        found |= Contradiction.ADVISORY
    is_outdated = listing.at - listing.since >= RETIREMENT_LISTED_FOR and _is_confirmed(
        facts, listing.since, RETIREMENT_LISTED_FOR
    )
    if listing.retired and release.retired is None and not is_outdated:
        found |= Contradiction.RETIREMENT
    return found


def differs(old: ReleaseFacts | None, new: ReleaseFacts) -> bool:
    """Whether a record is worth a replicated write. A later validation alone is not."""
    return old is None or _essence(old) != _essence(new)


def _essence(facts: ReleaseFacts) -> tuple[object, ...]:
    listing = facts.listing
    return (
        [(each.id, each.severity, each.dropped_at) for each in facts.flags],
        len(active_flags(facts)),
        listing and (listing.listed, listing.retired, listing.has_advisories),
        facts.licenses and facts.licenses.checksum,
    )


def flags_of(
    package: wire.RegistryPackage, release: wire.RegistryRelease, at: datetime
) -> tuple[ReleaseFlag, ...]:
    """Return the advisories and security retirement of a release in an entry validated `at`."""
    return bounded(_flags_of(package, release, at))


def _flags_of(
    package: wire.RegistryPackage, release: wire.RegistryRelease, at: datetime
) -> Iterator[ReleaseFlag]:
    retired = release.retired
    if retired is not None and retired.reason == wire.RetirementReason.SECURITY:
        yield ReleaseFlag(text=retired.message or "", seen_at=at)
    for index in release.advisory_indexes:
        if index < len(package.advisories):
            each = package.advisories[index]
            yield ReleaseFlag(
                id=each.id,
                text=each.summary,
                html_url=each.html_url,
                api_url=each.api_url,
                severity=each.severity,
                cvss_score=each.cvss_score,
                aliases=each.aliases,
                seen_at=at,
            )


def bounded(flags: Iterable[ReleaseFlag]) -> tuple[ReleaseFlag, ...]:
    """Shorten the texts of flags to the size that is stored."""
    return tuple(
        msgspec.structs.replace(
            each,
            id=each.id and each.id[:ID_LENGTH_MAX],
            text=each.text[:TEXT_LENGTH_MAX],
            html_url=each.html_url[:TEXT_LENGTH_MAX],
            api_url=each.api_url[:TEXT_LENGTH_MAX],
            aliases=tuple(alias[:ID_LENGTH_MAX] for alias in each.aliases[:ALIASES_MAX]),
        )
        for each in flags
    )


def with_flags(
    package: wire.RegistryPackage,
    releases: Iterable[tuple[wire.RegistryRelease, Iterable[ReleaseFlag]]],
) -> wire.RegistryPackage:
    """Return an entry that has these releases of `package`, each with its additional flags."""
    pairs = [(release, tuple(flags)) for release, flags in releases]
    added = dict.fromkeys(
        advisory(each) for _, flags in pairs for each in flags if each.id is not None
    )
    indexes = {each: index for index, each in enumerate(added)}

    def flagged(
        release: wire.RegistryRelease, flags: tuple[ReleaseFlag, ...]
    ) -> wire.RegistryRelease:
        if not flags and not (indexes and release.advisory_indexes):
            return release
        # Added advisories go first, so that an index without an advisory stays out of range.
        own = (index + len(indexes) for index in release.advisory_indexes)
        return replace(
            release,
            advisory_indexes=(
                *(indexes[advisory(each)] for each in flags if each.id is not None),
                *own,
            ),
            retired=next((retirement(each) for each in flags if each.id is None), release.retired),
        )

    return replace(
        package,
        releases=tuple(flagged(*each) for each in pairs),
        advisories=(*added, *package.advisories),
    )


def advisory(flag: ReleaseFlag) -> wire.Advisory:
    """Convert a flag that has an ID to its registry representation."""
    return wire.Advisory(
        flag.id or "",
        flag.text,
        flag.html_url,
        flag.api_url,
        flag.severity,
        flag.cvss_score,
        flag.aliases,
    )


def retirement(flag: ReleaseFlag) -> wire.Retired:
    """Convert a flag without an ID to its registry representation."""
    return wire.Retired(wire.RetirementReason.SECURITY, flag.text or None)
