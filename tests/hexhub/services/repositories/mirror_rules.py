"""Adds rules for mirrored packages."""

from __future__ import annotations

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import release_rules
from tests.hexhub.mirrors import Pair


async def rule(
    pair: Pair,
    kind: str,
    pattern: str = "*",
    requirement: str | None = None,
    value: str | None = None,
) -> None:
    """Add a rule."""
    hub = pair.hub.hub
    new_rule = release_rules.build_rule(kind, pattern, requirement, value, hub.now())
    await hub.store.transact(release_rules.add, OPERATOR, new_rule)
