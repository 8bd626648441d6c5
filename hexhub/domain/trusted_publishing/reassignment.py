"""Changes the owner or the grants of one trusted publisher, which keeps its pinned IDs."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.accounts import permissions, publisher_authority
from hexhub.domain.accounts.publisher_authority import account_problem, is_pending, list_full_owners
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.governance import governing_organization
from hexhub.domain.trusted_publishing import publisher_notices, publishers
from hexhub.errors import Invalid, NotFound
from hexhub.schema import Account, Publisher
from hexhub.schema.trusted_publishing import NO_GRANTOR, to_grantor


def reassign(
    tx: Transaction,
    origin: Origin,
    repository: str,
    package: str,
    id: str,
    owner: str | None,
    fetches: Sequence[str],
    now: datetime,
) -> Publisher:
    """Set the owner, and grant `fetches` in the caller's name. Raises NotFound, Invalid.

    Without `owner`, a working publisher keeps its owner. Only the operator's routes call this.
    """
    row = publishers.find(tx, repository, package, id)
    for name in fetches:
        if name not in row.fetches:
            raise Invalid({"repositories": f"the publisher does not name {name[:100]}"})
    if owner is not None:
        row = publishers.with_named_owner(tx, row, owner, now)
    elif publisher_authority.owner_problem(tx, row, now) and not is_pending(tx, row):
        row = _with_successor(tx, origin, row, now)
    renewed = {name: to_grantor(origin.creator, name, privileged=True) for name in fetches}
    if (organization := Account(row.acts_for).org) and organization in renewed:
        renewed[organization] = row.acts_for  # access to its own repository depends on no user
    row = replace(row, grantors=row.grantors | renewed)
    tx.put(row)
    publishers.audit_change(
        tx, origin, "publisher.reassign", row, now, owner=row.acts_for, grantors=row.grantors
    )
    publisher_notices.report_problems(tx, row, now)
    return row


def _with_successor(view: View, origin: Origin, row: Publisher, now: datetime) -> Publisher:
    """Select as for a new publisher, but skip blocked owners: one may be the reason for the call."""
    if organization := governing_organization(view, row.repository, row.package):
        return publisher_authority.with_owner(view, row, Account.format_org(organization), now)
    full = list_full_owners(view, row.package)
    active = [each for each in full if not account_problem(view, row.package, each, now)]
    if not active:
        step = f"hexhub package add-owner {row.repository}/{row.package} USERNAME"
        raise Invalid({"owner": f"the package has no active full owner: first run `{step}`"})
    if origin.creator in active:
        return publisher_authority.with_owner(view, row, origin.creator, now)
    return publisher_authority.with_owner(view, row, active[0], now, selected_by_hub=True)


def revoke_fetch(
    tx: Transaction,
    origin: Origin,
    repository: str,
    package: str,
    id: str,
    organization: str,
    now: datetime,
) -> Publisher:
    """End a publisher's access to an organization's repository. Raises NotFound.

    The publisher still names the repository, so that its entry in hub.yaml still matches it.
    """
    if not origin.operator:
        permissions.require_access(tx, origin.actor, organization, "admin")
    row = tx.get(Publisher, repository, package, id)
    if row is None or organization not in row.fetches:
        raise NotFound(f"no publisher {id} of {package} fetches from {organization}")
    if row.grantors.get(organization) != NO_GRANTOR:
        row = replace(row, grantors=row.grantors | {organization: NO_GRANTOR})
        tx.mark_revocation()
        tx.put(row)
        publishers.audit_change(tx, origin, "publisher.revoke", row, now, organization=organization)
    publisher_notices.report_remaining(tx, row, now, fetched=organization)
    return row


def list_grants(view: View, organization: str) -> list[Publisher]:
    """Return the publishers of other accounts that have a grant for a repository. Use a thread."""
    own = Account.format_org(organization)
    return [
        row
        for row in view.scan(Publisher)
        if row.grantors.get(organization, NO_GRANTOR) != NO_GRANTOR
        and not (row.acts_for == own and row.grantors[organization] == own)
    ]
