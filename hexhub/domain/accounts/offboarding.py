"""Offboarding: the one step that follows every removal, suspension and deletion of a user."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from cluster import Transaction
from hexhub.domain.accounts import approvals_eligibility, grants
from hexhub.domain.accounts.grants import Grant
from hexhub.domain.core import audit, mail_queue
from hexhub.domain.core.audit import Origin
from hexhub.schema import Invitation, Membership, User

LISTED_MAX = 50
"""Grants listed in one email or audit record, so that the transaction stays small."""


@dataclass(frozen=True, slots=True)
class Report:
    """The invitations and approvals that were canceled, and the grants that still work."""

    invitations: tuple[str, ...] = ()
    approvals: tuple[str, ...] = ()
    remaining: tuple[Grant, ...] = ()

    @property
    def key_names(self) -> list[str]:
        """The names of the API keys that the offboarded user created and that still work."""
        return [grant.name for grant in self.remaining if grant.kind == "key"]


def offboard(
    tx: Transaction, origin: Origin, username: str, now: datetime, organization: str | None = None
) -> Report:
    """Cancel a user's pending invitations and approvals, in one organization or everywhere.

    Organization-owned grants keep working, because builds depend on them. They are returned and
    emailed to the organization's administrators. Call this after the user has lost access, so that
    the user is not among the recipients. Without `organization`, the memberships must still exist.
    """
    tx.mark_revocation()
    if organization is not None:
        return _offboard_from(tx, origin, username, organization, now)
    names = [row.organization for row in tx.find(Membership, "user", username)]
    reports = [_offboard_from(tx, origin, username, name, now) for name in (*names, grants.HUB)]
    return Report(
        tuple(each for report in reports for each in report.invitations),
        tuple(each for report in reports for each in report.approvals),
        tuple(each for report in reports for each in report.remaining),
    )


def _offboard_from(
    tx: Transaction, origin: Origin, username: str, organization: str, now: datetime
) -> Report:
    owned = grants.of_organization(tx, organization, now)
    report = Report(
        _cancel_invitations(tx, username, organization),
        _cancel_approvals(tx, username, organization),
        tuple(
            grant
            for grant in owned
            # A publisher outside an organization acts for a user, and stops with that user.
            if grant.created_by == f"user:{username}" and (organization or grant.kind == "webhook")
        ),
    )
    if report == Report():
        return report
    listed = [grant.label for grant in report.remaining[:LISTED_MAX]]
    if len(report.remaining) > LISTED_MAX:
        listed.append(f"and {len(report.remaining) - LISTED_MAX} more")
    params = {
        "username": username,
        "canceled_invitations": len(report.invitations),
        "canceled_approvals": len(report.approvals),
        "remaining": listed,
    }
    audit.record(tx, origin, "user.offboard", params, now, organization=organization or None)
    if listed and organization:
        values = {"organization": organization, "username": username, "name": ", ".join(listed)}
        mail_queue.queue_for_users(tx, [organization], "member_keys_left", values, now)
    return report


def _cancel_invitations(tx: Transaction, username: str, organization: str) -> tuple[str, ...]:
    """Cancel sent and received invitations. A received link could admit a new account."""
    user = tx.get(User, username)
    addresses = user.verified_addresses if user else ()
    rows = tx.scan(Invitation, organization) if organization else tx.scan(Invitation)
    canceled = [
        row
        for row in rows
        if row.address in addresses
        or grants.from_invitation(tx, row).created_by == f"user:{username}"
    ]
    for row in canceled:
        tx.delete(row)
    return tuple(row.address for row in canceled)


def _cancel_approvals(tx: Transaction, username: str, organization: str) -> tuple[str, ...]:
    staged = approvals_eligibility.cancel(tx, username, organization or None)
    return tuple(f"{row.repository}/{row.package} {row.version}" for row in staged)
