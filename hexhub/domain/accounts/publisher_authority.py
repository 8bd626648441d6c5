"""Whose authority a trusted publisher uses: one stored owner, and a grantor for each repository.

A publisher is stopped while its owner cannot publish. A grantor is the account whose access lets its
jobs fetch from a repository. Jobs only read these facts. They change at a first release, a transfer,
a move, a reassignment and a revocation, so a publisher restarts only when its account regains access.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from enum import Enum, auto
from typing import TypeAlias

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.accounts.sso_confirmation import describe_block, is_lasting
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.governance import governing_organization
from hexhub.formats.text.shell import quote_argument
from hexhub.schema import PUBLIC, Account, Membership, Organization, Owner, Publisher, User
from hexhub.schema.trusted_publishing import NO_GRANTOR, to_grantor


class SsoBlocks(Enum):
    """`IGNORE` checks a user's account, suspension and roles, but no SSO block."""

    IGNORE = auto()


CheckTime: TypeAlias = datetime | SsoBlocks
"""The time at which to check for an SSO block. No other check depends on the time."""


def list_users(row: Publisher) -> set[str]:
    """Return the users on whose access a publisher depends."""
    accounts = map(Account, (row.acts_for, *row.grantors.values()))
    return {each.name for each in accounts if each.user or each.admin}


def list_job_grantors(view: View, actor: Actor, repository: str) -> set[str]:
    """Return the names of the accounts that grant a job access to a repository."""
    rows = (view.get(Publisher, e.repository, e.package, e.publisher_id) for e in actor.job)
    grantors = (row.grantors.get(repository, NO_GRANTOR) for row in rows if row)
    return {name for each in grantors if (name := Account(each).name)}


def owner_problem(view: View, row: Publisher, now: CheckTime) -> str | None:
    """Why a publisher is stopped; None if it works."""
    if row.repository != PUBLIC:  # it acts for the organization, which always owns its packages
        return None
    if row.acts_for == Account.UNKNOWN:  # only a first release gives it an owner
        return "the package does not exist yet: publish its first release manually"
    if row.ignores_sso_block:  # the hub selected this owner, who may not know of the publisher
        now = SsoBlocks.IGNORE
    problem = account_problem(view, row.package, row.acts_for, now)
    return problem and f"it acts for {Account(row.acts_for).name}, who {problem}"


def account_problem(view: View, package: str, account: str, now: CheckTime) -> str | None:
    """Why an account cannot own a public package's publisher, as in `is suspended`."""
    parsed = Account(account)
    owner = view.get(Owner, PUBLIC, package, parsed.name)
    if parsed.org:
        return None if owner and view.get(Organization, parsed.org) else "does not own the package"
    user = view.get(User, parsed.name)
    if user and (owner is None or owner.level != "full"):  # a maintainer cannot add a publisher
        return "is not a full owner"
    return _inactivity(view, user, now)


def fetch_problem(view: View, row: Publisher, repository: str, now: CheckTime) -> str | None:
    """Why a publisher's jobs may not fetch from a repository that it names; None if they may."""
    return grantor_problem(view, row.grantors.get(repository, NO_GRANTOR), repository, now)


def grantor_problem(view: View, grantor: str, repository: str, now: CheckTime) -> str | None:
    """Why a grantor gives no access to a repository. A user's grant needs that user's access."""
    if grantor in (Account.OPERATOR, Account.format_org(repository)):  # neither can lose access
        return None
    account = Account(grantor)
    if not (name := account.name):
        return "its access was revoked, or was never valid"
    user, member = view.get(User, name), view.get(Membership, repository, name)
    # The hub administrator role replaces a membership only for a grant made in that role.
    if user and not member and not (user.admin and account.admin):
        return f"its access comes from {name}, who is not a member"
    # An administrator grants on the organization's behalf, so a holiday must not stop its CI.
    administers = user and (user.admin or (member and member.role == "admin"))
    if administers and now is not SsoBlocks.IGNORE and not is_lasting(view, name, now):
        now = SsoBlocks.IGNORE
    problem = _inactivity(view, user, now)
    return problem and f"its access comes from {name}, who {problem}"


def _inactivity(view: View, user: User | None, now: CheckTime) -> str | None:
    if user is None:
        return "has no account"
    if user.disabled:
        return "is suspended"
    if now is not SsoBlocks.IGNORE and (block := describe_block(view, user.username, now)):
        return f"has been {block} and must sign in with SSO"
    return None


def find_problems(view: View, row: Publisher, now: CheckTime) -> Iterator[str]:
    """Yield what a publisher cannot do, and why. Awaiting a first release is no problem."""
    if row.acts_for and not is_pending(view, row) and (problem := owner_problem(view, row, now)):
        yield f"cannot publish: {problem}"
    for repository in row.fetches:
        if problem := fetch_problem(view, row, repository, now):
            yield f"cannot fetch from {repository}: {problem}"


def is_pending(view: View, row: Publisher) -> bool:
    """Whether the publisher belongs to a public package that does not exist yet."""
    return row.repository == PUBLIC and not any(view.scan(Owner, PUBLIC, row.package))


def reassign_command(view: View, row: Publisher, now: CheckTime, fetch: str | None = None) -> str:
    """Return the command that restarts a publisher. It renews a revoked grant only for `fetch`."""
    unrevoked = (name for name in row.fetches if row.grantors.get(name) != NO_GRANTOR)
    lapsed = {name for name in unrevoked if fetch_problem(view, row, name, now)}
    renewed = (name for name in row.fetches if name in lapsed or name == fetch)
    package = quote_argument(f"{row.repository}/{row.package}")
    options = "".join(f" --fetch {quote_argument(name)}" for name in renewed)
    return f"hexhub publisher reassign {package} {row.id}{options}"


def list_full_owners(view: View, package: str) -> list[str]:
    """Return the full owners of a public package that no organization governs, by name."""
    rows = view.scan(Owner, PUBLIC, package)
    return [Account.format_user(row.username) for row in rows if row.level == "full"]


def with_default_owner(view: View, row: Publisher, now: datetime) -> Publisher:
    """Select the governing organization, the creator, or the first active full owner."""
    if organization := governing_organization(view, row.repository, row.package):
        return with_owner(view, row, Account.format_org(organization), now)
    full = list_full_owners(view, row.package)
    if row.created_by in full:
        return with_owner(view, row, row.created_by, now)
    # An SSO block does not stop the publisher of a selected owner, so it excludes no candidate.
    active = [e for e in full if not account_problem(view, row.package, e, SsoBlocks.IGNORE)]
    candidates = active or full or [Account.UNKNOWN]  # a pending package has no owner
    return with_owner(view, row, candidates[0], now, selected_by_hub=True)


def with_owner(
    view: View, row: Publisher, owner: str, now: datetime, *, selected_by_hub: bool = False
) -> Publisher:
    """Set the owner. Working access to the owner's repository becomes that organization's own."""
    grantors = dict(row.grantors)
    for name, grantor in row.grantors.items():
        organization = Account.format_org(name)
        if owner == organization:
            if not grantor_problem(view, grantor, name, now):  # a new owner revives no grant
                grantors[name] = organization
        elif grantor == organization:  # the organization no longer controls the publisher
            grantors[name] = to_grantor(row.created_by, name, privileged=row.privileged)
    # A user who never chose this publisher must not stop it by missing an SSO sign-in.
    ignores = selected_by_hub and bool(Account(owner).user) and owner != row.created_by
    return replace(row, acts_for=owner, ignores_sso_block=ignores, grantors=grantors)


def set_first_owner(
    tx: Transaction, package: str, now: datetime, *, organization: str | None = None
) -> None:
    """Give a new public package's publishers their owner. `organization` is about to own it."""
    for row in list(tx.scan(Publisher, PUBLIC, package)):
        if not row.acts_for and organization:
            tx.put(with_owner(tx, row, Account.format_org(organization), now))
        elif not row.acts_for:
            tx.put(with_default_owner(tx, row, now))


def transfer(tx: Transaction, package: str, organization: str, now: datetime) -> None:
    """Before a transfer, give the organization the working publishers of its administrators.

    The others stop, because offboarding transfers the packages of a departed user.
    """
    for row in list(tx.scan(Publisher, PUBLIC, package)):
        username = Account(row.acts_for).user
        member = tx.get(Membership, organization, username) if username else None
        if member and member.role == "admin" and owner_problem(tx, row, now) is None:
            tx.put(with_owner(tx, row, Account.format_org(organization), now))
