"""Pending releases and votes, as the home, package and settings pages present them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from hexhub.derived import table_scans, time_slices
from hexhub.domain.accounts import permissions
from hexhub.domain.publishing import approvals, reviewers
from hexhub.formats.text.plurals import pluralize
from hexhub.http.call import Call
from hexhub.schema import PublishingRules, StagedRelease

if TYPE_CHECKING:
    from cluster import View


@dataclass(frozen=True, slots=True)
class Pending:
    """A staged release, its review page, and whether the caller's approval is outstanding."""

    row: StagedRelease
    path: str
    can_approve: bool


async def visible(call: Call, *prefix: str) -> list[Pending]:
    """The staged releases that the caller may see, optionally of one repository and package."""
    actor, store = call.actor, call.hub.store
    if actor.user is None or call.unconfirmed:
        return []

    def describe(view: View, row: StagedRelease) -> Pending | None:
        if not permissions.is_owner(view, actor, row.repository, row.package, "maintainer"):
            return None
        row = approvals.current(view, row)
        eligible = (
            reviewers.approval_problem(view, actor, row) is None and actor.name not in row.approvals
        )
        return Pending(row, approvals.path_of(row), eligible)

    rows = await table_scans.collect_rows(store, StagedRelease, *prefix)
    found = [each for each in await time_slices.read(store, rows, describe) if each]
    return sorted(found, key=lambda each: (not each.can_approve, each.row.staged_at))


def confirmation(rules: PublishingRules) -> str | None:
    """Return the message about the votes that are still needed, or None for the form's own.

    The message must not suggest that a mere vote took effect.
    """
    if rules.lower_to is None:
        return None
    missing = pluralize(rules.approvals + 1 - len(rules.agreed), "more approver")
    return f"Your vote was recorded. Lowering the required approvals needs {missing}."
