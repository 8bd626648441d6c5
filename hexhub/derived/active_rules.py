"""Caches and enforces the release rules of each repository.

Each node has one instance. Every code path that serves a release must check it first.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING

from cluster import Change
from hexhub.domain.rules import advisory_exemptions, release_rules
from hexhub.domain.rules.precedence import RuleSet
from hexhub.domain.rules.release_rules import Verdict
from hexhub.errors import RefusedByRule
from hexhub.formats.configuration.rule_names import cite
from hexhub.schema import Advisory, Rule

if TYPE_CHECKING:
    from cluster import Store


class ActiveRules:
    def __init__(self, store: Store, now: Callable[[], datetime]) -> None:
        self._store = store
        self._sets: dict[str, RuleSet] = {}
        self.now = now
        self._changes = 0
        self._expiries: list[datetime] | None = None
        self._next_expiry: datetime | None = None
        self.refused: Counter[str] = Counter()
        """Blocked requests, by the kind of the rule."""
        store.subscribe(self._changed)

    @property
    def changes(self) -> int:
        """Incremented when a rule or an advisory changes, and when an exemption expires."""
        if (expiry := self.next_expiry(self.now())) != self._next_expiry:
            self._next_expiry, self._changes = expiry, self._changes + 1
        return self._changes

    def next_expiry(self, after: datetime) -> datetime | None:
        """Return when the next exemption expires. No earlier verdict may be cached beyond it."""
        if (expiries := self._expiries) is None:
            with self._store.view() as view:
                expiring = (rule for rule in view.scan(Rule) if rule.expires_on)
                expiries = self._expiries = sorted(map(advisory_exemptions.expiry, expiring))
        index = bisect_right(expiries, after)
        return expiries[index] if index < len(expiries) else None

    def for_repository(self, repository: str) -> RuleSet:
        """Return a repository's rules, including every change applied on this node."""
        known = self._sets.get(repository)
        if known is None:
            with self._store.view() as view:
                known = self._sets[repository] = release_rules.for_repository(view, repository)
        return known

    def enforce(self, name: str, version: str, verdict: Verdict) -> None:
        """Raise RefusedByRule if a verdict blocks a download."""
        if verdict.refused:
            assert verdict.rule is not None
            rule = cite(verdict.rule.id, verdict.why)
            raise RefusedByRule(
                f"{name} {version} is blocked by the rule {rule}", verdict.rule.kind
            )

    def _changed(self, change: Change) -> None:
        if change.keys is None or any(record in (Rule, Advisory) for record, _ in change.keys):
            self._sets.clear()
            self._expiries, self._changes = None, self._changes + 1
