"""The outgoing email queue. An email is queued in the transaction that causes it.

The sending node claims a row, so that a cluster sends each email once. A claim expires after a
minute in case the node fails. Sent rows are retained without their template values, which may
contain a secret link.

An email can wait for weeks, so `claim` checks the recipient's access again.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import islice

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit, numbering
from hexhub.domain.core.audit import Origin
from hexhub.errors import NotFound
from hexhub.formats.crypto import sealed
from hexhub.schema import Account, Mail, Membership, Organization, User

CLAIM_FOR = timedelta(minutes=1)
FIRST_RETRY = timedelta(seconds=30)
LAST_RETRY = timedelta(hours=4)
ATTEMPTS_MAX = 20
"""About three days of retries with the delays above."""
KEPT_FOR = timedelta(days=30)
ERROR_LENGTH_MAX = 500
BATCH_MAX = 200
HUB = ""
"""In place of an organization: the hub's administration."""

OPTIONAL = frozenset(
    {
        "advisory",
        "hook_off",
        "hub_problem",
        "key_expiring",
        "member_added",
        "owner_added",
        "owner_removed",
        "project_affected",
        "release_published",
    }
)
"""Templates that users can unsubscribe from. sites/web/user/notifications.py has their labels."""

MailKey = tuple[str, str, str]


@dataclass(frozen=True, slots=True)
class Failure:
    """A delivery error. A `final` error is not retried."""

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
    requires: tuple[str, ...] = (),
) -> None:
    """Queue an email, which is sent after the transaction commits.

    `username` is the account for the unsubscribe link.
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
            requires=requires,
        )
    )


def queue_for_users(
    tx: Transaction,
    usernames: Iterable[str],
    template: str,
    values: Mapping[str, str],
    now: datetime,
    *,
    about: Iterable[str] = (),
) -> None:
    """Queue an email to users and organizations, once per address.

    An organization's recipients are its administrators, or all members if it has none. Users who
    are disabled, unsubscribed or without an address are skipped.

    The email is canceled if a recipient loses access to an organization that it is about: one that
    it is addressed to, `values["organization"]`, or one in `about`, which may also include `HUB`.
    """
    scopes = set(about)
    if organization := values.get("organization"):
        scopes.add(organization)
    addresses: dict[str, tuple[str, tuple[str, ...]]] = {}
    for username in usernames:
        for user in expand(tx, username):
            if address := address_for(user, template):
                held = (scope for scope in {*scopes, username} if _has_access(tx, user, scope))
                addresses[address] = user.username, tuple(sorted(held))
    for address, (username, requires) in addresses.items():
        queue(tx, address, template, values, now, username=username, requires=requires)


def address_for(user: User, template: str) -> str | None:
    """Return the user's email address, unless the user is disabled or has unsubscribed."""
    is_muted = template in OPTIONAL and template in user.muted
    return None if user.primary is None or user.disabled or is_muted else user.primary.address


def queue_for_owner(
    tx: Transaction, owner: str, template: str, values: Mapping[str, str], now: datetime
) -> None:
    """Queue an email to the owner of a key: `user:NAME` or `org:NAME`."""
    queue_for_users(tx, [Account(owner).name], template, values, now)


def unsubscribe_token(hashing_key: bytes, username: str, template: str) -> str:
    """Return the token that unsubscribes one user from one template."""
    return sealed.keyed_hash(hashing_key, f"no mail {template} to {username}")[:32]


def expand(view: View, username: str) -> list[User]:
    """Return the users who receive the email of a user or an organization."""
    if view.get(Organization, username) is None:
        user = view.get(User, username)
        return [user] if user else []
    members = list(view.scan(Membership, username))
    chosen = [member for member in members if member.role == "admin"] or members
    found = (view.get(User, member.username) for member in chosen)
    return [user for user in found if user is not None]


def _has_access(view: View, user: User | None, scope: str) -> bool:
    if user is None or user.disabled:
        return False
    return user.admin if scope == HUB else view.get(Membership, scope, user.username) is not None


def due(view: View, now: datetime, count: int) -> list[MailKey]:
    """Return the keys of the emails that are due."""
    found = islice(view.find(Mail, "due"), count)
    moment = _moment(now)
    return [(mail.moment, mail.to, mail.n) for mail in found if (mail.due or "") <= moment]


def claim(tx: Transaction, key: MailKey, now: datetime) -> Mail | None:
    """Claim an email for sending. Returns None if it is no longer due, or was canceled."""
    mail = tx.get(Mail, *key)
    if mail is None or mail.due is None or mail.due > _moment(now):
        return None
    for scope in mail.requires:
        if not _has_access(tx, tx.get(User, mail.username or ""), scope):
            reason = f"canceled: the recipient lost access to {scope or 'hub administration'}"
            tx.put(msgspec.structs.replace(mail, due=None, error=reason))
            return None
    claimed = msgspec.structs.replace(mail, due=_moment(now + CLAIM_FOR))
    tx.put(claimed)
    return claimed


def record_attempt(tx: Transaction, key: MailKey, failure: Failure | None, now: datetime) -> None:
    """Record that an email was sent, or record the error and schedule a retry."""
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


def retry_now(tx: Transaction, origin: Origin, key: MailKey, now: datetime) -> None:
    """Make a queued or failed email due now. Raises NotFound if it was already sent."""
    mail = tx.get(Mail, *key)
    if mail is None or mail.sent_at is not None:
        raise NotFound("This email has already been sent or deleted.")
    attempts = 0 if mail.due is None else mail.attempts
    tx.put(msgspec.structs.replace(mail, due=_moment(now), attempts=attempts))
    audit.record(tx, origin, "mail.retry", {"to": mail.to, "template": mail.template}, now)


def delete_old(tx: Transaction, now: datetime) -> int:
    """Delete one batch of emails older than 30 days. Returns the number deleted."""
    limit = _moment(now - KEPT_FOR)
    old = [mail for mail in islice(tx.scan(Mail), BATCH_MAX) if mail.moment < limit]
    for mail in old:
        tx.delete(mail)
    return len(old)


def newest(view: View, count: int) -> list[Mail]:
    """Return the most recent emails, newest first."""
    return list(islice(view.scan(Mail, reverse=True), count))


def queued_at(view: View, moment: datetime, to: str) -> list[Mail]:
    """Return the emails that one change queued for an address."""
    return list(view.scan(Mail, _moment(moment), to))


def may_contain_secret(mail: Mail) -> bool:
    """Whether the row still has its link, which may reset a password or accept an invitation."""
    return "link" in mail.values


def _moment(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
