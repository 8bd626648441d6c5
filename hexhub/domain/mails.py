"""The queue of mails, written in the transaction that causes them.

The sending node claims a row, so that a cluster sends each mail once; a claim ends after a minute
in case the node dies. After sending, rows stay for a while without their values, which may contain
the secret of a link.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import islice

import msgspec

from cluster import Transaction, View
from hexhub.domain import audit, numbering
from hexhub.domain.audit import Origin
from hexhub.errors import NotFound
from hexhub.formats import sealed
from hexhub.schema import Mail, Membership, Organization, User

CLAIM_FOR = timedelta(minutes=1)
FIRST_RETRY = timedelta(seconds=30)
LAST_RETRY = timedelta(hours=4)
ATTEMPTS_MAX = 20
"""With the pauses above this takes about three days."""
KEPT_FOR = timedelta(days=30)
ERROR_LENGTH_MAX = 500
BATCH_MAX = 200

OPTIONAL = frozenset(
    {
        "advisory",
        "hook_off",
        "key_expiring",
        "member_added",
        "owner_added",
        "owner_removed",
        "project_affected",
        "release_published",
    }
)
"""Mails that a person can switch off (`MAILS` in sites/web/mail_choices.py has their labels)."""

MailKey = tuple[str, str, str]


@dataclass(frozen=True, slots=True)
class Failure:
    """Why a mail was refused; one with `final` is not tried again."""

    text: str
    final: bool = False


def queue(
    tx: Transaction,
    to: str,
    template: str,
    values: Mapping[str, str],
    now: datetime,
    *,
    username: str | None = None,
) -> None:
    """Queue a mail to an address; it is sent once this transaction is committed.

    `username` is who can switch it off.
    """
    moment = _moment(now)
    tx.put(
        Mail(
            moment=moment,
            to=to,
            n=numbering.next_free(tx, Mail, moment, to),
            template=template,
            values=dict(values),
            due=moment,
            username=username,
        )
    )


def queue_for_users(
    tx: Transaction,
    usernames: Iterable[str],
    template: str,
    values: Mapping[str, str],
    now: datetime,
) -> None:
    """Queue mails to people and organizations by name, one for each address.

    For an organization they go to its administrators, or to all members when it has none. People
    without an address, or who switched this mail off, get none.
    """
    addresses: dict[str, str] = {}
    for username in usernames:
        for user in _people(tx, username):
            if user.primary is None or user.disabled:
                continue
            if template in OPTIONAL and template in user.muted:
                continue
            addresses[user.primary.address] = user.username
    for address, username in addresses.items():
        queue(tx, address, template, values, now, username=username)


def queue_for_owner(
    tx: Transaction, owner: str, template: str, values: Mapping[str, str], now: datetime
) -> None:
    """Queue a mail to the owner of a key: `user:NAME` or `org:NAME`."""
    queue_for_users(tx, [owner.partition(":")[2]], template, values, now)


def off_key(hashing_key: bytes, username: str, template: str) -> str:
    """What lets the holder of a mail end mails of its kind, and nothing else."""
    return sealed.keyed_hash(hashing_key, f"no mail {template} to {username}")[:32]


def _people(view: View, username: str) -> list[User]:
    if view.get(Organization, username) is None:
        user = view.get(User, username)
        return [user] if user else []
    members = list(view.scan(Membership, username))
    chosen = [member for member in members if member.role == "admin"] or members
    found = (view.get(User, member.username) for member in chosen)
    return [user for user in found if user is not None]


def due(view: View, now: datetime, count: int) -> list[MailKey]:
    """The keys of mails that are due."""
    found = islice(view.find(Mail, "due"), count)
    moment = _moment(now)
    return [(mail.moment, mail.to, mail.n) for mail in found if (mail.due or "") <= moment]


def claim(tx: Transaction, key: MailKey, now: datetime) -> Mail | None:
    """Claim a mail to send it; None when it is no longer due."""
    mail = tx.get(Mail, *key)
    if mail is None or mail.due is None or mail.due > _moment(now):
        return None
    claimed = msgspec.structs.replace(mail, due=_moment(now + CLAIM_FOR))
    tx.put(claimed)
    return claimed


def settle(tx: Transaction, key: MailKey, failure: Failure | None, now: datetime) -> None:
    """Record that a mail was sent, or the error and when to try again."""
    mail = tx.get(Mail, *key)
    if mail is None or mail.due is None:
        return
    attempts = mail.attempts + 1
    if failure is None:
        done = msgspec.structs.replace(
            mail, due=None, attempts=attempts, sent_at=now, values={}, error=None
        )
    else:
        last = failure.final or attempts >= ATTEMPTS_MAX
        retry = min(FIRST_RETRY * 2 ** min(attempts - 1, 20), LAST_RETRY)
        done = msgspec.structs.replace(
            mail,
            due=None if last else _moment(now + retry),
            attempts=attempts,
            error=failure.text[:ERROR_LENGTH_MAX],
        )
    tx.put(done)


def try_again(tx: Transaction, origin: Origin, key: MailKey, now: datetime) -> None:
    """Send a waiting or failed mail now. Raises NotFound for one that was sent."""
    mail = tx.get(Mail, *key)
    if mail is None or mail.sent_at is not None:
        raise NotFound("This email has already been sent or deleted.")
    attempts = 0 if mail.due is None else mail.attempts
    tx.put(msgspec.structs.replace(mail, due=_moment(now), attempts=attempts))
    audit.record(tx, origin, "mail.retry", {"to": mail.to, "template": mail.template}, now)


def forget_old(tx: Transaction, now: datetime) -> int:
    """Delete mails older than a month, in batches. Returns how many."""
    limit = _moment(now - KEPT_FOR)
    old = [mail for mail in islice(tx.scan(Mail), BATCH_MAX) if mail.moment < limit]
    for mail in old:
        tx.delete(mail)
    return len(old)


def newest(view: View, count: int) -> list[Mail]:
    """The latest mails, for the operator to read."""
    return list(islice(view.scan(Mail, reverse=True), count))


def _moment(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
