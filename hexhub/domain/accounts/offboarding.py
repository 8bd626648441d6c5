"""Offboarding: the one step that follows every removal, suspension and deletion of a user.

It runs in that change's transaction, so keys, sessions, tokens, codes and links are revoked
atomically. Keys are found through an index by creator that omits CI job keys, so offboarding
neither reads those nor conflicts with new ones.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.accounts import (
    approvals_eligibility,
    grant_kinds,
    orphaned_packages,
    stopped_publishers,
)
from hexhub.domain.accounts.grant_kinds import CANCELED, REPORTED, Entry
from hexhub.domain.accounts.grants import HUB, Grant
from hexhub.domain.core import audit, change_notices, mail_queue
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, Lookup, NoticeKind
from hexhub.domain.core.governance import governing_organization
from hexhub.formats.text.shell import quote_argument
from hexhub.schema import PUBLIC, FormerMember, Invitation, Link, Membership, Owner, Publisher, User

LISTED_MAX = 50
"""Grants listed in one email or audit record, so that the transaction stays small."""
PACKAGES_MAX = 200
"""Packages whose owners the transaction reads. The notices and `user access` cover all."""


@dataclass(frozen=True, slots=True)
class Ownership:
    """A non-member's direct ownership of an organization's public package. `command` ends it."""

    package: str
    username: str
    level: str
    command: str

    @classmethod
    def from_owner(cls, row: Owner) -> Ownership:
        """Describe an owner row."""
        package = f"{row.repository}/{row.package}"
        arguments = " ".join(map(quote_argument, (package, row.username)))
        return cls(package, row.username, row.level, f"hexhub package remove-owner {arguments}")


@dataclass(frozen=True, slots=True)
class OffboardingReport:
    """The invitations, approvals and password links that were canceled, and the grants that still work."""

    invitations: tuple[str, ...] = ()
    approvals: tuple[str, ...] = ()
    remaining: tuple[Grant, ...] = ()
    password_links: tuple[str, ...] = ()
    ownerships: tuple[Ownership, ...] = ()
    """Reported but not deleted, so that a directory's mistake stays reversible."""
    orphaned: tuple[str, ...] = ()
    """The user's public packages that have no active full owner."""
    not_removed: str | None = None
    """Why a request to remove a member did not end a membership. Callers must show this."""
    may_have_access: bool = False
    """Whether the user remains a member, or the name may be a mistake for a member's."""

    @property
    def key_names(self) -> list[str]:
        """The names of the API keys that the offboarded user created and that still work."""
        return [grant.name for grant in self.remaining if grant.kind == "key"]


def remaining_ownerships(view: View, username: str, organization: str) -> tuple[Ownership, ...]:
    """Return the organization's public packages that a non-member owns directly."""
    rows = list(view.find(Owner, "user", username, PUBLIC))
    if not rows or view.get(Membership, organization, username) is not None:
        return ()
    # Two index scans, so that a transaction does not read the owners of unrelated packages.
    owned = {row.package for row in view.find(Owner, "user", organization, PUBLIC)}
    return tuple(
        Ownership.from_owner(row)
        for row in rows
        if row.package in owned
        and governing_organization(view, PUBLIC, row.package) == organization
    )


def offboard(
    tx: Transaction, origin: Origin, username: str, now: datetime, organization: str | None = None
) -> OffboardingReport:
    """Apply `grant_kinds` to a user's grants, and cancel approvals, in one organization or all.

    Grants that keep working are returned and emailed to the administrators. Call this after the
    user has lost access, so that the user is not among the recipients. Without `organization`, the
    memberships must still exist.
    """
    tx.mark_revocation()
    stopped_publishers.report_user(tx, username, organization, now)
    created: dict[str, list[Entry]] = {}
    for entry in grant_kinds.created_by(tx, username, now, organization):
        created.setdefault(entry.grant.organization, []).append(entry)
    if organization is not None:
        names = [organization]
    else:
        # A hub administrator can create grants in an organization without being its member.
        members = {row.organization for row in tx.find(Membership, "user", username)}
        left = tx.find(FormerMember, "user", username)
        reported = {row.organization for row in left if row.ended_at == now}
        names = [*sorted((members | created.keys()) - reported - {HUB}), HUB]
    reports = [_offboard_from(tx, origin, username, n, created.get(n, []), now) for n in names]
    return OffboardingReport(
        tuple(each for report in reports for each in report.invitations),
        tuple(each for report in reports for each in report.approvals),
        tuple(each for report in reports for each in report.remaining),
        tuple(each for report in reports for each in report.password_links),
        tuple(each for report in reports for each in report.ownerships),
        tuple(each for report in reports for each in report.orphaned),
    )


def _offboard_from(
    tx: Transaction,
    origin: Origin,
    username: str,
    organization: str,
    created: list[Entry],
    now: datetime,
) -> OffboardingReport:
    canceled = [entry.row for entry in created if entry.on_offboarding is CANCELED]
    canceled += _received_invitations(tx, username, organization)
    for row in canceled:
        tx.delete(row)
    invitations = {(r.organization, r.address): r for r in canceled if isinstance(r, Invitation)}
    report = OffboardingReport(
        tuple(address for _, address in sorted(invitations)),
        _cancel_approvals(tx, username, organization),
        tuple(entry.grant for entry in created if _keeps_working(entry)),
        tuple(row.username for row in canceled if isinstance(row, Link)),
        remaining_ownerships(tx, username, organization) if organization else (),
        () if organization else tuple(orphaned_packages.of_user(tx, username, PACKAGES_MAX)),
    )
    if report != OffboardingReport():
        _announce(tx, origin, username, organization, report, now)
        add_notices(tx, username, report)
    if organization == HUB:
        _warn_of_orphans(tx, username, report.orphaned)
    return report


def add_notices(tx: Transaction, username: str, report: OffboardingReport) -> None:
    """Warn the caller about the access that remains."""
    for owned in report.ownerships:
        notice = ChangeNotice(
            NoticeKind.REMAINING_OWNERSHIP,
            f"{username} can still publish {owned.package} as a direct owner.",
            f"Remove the owner on the Manage tab, or run: {owned.command}",
        )
        change_notices.add(tx, notice)
    for grant in report.remaining:
        notice = ChangeNotice(
            NoticeKind.REMAINING_GRANT,
            f"Created by {username} and still active: {grant.kind} {grant.name}.",
            f"To remove it, run: {grant.command}",
            administrators_of=grant.organization,
        )
        change_notices.add(tx, notice)


def _warn_of_orphans(tx: Transaction, username: str, known: tuple[str, ...]) -> None:
    kind = NoticeKind.ORPHANED_PACKAGE

    def find(view: View) -> Iterator[ChangeNotice]:
        # A deleted user owns nothing after the commit.
        for package in (*known, *orphaned_packages.of_user(view, username)):
            step = f"A hub administrator can run: {orphaned_packages.command(package)}"
            yield ChangeNotice(kind, f"{package} has no active full owner.", step)

    change_notices.add(tx, Lookup(kind, find))


def _keeps_working(entry: Entry) -> bool:
    """A trusted publisher that acts for its own creator stops with that account."""
    personal = isinstance(entry.row, Publisher) and entry.row.acts_for == entry.grant.created_by
    return entry.on_offboarding is REPORTED and not personal


def _announce(
    tx: Transaction,
    origin: Origin,
    username: str,
    organization: str,
    report: OffboardingReport,
    now: datetime,
) -> None:
    listed = _truncate([grant.label for grant in report.remaining])
    owned = _truncate([each.package for each in report.ownerships])
    orphaned = _truncate(list(report.orphaned))
    params = {
        "username": username,
        "canceled_invitations": len(report.invitations),
        "canceled_approvals": len(report.approvals),
        "canceled_password_links": len(report.password_links),
        "remaining": listed,
        "remaining_ownerships": owned,
        "orphaned_packages": orphaned,
    }
    audit.record(tx, origin, "user.offboard", params, now, organization=organization or None)
    if not (listed or owned or orphaned):
        return
    values = {"organization": organization, "username": username, "name": ", ".join(listed)}
    commands = _truncate([each.command for each in report.ownerships])
    values |= {f"line{n:02}": command for n, command in enumerate(commands)}
    recipients = [organization]
    if organization == HUB:
        values |= {"organization": "the hub", "hub": "yes", "orphaned": ", ".join(orphaned)}
        recipients = [user.username for user in tx.scan(User) if user.admin]
    mail_queue.queue_for_users(
        tx, recipients, "member_keys_left", values, now, about=[organization]
    )


def _truncate(items: list[str]) -> list[str]:
    more = len(items) - LISTED_MAX
    return [*items[:LISTED_MAX], f"and {more} more"] if more > 0 else items


def _received_invitations(tx: Transaction, username: str, organization: str) -> list[Invitation]:
    """The link of a received invitation could admit a new account."""
    user = tx.get(User, username)
    addresses = user.verified_addresses if user else ()
    rows = tx.scan(Invitation, organization) if organization else tx.scan(Invitation)
    return [row for row in rows if row.address in addresses]


def _cancel_approvals(tx: Transaction, username: str, organization: str) -> tuple[str, ...]:
    staged = approvals_eligibility.cancel(tx, username, organization or None)
    return tuple(f"{row.repository}/{row.package} {row.version}" for row in staged)
