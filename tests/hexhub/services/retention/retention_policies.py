"""Sets retention policies."""

from __future__ import annotations

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import retention
from hexhub.schema import Retention
from tests.hexhub.hubs import TestHub


async def rules(hub: TestHub, package: str = "", **given: object) -> Retention:
    row = retention.build_policy("acme", package, given, hub.hub.now())
    return await hub.hub.store.transact(retention.put, OPERATOR, row, hub.hub.now())
