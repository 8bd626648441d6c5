"""Package owners and ownership transfers."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.accounts import (
    approvals_eligibility,
    organizations,
    orphaned_packages,
    permissions,
    publisher_authority,
    stopped_publishers,
    users,
)
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog import packages, publishing_rules
from hexhub.domain.core import audit, audit_params, change_notices, mail_queue, validation
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.domain.core.governance import governing_organization
from hexhub.errors import Forbidden, Invalid, NotFound, Unauthenticated
from hexhub.schema import PUBLIC, Organization, Owner, Package, User
from hexhub.schema.access_types import LEVELS, Level

FULL: Level = "full"
MAINTAINER: Level = "maintainer"


def all_of(view: View, package: Package) -> list[Owner]:
    """The owners of a package, by name."""
    return list(view.scan(Owner, package.repository, package.name))


def resolve(view: View, who: str) -> Organization | User:
    """Find a possible owner by name, or a user by public email address. Raises NotFound."""
    return view.get(Organization, who) or users.find_public(view, who)


def find(view: View, viewer: Viewer, repository: str, name: str, who: str) -> Owner:
    """One owner, by user name or public address. Raises NotFound."""
    package = packages.find(view, viewer, repository, name)
    account = resolve(view, who)
    username = account.name if isinstance(account, Organization) else account.username
    owner = view.get(Owner, package.repository, package.name, username)
    if owner is None:
        raise NotFound
    return owner


def put(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    who: str,
    level: object,
    *,
    transfer: bool,
    now: datetime,
    tell: bool = True,
) -> Owner:
    """Add an owner, change an owner's level, or transfer the package.

    Without `level`, an existing owner is unchanged and a new one becomes `full`. `tell` controls
    whether the owners are emailed.
    """
    package = _writable(tx, origin, repository, name)
    if level not in (None, FULL, MAINTAINER):
        raise Invalid({"level": "is invalid"})
    account = resolve(tx, who)
    if isinstance(account, Organization):
        _check_organization(level, transfer)
        username = account.name
    else:
        username = account.username
        _check_member(tx, repository, username)
    current = tx.get(Owner, repository, name, username)
    wanted = next((each for each in LEVELS if each == level), current.level if current else FULL)
    others = [owner for owner in all_of(tx, package) if owner.username != username]
    retained = [] if transfer else others
    # a private package may never have had an owner, but one with a full owner keeps one
    must_have_full = repository == PUBLIC or any(
        owner.level == FULL for owner in all_of(tx, package)
    )
    # also for a transfer to a maintainer: a package without a full owner cannot be managed
    if wanted != FULL and must_have_full and not any(owner.level == FULL for owner in retained):
        raise Invalid({"username": "cannot demote the last full owner of a package"})
    former = _leave_organization(tx, origin, package, others, now) if transfer else None
    if transfer:
        if isinstance(account, Organization) and repository == PUBLIC:
            publisher_authority.transfer(tx, name, username, now)
        for owner in others:
            tx.delete(owner)
    if (transfer and others) or (current and current.level == FULL != wanted):
        stopped_publishers.report_package(tx, repository, name, now)
    owner = Owner(repository=repository, package=name, username=username, level=wanted)
    tx.mark_revocation()
    tx.put(owner)
    if current and wanted != FULL and _depends_on_ownership(tx, current):
        approvals_eligibility.warn_of_lockout(tx, repository, name)
        if username == origin.actor.name and not origin.operator:
            text = f"You will no longer manage the owners and settings of {name}."
            step = "Only another full owner can restore your level."
            change_notices.add(tx, ChangeNotice(NoticeKind.SELF_DEMOTION, text, step))
    action = "owner.transfer" if transfer else "owner.add"
    _audit(tx, origin, action, package, owner, former, now)
    if tell and (current is None or transfer):
        recipients = [*(other.username for other in others), username]
        _notify(tx, recipients, "owner_added", owner, now)
    return owner


def assign(
    tx: Transaction, origin: Origin, repository: str, name: str, who: str, now: datetime
) -> Owner:
    """Add a full owner as an administrator. An organization can take over an orphaned package.

    Raises NotFound, Invalid.
    """
    _writable(tx, origin, repository, name)
    try:
        account = resolve(tx, who)
    except NotFound:
        raise Invalid({"username": "unknown user"}) from None
    if isinstance(account, User) and account.disabled:
        raise Invalid({"username": "is suspended or disabled: choose an active user"})
    transfer = isinstance(account, Organization)
    if transfer and not (repository == PUBLIC and orphaned_packages.is_orphaned(tx, name)):
        raise Invalid(
            {"username": "must be a user, unless a public package has no active full owner"}
        )
    return put(tx, origin, repository, name, who, FULL, transfer=transfer, now=now)


def first_organization(
    view: View, actor: Actor, repository: str, name: str, organization: str | None
) -> str | None:
    """Return the organization that is to own a new public package: the named one, or the key's.

    Such a release is never staged. Any other upload can only confirm the package's organization.
    Raises Invalid, Forbidden.
    """
    is_new = repository == PUBLIC and view.get(Package, repository, name) is None
    if is_new and organization in (None, actor.organization):
        return actor.organization
    if organization is None or governing_organization(view, repository, name) == organization:
        return None
    if repository != PUBLIC:
        raise Invalid({"owner": f"a private package belongs to {repository}: omit the owner"})
    if not is_new:
        advice = f"omit it, and run `mix hex.owner transfer {name} ORGANIZATION`"
        raise Invalid({"owner": f"applies only to the first release: {advice}"})
    try:
        permissions.require_write(actor, administration=True)
    except Unauthenticated:
        raise Forbidden(
            "this key cannot transfer a package to an organization: "
            "use a key with the publish preset, or omit the owner"
        ) from None
    if len(organization) > validation.NAME_LENGTH_MAX or not view.get(Organization, organization):
        raise Invalid({"owner": "must be the name of an organization"})
    return organization


def remove(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    who: str,
    now: datetime,
    *,
    tell: bool = True,
) -> None:
    """Remove an owner. A public package keeps a full owner."""
    package = _writable(tx, origin, repository, name)
    username = who if tx.get(Organization, who) else _any_verified(tx, who)
    owner = tx.get(Owner, repository, name, username)
    if owner is None:
        raise Invalid({"username": "user is not an owner of package"})
    others = [other for other in all_of(tx, package) if other.username != username]
    if problem := removal_problem(owner, others):
        raise Invalid({"username": problem})
    former = _leave_organization(tx, origin, package, [owner], now)
    tx.delete(owner)
    stopped_publishers.report_package(tx, repository, name, now)
    if _depends_on_ownership(tx, owner):
        approvals_eligibility.warn_of_lockout(tx, repository, name)
    _audit(tx, origin, "owner.remove", package, owner, former, now)
    if tell:
        recipients = [*(other.username for other in others), username]
        _notify(tx, recipients, "owner_removed", owner, now)


def _depends_on_ownership(view: View, owner: Owner) -> bool:
    """Whether this is a full owner who does not also administer the package's organization."""
    where = governing_organization(view, owner.repository, owner.package) or owner.repository
    return owner.level == FULL and organizations.role_of(view, where, owner.username) != "admin"


def removal_problem(owner: Owner, owners: Iterable[Owner]) -> str | None:
    """The reason why a package with these owners cannot lose this one, or None."""
    if owner.repository != PUBLIC:
        return None
    others = [other for other in owners if other.username != owner.username]
    if not others:
        return "cannot remove last owner of package"
    if not any(other.level == FULL for other in others):
        return "cannot remove the last full owner of package"
    return None


def protected_owner(view: View, actor: Actor, package: Package) -> str | None:
    """Return the organization that owns a public package, unless the actor may remove it."""
    organization = governing_organization(view, package.repository, package.name)
    if organization in (None, package.repository):
        return None
    return None if permissions.has_role(view, actor, str(organization), "admin") else organization


def _leave_organization(
    tx: Transaction, origin: Origin, package: Package, removed: list[Owner], now: datetime
) -> str | None:
    """Authorize and prepare removing these owners. Returns the organization that loses the package."""
    organization = governing_organization(tx, package.repository, package.name)
    if package.repository != PUBLIC or all(row.username != organization for row in removed):
        return None
    if not origin.operator and protected_owner(tx, origin.actor, package):
        raise Forbidden(
            f"only administrators of {organization} can transfer {package.name} "
            f"or remove {organization} as its owner"
        )
    publishing_rules.retain_inherited(tx, origin, package, now)
    return organization


def _notify(
    tx: Transaction, usernames: list[str], template: str, owner: Owner, now: datetime
) -> None:
    values = {
        "package": owner.package,
        "username": owner.username,
        "organization": "" if owner.repository == PUBLIC else owner.repository,
    }
    recipients = packages.reachable(tx, owner.repository, usernames)
    mail_queue.queue_for_users(tx, recipients, template, values, now)


def _audit(
    tx: Transaction,
    origin: Origin,
    action: str,
    package: Package,
    owner: Owner,
    former: str | None,
    now: datetime,
) -> None:
    """Record an owner change, also for the `former` organization that lost the package."""
    user = tx.get(User, owner.username)
    who = audit_params.user(user) if user else {"username": owner.username}
    params = audit_params.owner(package, owner.level, who)
    current = governing_organization(tx, package.repository, package.name)
    audit.record(tx, origin, action, params, now, package=package, organization=current or former)
    if current and former:  # a record belongs to one organization
        audit.record(tx, origin, action, params, now, organization=former)


def _writable(view: View, origin: Origin, repository: str, name: str) -> Package:
    if not origin.operator:
        permissions.require_owner(view, origin.actor, repository, name, FULL)
    package = view.get(Package, repository, name)
    if package is None:
        raise NotFound
    return package


def _any_verified(view: View, who: str) -> str:
    """Resolve a username or verified email address. For a removal it need not be public."""
    if "@" not in who:
        return users.find(view, who).username
    user = users.find_by_address(view, who)
    if user is None:
        raise NotFound
    return user.username


def _check_organization(level: object, transfer: bool) -> None:
    if not transfer:
        raise Invalid(
            {
                "username": "organization ownership can only be transferred, "
                "removing all existing owners"
            }
        )
    if level not in (None, FULL):
        raise Invalid(
            {"level": 'ownership level is required to be "full" for organization ownership'}
        )


def _check_member(view: View, repository: str, username: str) -> None:
    if repository != PUBLIC and not organizations.role_of(view, repository, username):
        raise Invalid(
            {
                "username": "cannot add owner to private package when the user is not "
                "a member of the organization"
            }
        )
