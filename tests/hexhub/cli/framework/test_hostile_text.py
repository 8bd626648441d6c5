"""The CLI escapes control characters in user text."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from pathlib import Path

import msgspec
import pytest_asyncio

from cluster import Transaction
from hexhub.cli.framework import node as printing
from hexhub.schema import Key
from tests.hexhub.cli.commands import Node, operated

HOSTILE = "\x1b]0;pwned\x07\x1b[2J\r\nroot  everything\u202e\x9b31m"
SEEN = r"\x1b]0;pwned\x07\x1b[2J\r\nroot  everything\u202e\x9b31m"


@pytest_asyncio.fixture
async def node(tmp_path: Path, transport: str) -> AsyncIterator[Node]:
    """A hub whose operator's socket is open, with a key from when names could be anything."""

    def rename(tx: Transaction) -> None:
        (key,) = tx.find(Key, "owner", "user:mara")
        tx.put(msgspec.structs.replace(key, name=HOSTILE))

    async with operated(tmp_path / "node", transport) as opened:
        await opened.hub.user("mara")
        await opened.hub.hub.store.transact(rename)
        yield opened


async def test_control_characters_in_user_text_are_escaped(node: Node) -> None:
    listed = await node("key", "list", "--user", "mara")
    assert SEEN in listed.out
    assert len(listed.out.splitlines()) == 2
    as_json = await node("key", "list", "--user", "mara", "--json")
    assert json.loads(as_json.out)[0]["name"] == HOSTILE
    exported = await node("audit", "export")
    for printed in (listed.out, as_json.out, exported.out):
        assert not any(char in printed for char in "\x1b\x07\r\x9b\u202e")


async def test_a_policy_is_listed_in_one_line(node: Node) -> None:
    mara = await node.hub.key("mara", "api")
    await node.hub.organization("forest", mara)
    response = await mara.put(
        "/api/orgs/forest/policies/strict", {"visibility": "private", "description": HOSTILE}
    )
    assert response.status in (200, 201), response.body
    listed = await node("policy", "list", "forest")
    assert SEEN in listed.out
    assert len(listed.out.splitlines()) == 2


def test_control_characters_in_errors_are_escaped() -> None:
    assert str(printing.Failed("no \x1b[2J\nhere")) == "no \\x1b[2J\nhere"
