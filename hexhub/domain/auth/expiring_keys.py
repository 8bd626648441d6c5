"""Notifies owners and webhooks of API keys that expire within a week.

A hub-wide watermark ensures one notification per key. Keys created with a lifetime of a week or
less are skipped.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from itertools import islice

from cluster import Transaction, View
from hexhub.domain.accounts import effective_credentials
from hexhub.domain.auth import keys
from hexhub.domain.core import audit_params, events, settings
from hexhub.schema import Account, Key, Setting

NOTICE_PERIOD = timedelta(days=7)
NOTIFIED_UNTIL = "keys_told_until"
BATCH_MAX = 100


def notified_until(view: View, now: datetime) -> datetime:
    """Return the expiry time up to which owners have been notified, at least `now`."""
    stored = settings.get(view, NOTIFIED_UNTIL)
    return max(datetime.fromisoformat(stored.decode()), now) if stored else now


def next_batch(view: View, after: str, count: int) -> list[Key]:
    """Return up to `count` keys after the lookup `after`, to scan the table in batches."""
    return list(islice(view.scan(Key, after=(after,) if after else None), count))


def is_due(key: Key, watermark: datetime, now: datetime) -> bool:
    """Whether a key needs an expiry notification."""
    end = key.revoke_at
    return (
        end is not None
        and watermark < end <= now + NOTICE_PERIOD
        and end - key.created_at > NOTICE_PERIOD
        and not key.revoked(now)
    )


def batches(due: list[Key]) -> list[list[Key]]:
    """Batch keys by expiry time. Keys with equal times share a batch, as the watermark requires."""
    found: list[list[Key]] = []
    for key in sorted(due, key=lambda each: (each.revoke_at, each.lookup)):
        if found and (len(found[-1]) < BATCH_MAX or found[-1][-1].revoke_at == key.revoke_at):
            found[-1].append(key)
        else:
            found.append([key])
    return found


def notify_owners(tx: Transaction, lookups: list[str], until: datetime, now: datetime) -> int:
    """Notify about the keys that are still due, advance the watermark, and return their number."""
    watermark, count = notified_until(tx, now), 0
    for lookup in lookups:
        key = effective_credentials.get_key(tx, lookup)
        if key is None or key.revoke_at is None or not is_due(key, watermark, now):
            continue
        count += 1
        owner = Account(key.owner)
        day = f"{key.revoke_at:%Y-%m-%d}"
        data = audit_params.key(key) | {
            "owner": owner.name,
            "expires_on": day,
            "expires_at": key.revoke_at.isoformat(),
        }
        events.announce(tx, "key.expiring", data, now, organization=owner.org)
        link = keys.page_path(key.owner)
        keys.notify_owner(tx, key.owner, "key_expiring", key.name, now, day=day, link=link)
    if until > watermark:
        tx.put(Setting(name=NOTIFIED_UNTIL, value=until.isoformat().encode()))
    return count
