"""Nodes of the test schema, each in its own directory. They are closed after the test."""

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
    """Open this test's node, or reopen it after it was closed."""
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
    """Nodes that can form one cluster.

    A write waits for slow members without a limit, because the default of one second would make the
    tests depend on this machine's speed.
    """
    monkeypatch.setattr(store, "VISIBILITY_SECONDS", SECONDS)
    monkeypatch.setattr(
        connection_manager, "PASSIVE_WAIT_SECONDS", 0.1
    )  # no member has network latency
    monkeypatch.setattr(membership, "RETRY_SECONDS", 0.05)
    instance = Members(tmp_path)
    yield instance
    await instance.close()
