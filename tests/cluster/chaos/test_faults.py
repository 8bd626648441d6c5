"""Membership changes, corrupt or full disks and clock skew under load lose no writes."""

from __future__ import annotations

import asyncio
import os
import random
import resource
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from cluster.files import free_bytes
from cluster.settings import CACHE_SECONDS
from tests.cluster.chaos.fleet import Clients, Fleet, NoResponse, Refused, fleet

CHANGES = 30
DISK_BYTES = 64 << 20
EXIT_FATAL = 70


async def request_on_any_member(members: Fleet, *question: str) -> None:
    """Have some member do it, whoever can: changes wait for a leader, and for one another."""
    for _ in range(50):
        for name in list(members.running):
            with suppress(NoResponse, Refused):
                await members.send_request(name, *question)
                return
        await asyncio.sleep(0.1)
    raise AssertionError(f"nobody does {question}: {members.logs()}")


async def add_member(members: Fleet, chance: random.Random) -> None:
    """One more member, killed once while it copies."""
    name = members.add()
    if chance.random() < 0.5:
        await asyncio.sleep(chance.uniform(0.2, 1.0))
        members.kill(name)
        members.start(name)


async def remove_member(members: Fleet, name: str) -> None:
    await request_on_any_member(members, "remove", name)
    members.names.remove(name)
    members.wipe(name)


async def changes(members: Fleet, chance: random.Random) -> str:
    """One change of the members, or of who leads; what it was."""
    leader = await members.leader()
    follower = chance.choice([one for one in members.names if one != leader])
    match chance.choice(["comes", "follower goes", "leader goes", "hands over", "is wiped"]):
        case "comes" if len(members.names) < 5:
            await add_member(members, chance)
            return "comes"
        case "follower goes" if len(members.names) > 3:
            await remove_member(members, follower)
            return "follower goes"
        case "leader goes" if len(members.names) > 3:
            await remove_member(members, leader)
            return "leader goes"
        case "is wiped":
            await request_on_any_member(members, "remove", follower)
            members.wipe(follower)
            members.start(follower)
            return "is wiped"
        case _:
            with suppress(NoResponse, Refused):  # it may lead no more by now
                await members.send_request(leader, "transfer", follower)
            return "hands over"


@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.long)])
async def test_members_join_and_leave_under_load(tmp_path: Path, seed: int) -> None:
    chance = random.Random(seed)
    done: dict[str, int] = {}
    async with fleet(tmp_path, 3, snapshot_entries=300) as members:
        clients = Clients(members, 6, seed)
        for _ in range(CHANGES):
            await clients.wait_for_writes()
            kind = await changes(members, chance)
            done[kind] = done.get(kind, 0) + 1
            await members.formed()
        await clients.wait_for_writes()
        await clients.stop()
        await clients.check()
        print(f"{done}: {len(clients.acknowledged)} writes")
    assert set(done) == {"comes", "follower goes", "leader goes", "hands over", "is wiped"}


def tear_journal(data: Path) -> None:
    """The newest page of the tree and its copy end in zeros."""
    file = data / "raft" / "data.mdb"
    content = file.read_bytes()
    file.write_bytes(content[:4096] + b"\0" * 4096 + content[8192 : len(content) // 2])


def tear_snapshot(data: Path) -> None:
    """Half of the snapshot is there, and the rows that could do without it are not."""
    [copy] = (data / "snapshots").glob("*.mdb")
    os.truncate(copy, copy.stat().st_size // 2)
    current = (data / "state" / "CURRENT").read_text()
    (data / "state" / current / "data.mdb").unlink()


@pytest.mark.parametrize("tear", [tear_journal, tear_snapshot])
async def test_a_member_with_a_corrupt_disk_is_rebuilt_or_replaced(
    tmp_path: Path, tear: Callable[[Path], None]
) -> None:
    async with fleet(tmp_path, 3, snapshot_entries=100) as members:
        clients = Clients(members, 4, 6)
        for _ in range(3):
            await clients.wait_for_writes()
            for name in members.names:
                await members.send_request(name, "snapshot")
        leader = await members.leader()
        torn = next(one for one in members.names if one != leader)
        members.kill(torn)
        tear(tmp_path / torn)
        members.start(torn)
        if tear is tear_journal:  # with its journal, a member copies the leader's tables instead
            assert await members.ended(torn) != 0
            output = (tmp_path / f"{torn}.log").read_text()
            assert "Damaged" in output
            assert "rejoin it with an empty data directory" in output
            await clients.wait_for_writes()
            await request_on_any_member(members, "remove", torn)
            members.start(torn)
            assert await members.ended(torn) != 0, "it starts wrongly after all"
            members.start(torn)
            members.wipe(torn)
        await members.formed()
        await clients.wait_for_writes()
        await clients.stop()
        await clients.check()


@contextmanager
def small_disk(path: Path) -> Iterator[bool]:
    """A file system of its own for a member, when this process may mount one."""
    path.mkdir()
    mount = ["mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "tmpfs", str(path)]
    mounted = os.geteuid() == 0 and not subprocess.run(mount, capture_output=True).returncode
    try:
        yield mounted
    finally:
        if mounted:
            subprocess.run(["umount", "-l", str(path)], check=True)


def ballast(path: Path, left: int) -> None:
    """Fill the disk but for so many bytes."""
    with (path / "ballast").open("ab", buffering=0) as file, suppress(OSError):
        while (free := free_bytes(path) - left) > 0:
            file.write(b"\0" * min(free, 1 << 20))


async def test_a_full_disk_affects_only_one_member(tmp_path: Path) -> None:
    """A file system of 64 MB; where none may be mounted, a limit to what a file may grow to."""
    with small_disk(tmp_path / "n0") as mounted:
        async with fleet(tmp_path, 3, disk_reserve=16 << 20 if mounted else 0) as members:
            await request_on_any_member(members, "transfer", "n1")
            clients = Clients(members, 4, 7)
            await clients.wait_for_writes()
            if mounted:
                ballast(tmp_path / "n0", 8 << 20)
                await asyncio.sleep(2 * CACHE_SECONDS)  # the member caches its last disk check
                with pytest.raises(Refused, match="DiskFull"):
                    await members.send_request("n0", "add", "c", "notes", "no room")
                await clients.wait_for_writes()
                before = await members.send_request("n0", "local", "c")
                await clients.wait_for_writes()
                assert await members.send_request("n0", "local", "c") > before, (
                    "it applies what others do"
                )
                ballast(tmp_path / "n0", 0)
            else:
                limit = (tmp_path / "n0" / "raft" / "data.mdb").stat().st_size
                resource.prlimit(members.running["n0"].pid, resource.RLIMIT_FSIZE, (limit, limit))
            await filled(members, "n0")
            await clients.wait_for_writes()
            if mounted:
                (tmp_path / "n0" / "ballast").unlink()
            members.start("n0")
            await members.formed()
            await clients.wait_for_writes()
            await clients.stop()
            await clients.check()


async def filled(members: Fleet, name: str) -> None:
    """Write what no disk of this size holds, until the member ends for want of room."""
    number = 0
    while members.running[name].poll() is None:
        number += 1
        with suppress(NoResponse, Refused):
            await members.send_request("n1", "fill", "big", str(number), 400_000, seconds=5.0)
        assert number < 1000, f"{name} never ends: {members.logs()}"
    assert await members.ended(name) == EXIT_FATAL


async def test_revocations_hold_under_clock_skew(tmp_path: Path) -> None:
    """Two members run 8 % apart in rate, within the margin; their times of day jump by a day."""
    members = Fleet(tmp_path, 3)
    for name, rate in (("n0", "1.04"), ("n1", "0.96")):
        members.program[name] = ["tests.cluster.chaos.skewed", rate]
    try:
        await members.formed()
        clients = Clients(members, 4, 8)
        await clients.wait_for_writes()
        let_in: list[str] = []
        for number in range(20):
            leader = await members.leader()
            other = next(one for one in members.names if one != leader)
            stopped = number % 2 == 0
            if stopped:
                members.running[other].send_signal(signal.SIGSTOP)
            title = f"key {number}"
            await until_revoked(members, leader, title)
            if stopped:
                members.running[other].send_signal(signal.SIGCONT)
            let_in += [name for name in members.names if await grants_access(members, name, title)]
        assert let_in == []
        await clients.stop()
        await clients.check()
    finally:
        members.close()


async def until_revoked(members: Fleet, name: str, title: str) -> None:
    for _ in range(20):
        with suppress(NoResponse, Refused):
            await members.send_request(name, "revoke", "revoked", title)
            return
    raise AssertionError(f"{name} revokes nothing: {members.logs()}")


async def grants_access(members: Fleet, name: str, title: str) -> bool:
    with suppress(NoResponse, Refused):
        return bool(await members.send_request(name, "lets in", "revoked", title))
    return False
