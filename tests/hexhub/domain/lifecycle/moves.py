"""Moves a package between repositories."""

from __future__ import annotations

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import package_moves
from tests.hexhub.hubs import TestHub


async def move(hub: TestHub, name: str, source: str, target: str) -> None:
    await hub.hub.store.transact(package_moves.move, OPERATOR, source, name, target, hub.hub.now())
