"""Decides whether the signed lists can confirm a cached package in place of a revalidation.

The lists show new and removed releases, retirements, and which releases have advisories. They do
not show a further advisory or a replaced tarball, so they confirm no package where those can occur.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta

from hexhub.formats.repository import registry as wire
from hexhub.mirror.signatures.signed_lists import ListedPackage
from hexhub.mirror.signatures.verification import REVERTIBLE
from hexhub.schema import EntrySummary

REPLACEABLE_ON_HEXPM = timedelta(minutes=70)
"""hex.pm's hour for replacing a release, plus a margin. A new package has `REVERTIBLE`."""
CDN_LAG = timedelta(minutes=2)
"""How long after a change the upstream may still serve the previous package file."""


@dataclass(frozen=True, slots=True)
class Agreement:
    """The result of comparing a cached package with its list entries."""

    differs: bool = False
    settled_at: datetime | None = None
    """The lists confirm a copy that was validated at or after this time; None if they never do."""
    is_dated: bool = False
    """Without the upstream's dates, every package looks young on the day of its download."""
    only_lacks_releases: bool = False
    """Whether new releases are the only difference."""
    rest_settled_at: datetime | None = None
    """In that case, `settled_at` of the releases that the copy has."""
    changed_at: datetime | None = None
    """The package's date in `names`."""

    @property
    def has_advisories(self) -> bool:
        """Whether the entry matches the lists, which would not show a further advisory."""
        return not self.differs and self.settled_at is None

    def is_young(self, now: datetime) -> bool:
        """Whether a release is known to be so recent that it may still be replaced."""
        return self.is_dated and self.settled_at is not None and now < self.settled_at

    def confirms(self, checked_at: datetime) -> bool:
        """Whether the lists confirm a copy that was last validated at `checked_at`."""
        return self.settled_at is not None and checked_at >= self.settled_at


DIFFERS = Agreement(differs=True)


def summarize(package: wire.RegistryPackage) -> EntrySummary | None:
    """Return what `compare_summary` needs; None for an entry with advisories."""
    releases = package.releases
    if package.advisories:
        return None
    dates = [each.published_at for each in releases if each.published_at]
    return EntrySummary(
        digest=digest(
            (each.version for each in releases), (each.version for each in releases if each.retired)
        ),
        first_at=min(dates, default=None),
        last_at=max(dates, default=None),
        has_undated=len(dates) < len(releases),
    )


def digest(versions: Iterable[str], retired: Iterable[str]) -> bytes:
    """Identify a package's versions and retirements, in any order."""
    text = repr((sorted(set(versions)), sorted(set(retired))))
    return hashlib.blake2b(text.encode(), digest_size=16).digest()


def matches(summary: EntrySummary | None, listed: wire.VersionsEntry) -> bool:
    """Whether an entry has exactly the listed versions and retirements."""
    retired = (each for at, each in enumerate(listed.versions) if at in listed.retired)
    return summary is not None and summary.digest == digest(listed.versions, retired)


def compare_summary(
    summary: EntrySummary | None,
    listed: ListedPackage | None,
    fetched_at: datetime,
    *,
    is_hexpm: bool = False,
) -> Agreement | None:
    """Like `compare`, without reading the entry. None unless the summary matches the lists."""
    if summary is None or listed is None or listed.with_advisories:
        return None
    if summary.digest != digest(listed.versions, listed.retired):
        return None
    return _settle(summary, listed.updated_at, fetched_at, is_hexpm=is_hexpm)


def compare(
    package: wire.RegistryPackage,
    listed: ListedPackage | None,
    fetched_at: datetime,
    *,
    is_hexpm: bool = False,
) -> Agreement:
    """Compare a package, which was downloaded at `fetched_at`, with its list entries."""
    releases = package.releases
    versions = {each.version for each in releases}
    if listed is None or versions - listed.versions:
        return DIFFERS
    if listed.retired ^ {each.version for each in releases if each.retired}:
        return DIFFERS
    if listed.with_advisories - {each.version for each in releases if each.advisory_indexes}:
        return DIFFERS
    summary = summarize(package)
    if listed.versions - versions:
        rest = _settle(summary, None, fetched_at, is_hexpm=is_hexpm)
        return Agreement(differs=True, only_lacks_releases=True, rest_settled_at=rest.settled_at)
    return _settle(summary, listed.updated_at, fetched_at, is_hexpm=is_hexpm)


def _settle(
    summary: EntrySummary | None,
    updated_at: datetime | None,
    fetched_at: datetime,
    *,
    is_hexpm: bool,
) -> Agreement:
    if summary is None:
        return Agreement(changed_at=updated_at)
    dates = [each for each in (summary.first_at, summary.last_at) if each]
    if summary.has_undated:  # published no later than its package's last update or download
        dates.append(updated_at or fetched_at)
    replaceable = REPLACEABLE_ON_HEXPM if is_hexpm else REVERTIBLE
    times = [_after(min(dates), REVERTIBLE), _after(max(dates), replaceable)] if dates else []
    if updated_at is not None:
        times.append(_after(updated_at, CDN_LAG))
    is_dated = updated_at is not None or not summary.has_undated
    return Agreement(settled_at=max(times, default=None), is_dated=is_dated, changed_at=updated_at)


def _after(time: datetime, delay: timedelta) -> datetime:
    return min(time, datetime.max.replace(tzinfo=time.tzinfo) - delay) + delay
