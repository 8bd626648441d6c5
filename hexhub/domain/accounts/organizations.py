"""Organizations and their members."""

from __future__ import annotations

from datetime import datetime
from itertools import islice

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import (
    approvals_eligibility,
    credentials,
    managed_members,
    memberships,
    offboarding,
    stopped_publishers,
    users,
)
from hexhub.domain.core import (
    audit,
    audit_params,
    change_notices,
    mail_queue,
    settings,
    validation,
)
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.errors import Invalid, InvalidAsText, NotFound
from hexhub.formats.configuration import group_advice
from hexhub.schema import (
    ExpectedMember,
    FormerMember,
    FormerUser,
    GroupRole,
    Invitation,
    Membership,
    NamedUpstream,
    Organization,
    Owner,
    PublishingRules,
    User,
)

ROLES = memberships.ROLES
SEATS_MAX = 1_000_000
BY_GROUP = "this membership comes from a group; change it at the identity provider"


def find(view: View, name: str) -> Organization:
    """The organization of this name. Raises NotFound."""
    organization = view.get(Organization, name)
    if organization is None:
        raise NotFound
    return organization


def create(
    tx: Transaction, origin: Origin, name: object, admin: str | None, now: datetime
) -> Organization:
    """Create an organization and its private repository, with `admin` as the first member.

    `admin` is None if the administrator is added separately, possibly as a pending member.
    """
    name = name.lower() if isinstance(name, str) else name
    validation.check({"name": validation.organization_name(name)})
    assert isinstance(name, str)
    # An organization would serve its packages at a removed upstream's URL.
    reserved = not origin.operator and name in settings.former_upstreams(tx)
    if reserved or any(
        tx.get(record, name) for record in (Organization, User, FormerUser, NamedUpstream)
    ):
        raise Invalid({"name": "has already been taken"})
    organization = Organization(name=name, created_at=now, updated_at=now)
    tx.put(organization)
    tx.put(PublishingRules(repository=name, immutable_releases=True))
    if admin is not None:
        first = users.find(tx, admin).username
        tx.put(Membership(organization=name, username=first, role="admin"))
    audit.record(
        tx,
        origin,
        "organization.create",
        audit_params.organization(organization),
        now,
        organization=name,
    )
    return organization


def role_of(view: View, organization: str, username: str) -> str | None:
    """Return a user's role, or None for a non-member."""
    member = view.get(Membership, organization, username)
    return member.role if member else None


def role_includes(role: str | None, wanted: str) -> bool:
    """Whether a role is at least the wanted one."""
    return role is not None and ROLES.index(role) >= ROLES.index(wanted)


def rows(view: View, name: str) -> list[Membership]:
    """Return the membership rows, sorted by username."""
    return list(view.scan(Membership, name))


def members(view: View, name: str) -> dict[str, str]:
    """Return every member's role by username."""
    return {member.username: member.role for member in rows(view, name)}


def of_user(view: View, username: str) -> list[Organization]:
    """The organizations a user is a member of, by name."""
    names = sorted(member.organization for member in view.find(Membership, "user", username))
    found = (view.get(Organization, name) for name in names)
    return [organization for organization in found if organization is not None]


def set_seats(
    tx: Transaction, origin: Origin, name: str, seats: object, now: datetime
) -> Organization:
    """Set the maximum number of members. Raises Invalid."""
    organization = find(tx, name)
    number = _whole_number(seats)
    if number is None or number < tx.count(Membership, name):
        raise InvalidAsText("number of seats cannot be less than number of members")
    changed = msgspec.structs.replace(organization, seats=number, updated_at=now)
    tx.put(changed)
    params = audit_params.organization(changed) | {"seats": number}
    audit.record(tx, origin, "billing.change_seats", params, now, organization=name)
    return changed


def _whole_number(value: object) -> int | None:
    """Parse an integer or a string of digits. Booleans are rejected."""
    if isinstance(value, str) and value.isascii() and value.isdigit():
        value = int(value[:9])
    if isinstance(value, int) and not isinstance(value, bool) and value <= SEATS_MAX:
        return value
    return None


def find_member(view: View, name: str, who: str) -> tuple[User, str]:
    """A member by user name or public address, and the role. Raises NotFound."""
    user = users.find_public(view, who)
    role = role_of(view, name, user.username)
    if role is None:
        raise NotFound
    return user, role


def add_member(
    tx: Transaction, origin: Origin, name: str, who: object, role: object, now: datetime
) -> Membership:
    """Add a member manually, even if the user already belongs through a group.

    Raises NotFound for an unknown organization, and Invalid otherwise.
    """
    organization = find(tx, name)
    user = _new_member(tx, who)
    if memberships.manual_role(tx, name, user.username) is not None:
        raise Invalid({"user_id": "is already member"})
    validation.check({"role": _role_problem(role)})
    if role_of(tx, name, user.username) is None and not has_seat(tx, organization):
        raise InvalidAsText("not enough seats to add member")
    _cancel_invitations(tx, origin, name, user, now)
    effective = memberships.set_manual_role(tx, name, user.username, str(role))
    member = Membership(organization=name, username=user.username, role=str(effective))
    audit_membership(tx, origin, "organization.member.add", organization, user, member.role, now)
    values = {"organization": name}
    mail_queue.queue_for_users(tx, [user.username], "member_added", values, now)
    return member


def has_seat(view: View, organization: Organization) -> bool:
    """Whether the organization has a free seat."""
    return (
        organization.seats is None or view.count(Membership, organization.name) < organization.seats
    )


def _new_member(view: View, who: object) -> User:
    if not isinstance(who, str):
        raise Invalid({"name": "unknown user"})
    if view.get(Organization, who) is not None:
        raise InvalidAsText("cannot add an organization as member to an organization")
    try:
        return users.find_public(view, who)
    except NotFound:
        raise Invalid({"name": "unknown user"}) from None


def _role_problem(role: object) -> str | None:
    problem = validation.text(role)
    return problem or (None if role in ROLES else "is invalid")


def set_role(
    tx: Transaction,
    origin: Origin,
    name: str,
    who: str,
    role: object,
    now: datetime,
    *,
    can_undo: bool = False,
) -> Membership:
    """Change a member's manually assigned role. Raises NotFound, Invalid.

    As on hex.pm, the last administrator's role cannot be changed. Group-based roles are unaffected.
    `can_undo` means that the caller acts as a hub administrator, and does not need the role.
    """
    organization, user = find(tx, name), users.find_public(tx, who)
    member = tx.get(Membership, name, user.username)
    if member is None:
        raise InvalidAsText("unknown_user")
    if memberships.manual_role(tx, name, user.username) is None:
        raise InvalidAsText(BY_GROUP)
    if is_only_administrator(tx, member) and not _admin_by_group(tx, member):
        raise InvalidAsText("cannot demote last admin member")
    validation.check({"role": _role_problem(role)})
    _cancel_invitations(tx, origin, name, user, now)
    effective = memberships.set_manual_role(tx, name, user.username, str(role))
    changed = msgspec.structs.replace(member, role=str(effective))
    tx.mark_revocation()
    managed_members.warn_of_role_change(tx, name, user.username)
    if member.role == "admin" != changed.role:
        approvals_eligibility.warn_of_lockout(tx, name)
        if user.username == origin.actor.name and not (can_undo or origin.operator):
            text = f"You will no longer administer {name}."
            step = "Only another administrator can restore your role."
            change_notices.add(tx, ChangeNotice(NoticeKind.SELF_DEMOTION, text, step))
    if changed != member:
        audit_membership(
            tx, origin, "organization.member.role", organization, user, changed.role, now
        )
    return changed


def _cancel_invitations(
    tx: Transaction, origin: Origin, name: str, user: User, now: datetime
) -> None:
    """Cancel the invitations with which a user could undo a manual role change."""
    for row in filter(None, (tx.get(Invitation, name, each) for each in user.verified_addresses)):
        tx.delete(row)
        if row.expires_at > now:
            audit_invitation(tx, origin, "organization.uninvite", row, now)
            text = f"The invitation of {user.username} to {name} was canceled."
            change_notices.add(tx, ChangeNotice(NoticeKind.CANCELED_INVITATION, text, level="note"))


def _admin_by_group(view: View, member: Membership) -> bool:
    row = view.get(GroupRole, member.organization, member.username)
    return row is not None and row.role == "admin"


def is_only_administrator(view: View, member: Membership) -> bool:
    """Whether no other member has this member's role of administrator."""
    others = (row for row in view.scan(Membership, member.organization) if row != member)
    return member.role == "admin" and not any(row.role == "admin" for row in others)


def remove_member(
    tx: Transaction, origin: Origin, name: str, who: str, now: datetime
) -> offboarding.OffboardingReport:
    """Remove and offboard a member. The report lists their grants that still work.

    The member loses ownership of the private packages. Their keys and tokens lose access
    permanently, even if they rejoin. A group-based role remains, and removing a non-member does
    nothing: `not_removed` then explains the outcome.

    Raises Invalid for a purely group-based membership, the last member and the last administrator.
    """
    tx.mark_revocation()
    organization = find(tx, name)
    try:
        user = users.find_public(tx, who)
    except NotFound:
        return _report_non_member(tx, name, who)
    managed_members.warn_of_removal(tx, name, user.username)
    member = tx.get(Membership, name, user.username)
    if member is not None and member.role == "admin" and not _admin_by_group(tx, member):
        approvals_eligibility.warn_of_lockout(tx, name)
    if member is not None and tx.get(GroupRole, name, user.username) is not None:
        _remove_manual_role(tx, origin, organization, user, member, now)
        return offboarding.OffboardingReport(
            not_removed=group_advice.still_member(user.username, name), may_have_access=True
        )
    if (former := tx.get(FormerMember, name, user.username)) is not None:
        tx.delete(former)
        revoke_access(tx, origin, user.username, name, now)
        report = offboarding.OffboardingReport(
            ownerships=offboarding.remaining_ownerships(tx, user.username, name)
        )
        offboarding.add_notices(tx, user.username, report)
        return report
    if _has_one_member(tx, name, user.username):
        # Released clients get this status for a non-member too.
        raise InvalidAsText(
            "cannot remove last member" if member else f"{user.username} is not a member of {name}"
        )
    if member is None:
        return _report_non_member(tx, name, who)
    if is_only_administrator(tx, member):
        raise InvalidAsText("cannot remove last admin member")
    memberships.set_manual_role(tx, name, user.username, None)
    revoke_access(tx, origin, user.username, name, now)
    audit_membership(tx, origin, "organization.member.remove", organization, user, None, now)
    return offboarding.offboard(tx, origin, user.username, now, name)


def _report_non_member(view: View, name: str, who: str) -> offboarding.OffboardingReport:
    is_repetition = False
    if view.get(ExpectedMember, name, who.lower()) is not None:
        reason = (
            f"{who} is a pending member of {name}. "
            "Remove the entry from hub.yaml, and apply it with --prune."
        )
    elif "@" in who:
        reason = f"no member of {name} has the public email address {who}. Use the username."
    elif view.get(User, who.lower()) or view.get(FormerUser, who.lower()):
        reason, is_repetition = f"{who} is not a member of {name}.", True
    else:
        reason = f"{who} is not a member of {name}, and no user has that name. Check the spelling."
    return offboarding.OffboardingReport(
        not_removed=f"No member was removed: {reason}", may_have_access=not is_repetition
    )


def _has_one_member(view: View, name: str, near: str) -> bool:
    # Starting at `near` avoids passing over the rows that a bulk removal has just deleted.
    if len(list(islice(view.scan(Membership, name, after=(name, near)), 2))) == 2:
        return False
    return len(list(islice(view.scan(Membership, name), 2))) == 1


def _remove_manual_role(
    tx: Transaction,
    origin: Origin,
    organization: Organization,
    user: User,
    member: Membership,
    now: datetime,
) -> None:
    """Remove the manual role and keep the group-based one. Raises Invalid if there is none."""
    name, before = organization.name, member.role
    if memberships.manual_role(tx, name, user.username) is None:
        # The next sign-in or reconciliation would derive the role again from the stored groups.
        raise InvalidAsText(
            f"{BY_GROUP}. To end the user's access now, a hub administrator can run "
            f"`hexhub user suspend {user.username}`"
        )
    if is_only_administrator(tx, member) and not _admin_by_group(tx, member):
        raise InvalidAsText("cannot remove last admin member")
    _cancel_invitations(tx, origin, name, user, now)
    effective = memberships.set_manual_role(tx, name, user.username, None)
    if effective != before:
        audit_membership(tx, origin, "organization.member.role", organization, user, effective, now)


def revoke_access(tx: Transaction, origin: Origin, username: str, name: str, now: datetime) -> None:
    """Remove a user's package ownerships and credential permissions in an organization."""
    for owner in list(tx.find(Owner, "user", username, name)):
        tx.delete(owner)
        # Such a publisher acts for the organization, but the user may control its source.
        stopped_publishers.report_package(tx, name, owner.package, now, readers=name)
    credentials.revoke_organization_access(tx, origin, username, name, now)


def audit_membership(
    tx: Transaction,
    origin: Origin,
    action: str,
    organization: Organization,
    user: User,
    role: str | None,
    now: datetime,
    *,
    groups: tuple[str, ...] | None = None,
) -> None:
    """Audit a membership change. `groups` is None for a manual change."""
    params: audit.Params = {
        "organization": audit_params.organization(organization),
        "user": audit_params.user(user),
    }
    if role is not None:
        params["role"] = role
    if groups is not None:
        params["groups"] = list(groups)
    audit.record(tx, origin, action, params, now, organization=organization.name)


def audit_invitation(
    tx: Transaction, origin: Origin, action: str, row: Invitation, now: datetime
) -> None:
    """Audit the creation or cancellation of an invitation."""
    params: audit.Params = {
        "organization": {"name": row.organization},
        "email": row.address,
        "role": row.role,
    }
    audit.record(tx, origin, action, params, now, organization=row.organization)
