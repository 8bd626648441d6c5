"""Whose authority a trusted publisher uses: one stored owner, and a grantor for each repository.

Jobs only read these facts. They change at a first release, a transfer, a move, a reassignment and a
revocation, so a stopped publisher restarts only when its own account regains access.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.accounts import sso_confirmation
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.governance import governing_organization
from hexhub.formats.text.shell import quote_argument
from hexhub.schema import PUBLIC, Membership, Organization, Owner, Publisher, User
from hexhub.schema.trusted_publishing import NO_GRANTOR, to_grantor


def to_name(account: str) -> str:
    """Return the name in an owner or grantor, such as `user:NAME`. The operator has none."""
    return account.partition(":")[2]


def list_users(row: Publisher) -> set[str]:
    """Return the users on whose access a publisher depends."""
    accounts = (row.acts_for, *row.grantors.values())
    return {to_name(each) for each in accounts if each.startswith(("user:", "admin:"))}


def list_job_grantors(view: View, actor: Actor, repository: str) -> set[str]:
    """Return the accounts that grant a job access to a repository."""
    rows = (view.get(Publisher, e.repository, e.package, e.publisher_id) for e in actor.job)
    return {to_name(row.grantors.get(repository, "")) for row in rows if row} - {""}


def owner_problem(view: View, row: Publisher, now: datetime | None) -> str | None:
    """Why a publisher is stopped; None if it works. Without `now`, ignore an SSO block."""
    if row.repository != PUBLIC:
        return None
    if not row.acts_for:
        return "the package does not exist yet: publish its first release manually"
    blocked_at = None if row.ignores_sso_block else now
    problem = account_problem(view, row.package, row.acts_for, blocked_at)
    return problem and f"it acts for {to_name(row.acts_for)}, who {problem}"


def account_problem(view: View, package: str, account: str, now: datetime | None) -> str | None:
    """Why an account cannot own a public package's publisher, as in `is suspended`."""
    name = to_name(account)
    owner = view.get(Owner, PUBLIC, package, name)
    if account.startswith("org:"):
        return None if owner and view.get(Organization, name) else "does not own the package"
    user = view.get(User, name)
    if user and (owner is None or owner.level != "full"):
        return "is not a full owner"
    return _inactivity(view, user, now)


def fetch_problem(view: View, row: Publisher, repository: str, now: datetime | None) -> str | None:
    """Why a publisher's jobs may not fetch from a repository that it names; None if they may."""
    return grantor_problem(view, row.grantors.get(repository, NO_GRANTOR), repository, now)


def grantor_problem(view: View, grantor: str, repository: str, now: datetime | None) -> str | None:
    """Why a grantor gives no access to a repository. Without `now`, ignore an SSO block."""
    if grantor in ("operator", f"org:{repository}"):
        return None
    if not (name := to_name(grantor)):
        return "its access was revoked, or was never valid"
    user, member = view.get(User, name), view.get(Membership, repository, name)
    problem: str | None
    if user and not member and not (user.admin and grantor.startswith("admin:")):
        problem = "is not a member"
    else:
        # An administrator grants on the organization's behalf, so a holiday must not stop its CI.
        administers = user and (user.admin or (member and member.role == "admin"))
        is_spared = administers and now and not sso_confirmation.is_lasting(view, name, now)
        problem = _inactivity(view, user, None if is_spared else now)
    return problem and f"its access comes from {name}, who {problem}"


def _inactivity(view: View, user: User | None, now: datetime | None) -> str | None:
    if user is None:
        return "has no account"
    if user.disabled:
        return "is suspended"
    block = sso_confirmation.describe_block(view, user.username, now)
    return block and f"has been {block} and must sign in with SSO"


def find_problems(view: View, row: Publisher, now: datetime | None) -> Iterator[str]:
    """Yield what a publisher cannot do, and why. Awaiting a first release is no problem."""
    if row.acts_for and not is_pending(view, row) and (problem := owner_problem(view, row, now)):
        yield f"cannot publish: {problem}"
    for repository in row.fetches:
        if problem := fetch_problem(view, row, repository, now):
            yield f"cannot fetch from {repository}: {problem}"


def is_pending(view: View, row: Publisher) -> bool:
    """Whether the publisher belongs to a public package that does not exist yet."""
    return row.repository == PUBLIC and not any(view.scan(Owner, PUBLIC, row.package))


def reassign_command(
    view: View, row: Publisher, now: datetime | None, fetch: str | None = None
) -> str:
    """Return the command that restarts a publisher. It renews a revoked grant only for `fetch`."""
    ended = (
        name
        for name in row.fetches
        if name == fetch
        or (row.grantors.get(name) != NO_GRANTOR and fetch_problem(view, row, name, now))
    )
    package = quote_argument(f"{row.repository}/{row.package}")
    options = "".join(f" --fetch {quote_argument(name)}" for name in ended)
    return f"hexhub publisher reassign {package} {row.id}{options}"


def list_full_owners(view: View, package: str) -> list[str]:
    """Return the full owners of a public package that no organization governs, by name."""
    rows = view.scan(Owner, PUBLIC, package)
    return [f"user:{row.username}" for row in rows if row.level == "full"]


def with_default_owner(view: View, row: Publisher, now: datetime) -> Publisher:
    """Select the governing organization, the creator, or the first active full owner."""
    if organization := governing_organization(view, row.repository, row.package):
        return with_owner(view, row, f"org:{organization}", now)
    full = list_full_owners(view, row.package)
    if row.created_by in full:
        return with_owner(view, row, row.created_by, now)
    active = (each for each in full if not account_problem(view, row.package, each, None))
    return with_owner(view, row, next(active, full[0] if full else ""), now, is_selected=True)


def with_owner(
    view: View, row: Publisher, owner: str, now: datetime, *, is_selected: bool = False
) -> Publisher:
    """Set the owner. Working access to the owner's repository becomes that organization's own."""
    grantors = dict(row.grantors)
    for name, grantor in row.grantors.items():
        if owner == f"org:{name}":
            grantors[name] = grantor if grantor_problem(view, grantor, name, now) else owner
        elif grantor == f"org:{name}":  # the organization no longer controls the publisher
            grantors[name] = to_grantor(row.created_by, name, privileged=row.privileged)
    ignores = is_selected and owner.startswith("user:") and owner != row.created_by
    return replace(row, acts_for=owner, ignores_sso_block=ignores, grantors=grantors)


def set_first_owner(tx: Transaction, package: str, organization: str | None, now: datetime) -> None:
    """Give a new public package's publishers their owner. `organization` is about to own it."""
    for row in list(tx.scan(Publisher, PUBLIC, package)):
        if not row.acts_for and organization:
            tx.put(with_owner(tx, row, f"org:{organization}", now))
        elif not row.acts_for:
            tx.put(with_default_owner(tx, row, now))


def transfer(tx: Transaction, package: str, organization: str, now: datetime) -> None:
    """Before a transfer, give the organization the working publishers of its administrators.

    The others stop, because offboarding transfers the packages of a departed user.
    """
    for row in list(tx.scan(Publisher, PUBLIC, package)):
        is_personal = row.acts_for.startswith("user:")
        member = tx.get(Membership, organization, to_name(row.acts_for)) if is_personal else None
        if member and member.role == "admin" and owner_problem(tx, row, now) is None:
            tx.put(with_owner(tx, row, f"org:{organization}", now))
