"""Killing members under load neither loses nor duplicates an acknowledged write."""

from __future__ import annotations

import asyncio
import random
import signal
from contextlib import suppress
from pathlib import Path

import pytest

from tests.cluster.chaos.fleet import Clients, Fleet, NoResponse, Refused, fleet

KILLS = 30
LONG_KILLS = 200


async def kill_one(members: Fleet, chance: random.Random) -> None:
    """The leader more often than not; all at once now and then."""
    names = list(members.running)
    victims = [chance.choice(names)]
    if chance.random() < 0.6:
        with suppress(AssertionError):
            victims = [await members.leader(5.0)]
    if chance.random() < 0.1:
        victims = names
    for name in victims:
        members.kill(name)
    await asyncio.sleep(chance.uniform(0, 0.3))
    for name in victims:
        members.start(name)


async def kills(root: Path, count: int, members_count: int, seed: int) -> None:
    chance = random.Random(seed)
    async with fleet(root, members_count, snapshot_entries=300) as members:
        clients = Clients(members, 6, seed)
        for _ in range(count):
            await clients.wait_for_writes()
            await asyncio.sleep(chance.uniform(0, 0.3))
            await kill_one(members, chance)
        await clients.stop()
        await clients.check()
        reads = sum(one.kind == "read" and one.value is not None for one in clients.history)
        print(
            f"{count} kills of {members_count}: {len(clients.acknowledged)} writes, {reads} reads"
        )
        assert reads


async def test_kills_neither_lose_nor_duplicate_writes(tmp_path: Path) -> None:
    await kills(tmp_path, KILLS, 3, 1)


@pytest.mark.long
@pytest.mark.parametrize(("members_count", "seed"), [(3, 2), (3, 3), (5, 4)])
async def test_many_kills_lose_nothing(tmp_path: Path, members_count: int, seed: int) -> None:
    await kills(tmp_path, LONG_KILLS, members_count, seed)


async def change_role(members: Fleet, chance: random.Random) -> bool:
    """Promote or demote a random member. Returns whether the change was acknowledged."""
    with suppress(NoResponse, Refused):
        requested = chance.choice(list(members.running))
        target = chance.choice((await members.send_request(requested, "status"))["members"])
        await members.send_request(
            requested, "promote" if target["replica"] else "demote", target["name"]
        )
        return True
    return False


@pytest.mark.parametrize(
    ("voters", "count"),
    [
        (2, 8),
        pytest.param(1, 40, marks=pytest.mark.long),
        pytest.param(3, 40, marks=pytest.mark.long),
    ],
)
async def test_kills_during_role_changes_lose_nothing(tmp_path: Path, voters: int, count: int):
    chance = random.Random(voters)
    async with fleet(tmp_path, voters, replicas=2, snapshot_entries=100) as members:
        clients = Clients(members, 4, voters)
        changes = 0
        for _ in range(count):
            await clients.wait_for_writes()
            changes += await change_role(members, chance)
            interrupted = asyncio.create_task(change_role(members, chance))
            await asyncio.sleep(chance.uniform(0, 0.15))
            await kill_one(members, chance)
            await interrupted
        await clients.stop()
        await clients.check()
        assert changes
        seen = [(await members.send_request(name, "status"))["members"] for name in members.names]
        assert len({frozenset((m["name"], m["replica"]) for m in one) for one in seen}) == 1


async def test_a_frozen_replica_blocks_no_write_snapshot_or_revocation(tmp_path: Path) -> None:
    async with fleet(tmp_path, 1, replicas=1) as members:
        members.running["r0"].send_signal(signal.SIGSTOP)
        for at in range(40):
            await members.send_request("n0", "fill", "large", str(at), 500_000)
        await members.send_request("n0", "snapshot")
        await members.send_request("n0", "revoke", "keys", "one")
        members.running["r0"].send_signal(signal.SIGCONT)
        assert not await members.send_request("r0", "lets in", "keys", "one")
        await members.wait_until_converged()


async def test_a_paused_and_resumed_leader_preserves_linearizability(tmp_path: Path) -> None:
    async with fleet(tmp_path) as members:
        clients = Clients(members, 4, 5)
        stopped = await members.leader()
        members.running[stopped].send_signal(signal.SIGSTOP)
        await clients.wait_for_writes()
        await asyncio.sleep(2)
        members.running[stopped].send_signal(signal.SIGCONT)
        for _ in range(10):
            with suppress(NoResponse, Refused):
                await members.send_request(stopped, "read", "c")
        await asyncio.sleep(1)
        await clients.stop()
        await clients.check()
