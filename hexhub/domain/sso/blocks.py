"""Records the markers that let a block outlast a looser SSO requirement.

A block becomes lasting some time after the provider has confirmed another user. That confirmation
shows that the blocked user could have signed in, so an outage alone causes no lasting block.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from datetime import datetime, timedelta

from cluster import Transaction, View
from hexhub.domain.accounts import sso_confirmation
from hexhub.domain.core import sso_issuers
from hexhub.domain.core.budget import Budget
from hexhub.schema import Identity, SsoBlock, User

WAIT_MIN = timedelta(days=14)


def list_confirmations(view: View) -> list[datetime]:
    """Return the known times at which the current provider confirmed a user, in order."""
    issuers = sso_issuers.load(view)
    links = (row for row in view.scan(Identity) if issuers.get(row.issuer) != sso_issuers.REPLACED)
    times = (each for row in links for each in (row.created_at, row.signed_in_at, row.checked_at))
    return sorted(filter(None, times))


def _derive(
    view: View, username: str, confirmations: Sequence[datetime], now: datetime
) -> SsoBlock | None:
    """Return the marker that an account should have."""
    marker = sso_confirmation.find_marker(view, username)
    if marker and marker.lasting_at:
        return marker
    since = sso_confirmation.blocked_since(view, username, now)
    if since is None or (duration := sso_confirmation.duration(view)) is None:
        return None
    at = bisect_right(confirmations, since)
    return SsoBlock(
        username=username,
        since=since,
        confirmed_at=sso_confirmation.confirmed_at(view, username),
        lasting_at=confirmations[at] + max(duration, WAIT_MIN) if at < len(confirmations) else None,
    )


def find_outdated(view: View, now: datetime) -> tuple[list[str], list[datetime]]:
    """Return the accounts and confirmations for `update`. This reads whole tables."""
    is_on = sso_confirmation.duration(view) is not None
    confirmations = list_confirmations(view) if is_on else []
    names = (row.username for row in (view.scan(User) if is_on else view.scan(SsoBlock)))
    return [
        name
        for name in names
        if _derive(view, name, confirmations, now) != view.get(SsoBlock, name)
    ], confirmations


def update(
    tx: Transaction, usernames: Sequence[str], confirmations: Sequence[datetime], now: datetime
) -> int:
    """Write or delete the markers of one batch of these accounts. Returns how many are done."""
    done = 0
    for username in Budget(tx).take(usernames):
        done += 1
        if marker := _derive(tx, username, confirmations, now):
            tx.put(marker)
        else:
            end(tx, username)
    return done


def begin(tx: Transaction, username: str, now: datetime) -> None:
    """Mark a block that starts now, although the account's deadline is earlier."""
    if (
        sso_confirmation.is_blocked(tx, username, now)
        and sso_confirmation.find_marker(tx, username) is None
    ):
        confirmed_at = sso_confirmation.confirmed_at(tx, username)
        tx.put(SsoBlock(username=username, since=now, confirmed_at=confirmed_at))


def end(tx: Transaction, username: str) -> None:
    """Delete an account's marker."""
    if marker := tx.get(SsoBlock, username):
        tx.delete(marker)
