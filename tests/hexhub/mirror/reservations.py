"""Reserves package names on a mirror."""

from __future__ import annotations

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import upstream_names
from tests.hexhub.mirrors import Pair


async def reserve_name(pair: Pair, pattern: str) -> None:
    hub = pair.hub.hub
    await hub.store.transact(upstream_names.reserve, OPERATOR, pattern, hub.now())
