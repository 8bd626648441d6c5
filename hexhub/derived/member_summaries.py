"""Caches the facts that organization pages derive from all members."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from cachetools import LRUCache

from cluster import Change
from hexhub.domain.accounts import organizations
from hexhub.schema import Membership

if TYPE_CHECKING:
    from cluster import Store, View

ORGANIZATIONS_MAX = 2000


@dataclass(slots=True)
class _Summary:
    count: int
    is_only_administrator: dict[str, bool] = field(default_factory=dict)


class MemberSummaries:
    """The summaries of one node. Use it on the event loop, and never to validate a change."""

    def __init__(self, store: Store) -> None:
        self._cached: LRUCache[str, _Summary] = LRUCache(ORGANIZATIONS_MAX)
        store.subscribe(self._changed)

    def count(self, view: View, organization: str) -> int:
        """Return the number of members."""
        return self._summary(view, organization).count

    def is_only_administrator(self, view: View, member: Membership) -> bool:
        """Like `organizations.is_only_administrator`."""
        known = self._summary(view, member.organization).is_only_administrator
        if member.username not in known:
            known[member.username] = organizations.is_only_administrator(view, member)
        return known[member.username]

    def _summary(self, view: View, organization: str) -> _Summary:
        if organization not in self._cached:
            self._cached[organization] = _Summary(view.count(Membership, organization))
        return self._cached[organization]

    def _changed(self, change: Change) -> None:
        if change.keys is None:
            self._cached.clear()
        for record, key in change.keys or ():
            if record is Membership:
                self._cached.pop(key[0], None)
