"""Tracks how long each condition has lasted, and logs its start and end."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass

import structlog

from hexhub.clock import Clock
from hexhub.monitoring.findings.conditions import Condition

WARN_AFTER_S = 60.0
"""A start or a rolling restart causes shorter problems, which must log no warning."""
NOUNS = {"problem": "problem", "degraded": "degradation", "maintenance": "maintenance"}


@dataclass(slots=True)
class _Period:
    condition: Condition
    since: float
    has_warned: bool = False
    explained_at: float = -math.inf
    """When it was last a consequence. It can outlast its cause by one retry of a task."""


class History:
    """Every member has one, so a new leader knows the age of each problem."""

    def __init__(self, clock: Clock) -> None:
        self._now = clock.monotonic
        self._started_at = clock.monotonic()
        self._periods: dict[tuple[str, str], _Period] = {}
        self._failed_at: dict[str, float] = {}
        self._roots: Sequence[Condition] = ()

    def update(self, conditions: Sequence[Condition]) -> None:
        """Record the current conditions. One that becomes a consequence has not cleared."""
        now, log, self._roots = self._now(), structlog.get_logger(), conditions
        present = {(each.id, each.impact) for c in conditions for each in (c, *c.consequences)}
        self._failed_at |= {name: now for name, impact in present if impact == "problem"}
        for key in sorted(self._periods.keys() - present):
            period = self._periods.pop(key)
            fields = {"condition": key[0], "title": period.condition.title}
            log.info(f"{NOUNS[key[1]]} ended", **fields, duration_s=round(now - period.since))
        for key in self._periods.keys() - {(each.id, each.impact) for each in conditions}:
            self._periods[key].explained_at = now
        for each in conditions:
            if (noun := NOUNS.get(each.impact)) is None:
                continue
            if (key := (each.id, each.impact)) not in self._periods:
                self._periods[key] = _Period(each, now)
                log.info(f"{noun} started", **_describe(each))
            period = self._periods[key]
            if (
                noun != "maintenance"
                and not period.has_warned
                and now - period.since >= WARN_AFTER_S
            ):
                period.has_warned = True
                log.warning(f"{noun} persists", **_describe(each))

    def problems(self) -> list[Condition]:
        """Return the current problems."""
        return [each for each in self._roots if each.impact == "problem"]

    def ages(self) -> dict[str, float]:
        """Return the seconds that each current problem has lasted with an entry of its own."""
        periods = {c.id: self._periods[c.id, "problem"] for c in self.problems()}
        return {name: self._now() - max(p.since, p.explained_at) for name, p in periods.items()}

    def has_cleared(self, problem: str, members: Sequence[str], for_s: float) -> bool:
        """Whether a problem has been absent this long, and its members' results are known."""
        for each in (each for root in self._roots for each in (root, *root.consequences)):
            is_unknown = each.cause in (
                "unchecked",
                "unreachable",
                "replica_unreachable",
                "drained",
            )
            if is_unknown and not set(each.members or [""]).isdisjoint(members or [""]):
                return False
        return self._now() - self._failed_at.get(problem, self._started_at) >= for_s


def _describe(condition: Condition) -> dict[str, object]:
    return {
        "condition": condition.id,
        "title": condition.title,
        "members": condition.members,
        "reason": condition.findings[0].message,
    }
