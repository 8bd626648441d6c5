"""Asks for confirmation before a form makes a change that locks users out.

These are warnings, not access control. They stay silent for a caller who may not make the change,
so that they reveal nothing before the domain rejects it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from aiohttp.web import Response

from hexhub.derived import table_scans
from hexhub.domain.accounts import approvals_eligibility, memberships, organizations, permissions
from hexhub.domain.catalog import publishing_rules, quotas
from hexhub.domain.core.governance import governing_organization
from hexhub.domain.trusted_publishing import publishers
from hexhub.http.call import Call
from hexhub.schema import GroupRole, Owner
from hexhub.sites.web.common import pages
from hexhub.sites.web.common.formatting import pluralize

if TYPE_CHECKING:
    from cluster import View

FIELD = "confirm_lockout"
NAMES_SHOWN = 20


class ConfirmationRequired(Exception):
    """Interrupts a form handler before it writes. The arguments are the warning's paragraphs."""


def confirmation_page(call: Call, warning: ConfirmationRequired, back: str) -> Response:
    """Render a lockout warning (422) with a form that resubmits the change as confirmed."""
    fields = {name: value for name, value in call.body.items() if isinstance(value, str)}
    return pages.page(
        "common/lockout.html",
        status=422,
        paragraphs=warning.args,
        fields=fields | {FIELD: "yes"},
        back=back,
    )


def _warn(call: Call, *paragraphs: str) -> None:
    if call.body.get(FIELD) != "yes":
        raise ConfirmationRequired(*paragraphs)


def _manages(view: View, call: Call, repository: str, package: str) -> bool:
    if package:
        return permissions.is_owner(view, call.actor, repository, package, "full")
    return permissions.has_role(view, call.actor, repository, "admin")


def _warn_of_few_approvers(call: Call, required: int, eligible: set[str]) -> None:
    if len(eligible) <= required:
        _warn(
            call,
            f"Releases will need {pluralize(required, 'approval')}. "
            f"Eligible approvers: {', '.join(sorted(eligible)) or 'none'}.",
            "Users cannot approve their own releases, so a release by one of these users "
            f"cannot get enough approvals. Lowering the requirement takes {required + 1} approvers.",
            "Add another administrator or full owner first. Otherwise, only the hub's operator "
            "can approve such a release or lower the requirement, using the CLI.",
        )


def check_withheld(call: Call, names: Sequence[str]) -> None:
    """Warn before cached upstream packages are withheld. Authorize first.

    The warning is raised as ConfirmationRequired, unless the user has already confirmed it.
    """
    if names:
        more = f" and {len(names) - NAMES_SHOWN} more" if names[NAMES_SHOWN:] else ""
        _warn(
            call,
            f"This withholds {pluralize(len(names), 'upstream package')} that this hub has served: "
            f"{', '.join(names[:NAMES_SHOWN])}{more}.",
            "Builds that depend on a withheld package fail, even with a lock file.",
        )


def check_approvals(call: Call, repository: str, package: str, required: object) -> None:
    """Warn before requiring so many approvals that the approvers cannot publish or undo it.

    The warning is raised as ConfirmationRequired, unless the user has already confirmed it.
    """
    with call.hub.store.view() as view:
        if not isinstance(required, int) or not _manages(view, call, repository, package):
            return
        current = publishing_rules.get_rules(view, repository, package).approvals
        if current < required <= publishing_rules.possible_approvers(view, repository, package):
            _warn_of_few_approvers(
                call, required, approvals_eligibility.approvers(view, repository, package)
            )


def check_member_role(
    call: Call, organization: str, username: str, role: str, *, can_undo: bool = False
) -> None:
    """Warn before an administrator is demoted, or removed (empty `role`). Authorize first.

    The warning is raised as ConfirmationRequired, unless the user has already confirmed it.
    """
    with call.hub.store.view() as view:
        if role == "admin" or organizations.role_of(view, organization, username) != "admin":
            return
        remaining = approvals_eligibility.approvers(view, organization, "") - {username}
        required = publishing_rules.get_rules(view, organization).approvals
    if remaining:  # The domain refuses to remove the last administrator.
        _warn_of_few_approvers(call, required, remaining)
        if role and username == call.actor.name and not can_undo:
            _warn(
                call,
                f"You will no longer administer {organization}. "
                "Only another administrator can restore your role.",
            )


def check_owner_level(call: Call, repository: str, package: str, username: str, level: str) -> None:
    """Warn before a full owner is demoted, or removed (empty `level`).

    The warning is raised as ConfirmationRequired, unless the user has already confirmed it.
    """
    with call.hub.store.view() as view:
        owner = view.get(Owner, repository, package, username)
        if level == "full" or owner is None or owner.level != "full":
            return
        organization = governing_organization(view, repository, package) or repository
        stays_admin = organizations.role_of(view, organization, username) == "admin"
        if stays_admin or not _manages(view, call, repository, package):
            return
        remaining = approvals_eligibility.approvers(view, repository, package) - {username}
        required = publishing_rules.approvals(view, repository, package)
    if remaining:
        _warn_of_few_approvers(call, required, remaining)
        if level and username == call.actor.name:
            _warn(
                call,
                f"You will no longer manage the owners and settings of {package}. "
                "Only another full owner can restore your level.",
            )


def check_publisher_removal(call: Call, repository: str, package: str, id: str) -> None:
    """Warn before removing the last publisher of a package that accepts no other releases.

    The warning is raised as ConfirmationRequired, unless the user has already confirmed it.
    """
    with call.hub.store.view() as view:
        if (
            _manages(view, call, repository, package)
            and publishing_rules.trusted_only(view, repository, package)
            and [row.id for row in publishers.of_package(view, repository, package)] == [id]
        ):
            _warn(
                call,
                f"{package} accepts releases only from trusted publishers, and this is the last one.",
                "Publishing will fail until you add a publisher or allow owners to publish.",
            )


def check_group_removal(call: Call, group: str, organization: str) -> None:
    """Warn before removing the only group mapping that makes the caller a hub administrator.

    The warning is raised as ConfirmationRequired, unless the user has already confirmed it.
    """
    if organization != memberships.HUB:
        return
    with call.hub.store.view() as view:
        role = view.get(GroupRole, organization, call.actor.name or "")
    if role is not None and not role.by_hand and role.groups == (group,):
        _warn(
            call,
            f"You administer this hub only through the group {group}. "
            "Without this mapping, you lose access to the administration pages.",
        )


async def check_quota(call: Call, repository: str, size: int | None) -> None:
    """Warn before setting a storage quota that is already used up. Authorize first.

    The warning is raised as ConfirmationRequired, unless the user has already confirmed it.
    """
    if not size:
        return
    used, _ = await table_scans.read_in_thread(call.hub.store, quotas.count_usage, repository)
    if size <= used:
        _warn(call, f"{repository} has already used up this quota. New releases will be rejected.")
