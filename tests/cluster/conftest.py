"""Nodes of the test schema in directories of their own, closed at the end."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from cluster import Node, NodeSettings, Schema, store
from cluster.membership import connection_manager, membership
from tests.cluster import tables
from tests.cluster.members import SECONDS, Members

OpenNode = Callable[..., Awaitable[Node]]


@pytest.fixture
async def open_node(tmp_path: Path) -> AsyncIterator[OpenNode]:
    """Open the node of this test; again after it was closed."""
    opened: list[Node] = []

    async def open_(schema: Schema = tables.schema, **settings: Any) -> Node:
        settings.setdefault("directory", tmp_path / "data")
        settings.setdefault("disk_reserve", 0)
        node = await Node.open(NodeSettings(name="n1", **settings), schema)
        opened.append(node)
        return node

    yield open_
    for node in opened:
        if not node.closed:
            await node.close()


@pytest.fixture
async def node(open_node: OpenNode) -> Node:
    return await open_node()


@pytest.fixture
async def members(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Members]:
    """Several that may be one cluster. A write waits for whoever is slow for as long as it takes:
    a second, as a program has it, would test this machine.
    """
    monkeypatch.setattr(store, "VISIBILITY_SECONDS", SECONDS)
    monkeypatch.setattr(connection_manager, "PASSIVE_WAIT_SECONDS", 0.1)  # nobody is far away
    monkeypatch.setattr(membership, "RETRY_SECONDS", 0.05)
    instance = Members(tmp_path)
    yield instance
    await instance.close()
