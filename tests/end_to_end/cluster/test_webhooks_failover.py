"""The leader is killed between a change and its delivery: the next one sends it, as the same event."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from tests.support import members
from tests.support.packages import tarball
from tests.support.receiver import Receiver, receiver

pytestmark = pytest.mark.subject("cluster", "application")


def publish(node: members.MemberNode, key: str, version: str) -> None:
    archive = tarball("core", version, {"src/core.erl": b"-module(core).\n"})
    node.must_publish(archive, key, "acme")


async def test_events_are_delivered_after_leader_failover(tmp_path: Path) -> None:
    async with receiver() as inbox:
        nodes = await asyncio.to_thread(
            members.start,
            tmp_path,
            3,
            HEXHUB_URL="http://hub.example",
            HEXHUB_HOOK_HOSTS="127.0.0.1",
            HEXHUB_README_PICTURES="false",
        )
        try:
            await outlive(nodes, inbox)
        finally:
            await asyncio.to_thread(nodes.stop)


async def outlive(nodes: members.Members, inbox: Receiver) -> None:
    await asyncio.to_thread(nodes.wait_until_healthy)
    leader = await asyncio.to_thread(lambda: nodes.leader)
    other = nodes.others(leader)[0]
    await asyncio.to_thread(other.create_user, "mara")
    await asyncio.to_thread(other.create_organization, "acme", "mara")
    key = await asyncio.to_thread(other.create_key, "mara", "api")
    add = ("hook", "add", inbox.url, "--org", "acme", "--event", "release.*")
    await asyncio.to_thread(other.command, *add)

    inbox.hangs = True
    await asyncio.to_thread(publish, other, key, "1.0.0")
    (first,) = await inbox.until(1)  # sent, and its receiver never answers
    await asyncio.to_thread(publish, other, key, "1.1.0")  # waits behind it
    assert len(inbox.messages) == 1
    inbox.hangs = False
    await asyncio.to_thread(leader.kill)

    again, second = (await inbox.until(3))[1:]

    assert (again.id, again.body) == (first.id, first.body)
    assert second.id != first.id
    assert [each.value["data"]["release"]["version"] for each in (again, second)] == [
        "1.0.0",
        "1.1.0",
    ]
    await asyncio.to_thread(publish, other, key, "1.2.0")
    third = (await inbox.until(4))[3]
    assert third.value["data"]["release"]["version"] == "1.2.0", "a delivered event came again"
