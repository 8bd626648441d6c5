"""Decides whether the signed lists can confirm a cached package in place of a revalidation.

The lists show new and removed releases, retirements, and which releases have advisories. They do
not show a further advisory or a replaced tarball, so they confirm no package where those can occur.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from hexhub.formats.repository import registry as wire
from hexhub.mirror.signatures.signed_lists import ListedPackage
from hexhub.mirror.signatures.verification import REVERTIBLE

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

    def is_young(self, now: datetime) -> bool:
        """Whether a release is known to be so recent that it may still be replaced."""
        return self.is_dated and self.settled_at is not None and now < self.settled_at

    def confirms(self, checked_at: datetime) -> bool:
        """Whether the lists confirm a copy that was last validated at `checked_at`."""
        return self.settled_at is not None and checked_at >= self.settled_at


DIFFERS = Agreement(differs=True)


def compare(
    package: wire.RegistryPackage,
    listed: ListedPackage | None,
    fetched_at: datetime,
    *,
    is_hexpm: bool = False,
) -> Agreement:
    """Compare a package, which was downloaded at `fetched_at`, with its list entries."""
    releases = package.releases
    if listed is None or listed.versions ^ {each.version for each in releases}:
        return DIFFERS
    if listed.retired ^ {each.version for each in releases if each.retired}:
        return DIFFERS
    if listed.with_advisories - {each.version for each in releases if each.advisory_indexes}:
        return DIFFERS
    if package.advisories:
        return Agreement()
    # A release without a date was published no later than its package's last update or download.
    latest = listed.updated_at or fetched_at
    dates = [each.published_at or latest for each in releases]
    replaceable = REPLACEABLE_ON_HEXPM if is_hexpm else REVERTIBLE
    times = [_after(min(dates), REVERTIBLE), _after(max(dates), replaceable)] if dates else []
    if listed.updated_at is not None:
        times.append(_after(listed.updated_at, CDN_LAG))
    is_dated = listed.updated_at is not None or all(each.published_at for each in releases)
    return Agreement(settled_at=max(times, default=None), is_dated=is_dated)


def _after(time: datetime, delay: timedelta) -> datetime:
    return min(time, datetime.max.replace(tzinfo=time.tzinfo) - delay) + delay
