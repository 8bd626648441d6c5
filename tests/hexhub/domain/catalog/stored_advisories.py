"""Stores advisories in a hub."""

from __future__ import annotations

from typing import Any

from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.advisories import osv
from tests.hexhub.hubs import TestHub


async def put(hub: TestHub, *values: dict[str, Any]) -> list[str]:
    entries = [osv.read(value) for value in values]
    return await hub.hub.store.transact(advisories.put, OPERATOR, entries, hub.hub.now())
