"""Adds rules for an organization's repository."""

from __future__ import annotations

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import release_rules
from tests.hexhub.hubs import TestHub


async def rule(
    hub: TestHub,
    kind: str,
    pattern: str = "*",
    requirement: str | None = None,
    value: str | None = None,
    repository: str = "acme",
) -> None:
    """Add a rule."""
    new_rule = release_rules.build_rule(
        kind, pattern, requirement, value, hub.hub.now(), repository
    )
    await hub.hub.store.transact(release_rules.add, OPERATOR, new_rule)
