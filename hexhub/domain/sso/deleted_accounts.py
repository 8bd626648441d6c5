"""Suspensions that outlive their account or its SSO link.

`FormerUser` retains digests of the user's subject, SCIM claims and email addresses until an
administrator lifts the suspension. They have no index, because only new accounts and links read them.
"""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING

from hexhub.domain.accounts import users
from hexhub.domain.core import audit, change_notices, suspension_state
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.domain.core.suspension_state import DIRECTORY_USER
from hexhub.domain.sso import identities, providers
from hexhub.formats.text.shell import format_command
from hexhub.schema import FormerUser, Identity, ScimAccount, ScimUser, User
from hexhub.schema.sso import digest

if TYPE_CHECKING:
    from cluster import Transaction, View


def to_former_user(tx: Transaction, user: User, now: datetime) -> FormerUser:
    """Build the row that reserves a name and retains any suspension. The links must still exist."""
    sources = suspension_state.sources(tx, user)
    if sources and (any(tx.scan(Identity)) or any(tx.scan(ScimUser))):
        change_notices.add(tx, _notice(tx, user.username))
    return FormerUser(
        username=user.username,
        deleted_at=now,
        suspended_by=suspension_state.labels(sources),
        digests=tuple(sorted(_digests(tx, user, sources))) if sources else (),
    )


def _digests(view: View, user: User, sources: frozenset[str]) -> set[str]:
    found = {each for each in sources if each.startswith(DIRECTORY_USER)}
    found |= {DIRECTORY_USER + row.claim for row in view.find(ScimAccount, "user", user.username)}
    if identity := identities.of_user(view, user.username):
        found |= {f"subject:{identity.id}", f"issuer:{digest(identity.issuer)}"}
    if suspension_state.applies_to_address(sources):
        addresses = (*user.verified_addresses, identities.sso_address(view, user))
        found |= {f"address:{digest(each)}" for each in addresses if each}
    return found


def _notice(view: View, username: str) -> ChangeNotice:
    kind = NoticeKind.REMAINING_SUSPENSION
    text = f"{username} remains suspended, and cannot create another account with SSO."
    command = format_command("hexhub user resume", username)
    return ChangeNotice(
        kind, text, f"For a rehire, even one that the directory reactivates, run: {command}", "note"
    )


def list_suspended(view: View) -> list[FormerUser]:
    """Return the deleted accounts whose suspension remains, by name."""
    return [row for row in view.scan(FormerUser) if row.suspended_by]


def find(
    view: View, issuer: str, subject: str | None, claim: str | None, address: str | None
) -> str | None:
    """Return the name of the suspended, deleted account that this user of the provider had."""
    urls = providers.urls(view, issuer)
    exact = {f"subject:{identities.id_of(url, subject)}" for url in urls if subject}
    exact |= {DIRECTORY_USER + identities.id_of(url, claim) for url in urls if claim}
    provider = {f"issuer:{digest(url)}" for url in urls}
    mailbox = f"address:{digest((address or '').strip().lower())}"
    for row in list_suspended(view):
        # Addresses are reassigned, so one counts only if this provider never identified the user.
        is_unidentified = provider.isdisjoint(row.digests)
        if exact.intersection(row.digests) or (is_unidentified and mailbox in row.digests):
            return row.username
    return None


def find_unlinked(view: View, issuer: str, claim: str) -> str | None:
    """Return the name of the account with this claim that is unlinked, and that SCIM suspends."""
    for url in providers.urls(view, issuer) if claim else ():
        account = view.get(ScimAccount, identities.id_of(url, claim))
        if account is not None and account.unlinked:
            user = users.find(view, account.username)
            if suspension_state.SCIM in suspension_state.sources(view, user):
                return user.username
    urls = providers.urls(view, issuer) if claim else ()
    sources = {DIRECTORY_USER + identities.id_of(url, claim) for url in urls}
    suspended = (user for user in view.scan(User) if sources.intersection(user.suspended_by))
    return next((user.username for user in suspended), None)


def lift(tx: Transaction, origin: Origin, username: str, now: datetime) -> FormerUser | None:
    """Lift a deleted account's suspension, and discard its digests. None: it has no suspension."""
    row = tx.get(FormerUser, username.lower())
    if row is None or not row.suspended_by:
        return None
    row = FormerUser(username=row.username, deleted_at=row.deleted_at)
    tx.put(row)
    params = {"id": audit.subject_id(row.deleted_at), "username": row.username, "handles": {}}
    audit.record(tx, origin, "user.resume", params, now, user=row.username)
    return row
