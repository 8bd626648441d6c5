"""Who may approve releases, and which recorded approvals still count."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import change_notices
from hexhub.domain.core.change_notices import ChangeNotice, Lookup, NoticeKind
from hexhub.domain.core.governance import governing_organization
from hexhub.formats.text.plurals import pluralize
from hexhub.schema import (
    Membership,
    Organization,
    Owner,
    PublishingRules,
    StagedRelease,
    User,
)


def approvers(view: View, repository: str, package: str) -> set[str]:
    """The active users among the package's full owners and its organization's administrators.

    If the package has a governing organization, only its members count.
    """
    governing = governing_organization(view, repository, package)
    owners = {row.username for row in view.scan(Owner, repository, package) if row.level == "full"}
    organizations = {name for name in (*owners, repository) if view.get(Organization, name)}
    admins = {
        member.username
        for name in organizations
        for member in view.scan(Membership, name)
        if member.role == "admin"
    }
    return {
        name
        for name in owners | admins
        if (user := view.get(User, name)) is not None
        and not user.disabled
        and (governing is None or view.get(Membership, governing, name) is not None)
    }


def still_valid(
    view: View, repository: str, package: str, usernames: Iterable[str]
) -> tuple[str, ...]:
    """Filter recorded approvals down to the users who could approve now."""
    eligible = approvers(view, repository, package)
    return tuple(name for name in usernames if name in eligible)


def warn_of_lockout(tx: Transaction, repository: str, package: str = "") -> None:
    """Warn if this change leaves too few approvers for their own releases."""
    change_notices.add(
        tx, Lookup(NoticeKind.APPROVAL_LOCKOUT, _find_lockout, (repository, package))
    )


def _find_lockout(view: View, repository: str, package: str) -> Iterator[ChangeNotice]:
    organization = governing_organization(view, repository, package) or repository
    rules = (view.get(PublishingRules, *key) for key in ((organization, ""), (repository, package)))
    required = max(row.approvals if row else 0 for row in rules)
    if required and len(eligible := approvers(view, repository, package)) <= required:
        title = f"{repository}/{package}" if package else repository
        names = ", ".join(sorted(eligible))
        yield ChangeNotice(
            NoticeKind.APPROVAL_LOCKOUT,
            f"Releases of {title} need {pluralize(required, 'approval')}. "
            f"Eligible approvers: {names or 'none'}. Users cannot approve their own releases, "
            f"and lowering the requirement takes {required + 1} approvers.",
            "Add another administrator or full owner. Otherwise, only the hub's operator "
            "can approve their releases or lower the requirement, using the CLI.",
        )


def cancel(tx: Transaction, username: str, organization: str | None = None) -> list[StagedRelease]:
    """Cancel a user's pending approvals and votes to lower the requirement.

    With `organization`, only for the packages that it governs.
    Returns the staged releases that lost an approval.
    """

    def in_scope(row: StagedRelease | PublishingRules) -> bool:
        return organization in (None, governing_organization(tx, row.repository, row.package))

    staged = [row for row in tx.scan(StagedRelease) if username in row.approvals and in_scope(row)]
    for row in staged:
        others = tuple(name for name in row.approvals if name != username)
        tx.put(msgspec.structs.replace(row, approvals=others))
    for rules in list(tx.scan(PublishingRules)):
        if username in rules.agreed and in_scope(rules):
            others = tuple(name for name in rules.agreed if name != username)
            lower_to = rules.lower_to if others else None
            tx.put(msgspec.structs.replace(rules, agreed=others, lower_to=lower_to))
    return staged
