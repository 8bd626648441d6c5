"""Helpers for tests that restart and resynchronize members."""

from __future__ import annotations

from typing import Any

import pytest

from cluster import Node
from tests.cluster.members import Members, written
from tests.cluster.tables import Counter


@pytest.fixture(autouse=True)
def short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cluster.node.maintenance_loop.LOST_SECONDS", 0.3)
    monkeypatch.setattr("cluster.node.maintenance_loop.WATCH_SECONDS", 0.05)


async def put(node: Node, *names: str) -> None:
    for name in names:
        await written(node, lambda tx, name=name: tx.put(Counter(name=name, value=1)))


def names(node: Node) -> set[str]:
    with node.store.view() as view:
        return {row.name for row in view.scan(Counter)}


async def restart(members: Members, name: str, **more: Any) -> Node:
    return await members.reopen(name, bind=members.nodes[name].address, **more)
