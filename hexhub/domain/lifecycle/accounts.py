"""Account changes: profile, email preferences, deletion and readmission."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import (
    bulk_revocation,
    managed_members,
    offboarding,
    organizations,
    orphaned_packages,
    stopped_publishers,
    users,
)
from hexhub.domain.accounts.effective_credentials import ACCOUNT
from hexhub.domain.cascade import cascade
from hexhub.domain.catalog import owners
from hexhub.domain.core import audit, audit_params, mail_queue, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.sso import deleted_accounts, managed_accounts
from hexhub.errors import Errors, Invalid
from hexhub.formats.text.control_characters import has_controls
from hexhub.schema import (
    PUBLIC,
    Account,
    FormerUser,
    Key,
    Package,
    Token,
    User,
)

HANDLES: Mapping[str, str] = {
    "X.com": "https://x.com/",
    "Bluesky": "https://bsky.app/profile/",
    "GitHub": "https://github.com/",
    "Elixir Forum": "https://elixirforum.com/u/",
    "Libera": "irc://irc.libera.chat/",
    "Slack": "https://elixir-lang.slack.com/team/",
}
"""Profile URL prefixes by service."""
HANDLE = re.compile(r"[A-Za-z0-9_.\-]{1,64}")


def handles(user: User) -> dict[str, str]:
    """Return a user's handles by service, without the URL prefix."""
    return {
        service: address.removeprefix(HANDLES[service])
        for service, address in user.handles.items()
        if service in HANDLES
    }


def update_profile(
    tx: Transaction,
    origin: Origin,
    username: str,
    full_name: str,
    typed: Mapping[str, str],
    now: datetime,
) -> User:
    """Update the public profile. Raises Invalid (fields `full_name`, `handles`)."""
    full_name = full_name.strip()
    errors: dict[str, Errors | str] = {
        service: "has invalid format"
        for service, handle in typed.items()
        if service in HANDLES and handle and not HANDLE.fullmatch(handle)
    }
    validation.check({"full_name": _full_name_problem(full_name), "handles": errors or None})
    user = msgspec.structs.replace(
        users.find(tx, username),
        full_name=full_name or None,
        handles={
            service: HANDLES[service] + handle
            for service, handle in typed.items()
            if service in HANDLES and handle
        },
        updated_at=now,
    )
    tx.put(user)
    audit.record(tx, origin, "user.update", audit_params.user(user), now, user=user.username)
    return user


def _full_name_problem(name: str) -> str | None:
    """Validate a name. It appears in emails and pages, so it must be one short line."""
    if len(name) > validation.NAME_LENGTH_MAX:
        return f"should be at most {validation.NAME_LENGTH_MAX} character(s)"
    return "has invalid format" if has_controls(name) else None


def set_email_preferences(
    tx: Transaction, origin: Origin, username: str, wanted: frozenset[str], now: datetime
) -> User:
    """Subscribe a user to the optional emails in `wanted`, and unsubscribe from the rest."""
    user = users.find(tx, username)
    muted = tuple(sorted(mail_queue.OPTIONAL - wanted))
    changed = msgspec.structs.replace(user, muted=muted, updated_at=now)
    tx.put(changed)
    params: audit.Params = {
        "old_preferences": {name: name not in user.muted for name in sorted(mail_queue.OPTIONAL)},
        "new_preferences": {name: name not in muted for name in sorted(mail_queue.OPTIONAL)},
        "changes": sorted(set(muted) ^ set(user.muted)),
    }
    audit.record(tx, origin, "email.options", params, now, user=user.username)
    return changed


def unsubscribe(
    tx: Transaction, origin: Origin, username: str, template: str, now: datetime
) -> None:
    """Unsubscribe a user from one email template."""
    muted = users.find(tx, username).muted
    if template not in muted:
        set_email_preferences(
            tx, origin, username, mail_queue.OPTIONAL.difference(muted, {template}), now
        )


def delete(tx: Transaction, origin: Origin, username: str, now: datetime) -> None:
    """Permanently delete an account and its credentials. The username and a suspension remain.

    Raises Invalid (field `username`) when a hub, organization or package would be left without an
    owner.
    """
    user = users.find(tx, username)
    if last := _sole_responsibility(tx, origin, user):
        who = f"{user.username} is" if origin.operator else "you are"
        raise Invalid({"username": f"{who} the last {last}"})
    managed_members.warn_of_remaining_entries(tx, user)
    mail_queue.queue_for_users(
        tx, [user.username], "account_deleted", {"username": user.username}, now
    )
    bulk_revocation.revoke(tx, Account.format_user(user.username), ACCOUNT, now)
    tx.put(msgspec.structs.replace(user, disabled=True))  # excludes the user from the report emails
    offboarding.offboard(tx, origin, user.username, now)
    stopped_publishers.report_deleted_owner(tx, users.list_ownerships(tx, user.username), now)
    for member in users.organizations(tx, user.username):
        organization = organizations.find(tx, member.organization)
        organizations.audit_membership(
            tx, origin, "organization.member.remove", organization, user, None, now
        )
    tx.put(deleted_accounts.to_former_user(tx, user, now))
    cascade.delete(tx, user, now, keep=(Key, Token))  # the revocation deletes these
    audit.record(tx, origin, "user.delete", audit_params.user(user), now, user=user.username)


def resume(tx: Transaction, origin: Origin, username: str, now: datetime) -> User | FormerUser:
    """Lift the suspension of an account, even a deleted one. Raises NotFound."""
    return deleted_accounts.lift(tx, origin, username, now) or managed_accounts.resume(
        tx, origin, username, now
    )


def _sole_responsibility(view: View, origin: Origin, user: User) -> str | None:
    """Describe a role of which the user is the last holder, or return None."""
    if users.is_last_administrator(view, user):
        return "administrator of this hub"
    for member in users.organizations(view, user.username):
        if organizations.is_only_administrator(view, member):
            return f"administrator of the organization {member.organization}"
    for owned in users.list_ownerships(view, user.username):
        if owned.repository != PUBLIC or owned.level != "full":
            continue
        package = view.get(Package, PUBLIC, owned.package)
        if package and [row.level for row in owners.all_of(view, package)].count("full") == 1:
            step = f"; first run `{orphaned_packages.command(f'{PUBLIC}/{owned.package}')}`"
            return f"full owner of the package {owned.package}{step * origin.operator}"
    return None
