"""Benchmark a cluster whose members run on one machine.

    python -m bench.cluster [PART …] [--failovers 30]

    writes    durable writes a second, and reads inside one member
    failover  from the loss of a leader to the next acknowledged write
    snapshot  500 MB to a member without data, under writes
    visible   from the request of a publish until every node shows the package
    reads     requests a second of one, two and three nodes (needs `wrk`)

Members are processes on loopback, with data in a temporary directory. The first three parts
generate load inside a member, without HTTP; the others send requests to full nodes. Read the
results as ratios, because members and load generators share the CPUs.
"""

from __future__ import annotations

import argparse
import asyncio
import statistics
import tempfile
import time
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, TypeAlias

from aiohttp import ClientSession

from bench import tables, wrk
from bench.store import disk
from tests.cluster.chaos.fleet import Fleet, NoResponse, Refused, fleet
from tests.support.members import MemberNode, Members, start
from tests.support.node import RunningNode
from tests.support.packages import rebar3_project, tarball

Rows: TypeAlias = AsyncIterator[tuple[str, str]]
"""What was measured, and the figure."""

SECONDS = 4.0
VALUE_BYTES = 1024
PUBLISHES = 300
SNAPSHOT_BYTES = 500 << 20
FILL_BYTES = 400_000


async def writes() -> Rows:
    """Measure durable write throughput and latency, by number of members and writers."""
    for count in (1, 3):
        with tempfile.TemporaryDirectory() as root:
            async with fleet(Path(root), count, snapshot_entries=100_000) as members:
                names = [await members.leader()]
                syncs = await asyncio.to_thread(disk, Path(root), 1.0)
                yield "appends with `fdatasync`", f"{syncs:,.0f} a second"
                if count > 1:
                    names.append(next(one for one in members.names if one != names[0]))
                for name, role in zip(names, ("leader", "follower"), strict=False):
                    for writers in (1, 16, 128):
                        took = await members.send_request(
                            name, "load", writers, SECONDS, VALUE_BYTES, seconds=60
                        )
                        yield (
                            f"{count} members, {writers} writers at the {role}",
                            f"{len(took) / SECONDS:,.0f} a second, {spread(took)}",
                        )
                found = await members.send_request(names[0], "reads", 2.0, seconds=60)
                yield (
                    f"{count} members, reads a second at one, and behind a barrier each",
                    f"{found['plain']:,.0f}, {found['barrier']:,.0f}",
                )


async def failover(times: int) -> Rows:
    """Measure the time from killing the leader to the next acknowledged write."""
    took: list[float] = []
    with tempfile.TemporaryDirectory() as root:
        async with fleet(Path(root)) as members:
            for number in range(times):
                name = await members.leader()
                await asyncio.sleep(2)
                other = next(one for one in members.names if one != name)
                members.kill(name)
                began = time.monotonic()
                await until_done(members, other, "fill", "f", str(number), 100)
                took.append(time.monotonic() - began)
                members.start(name)
                await members.wait_until_converged()
    found = f"{spread(took)}, slowest {max(took) * 1000:.0f} ms"
    yield "leader killed, until the next acknowledged write", found


async def snapshot() -> Rows:
    """Measure the duration and cost of joining an empty member to a large cluster under load."""
    with tempfile.TemporaryDirectory() as root:
        async with fleet(Path(root), 3, snapshot_entries=2000) as members:
            leader = await members.leader()
            late = next(one for one in members.names if one != leader)
            members.kill(late)
            for number in range(SNAPSHOT_BYTES // FILL_BYTES):
                await members.send_request(
                    leader, "fill", "big", str(number), FILL_BYTES, seconds=60
                )
            await members.send_request(leader, "snapshot", seconds=120)
            await members.send_request(leader, "fill", "big", "last", 100)
            term = (await members.send_request(leader, "status"))["term"]
            loading = asyncio.create_task(
                members.send_request(leader, "load", 8, 10.0, VALUE_BYTES, seconds=60)
            )
            members.start(late)
            began = time.monotonic()
            while True:
                with suppress(NoResponse, Refused):
                    status = await members.send_request(late, "status", seconds=2.0)
                    if status["quorum"] and any(
                        title == "last"
                        for title, _ in await members.send_request(late, "tail", "big")
                    ):
                        break
                await asyncio.sleep(0.05)
            caught_up = time.monotonic() - began
            took = await loading
            memory = await members.send_request(late, "memory")
            after = (await members.send_request(leader, "status"))["term"]
            yield (
                f"{SNAPSHOT_BYTES >> 20} MB to an empty member, under writes",
                f"{caught_up:.1f} s, {memory['RssAnon'] >> 20} MB of memory, "
                f"{after - term} elections, slowest write {max(took) * 1000:.0f} ms",
            )


async def visible() -> Rows:
    """Publish through each node in turn, and time until every node serves the package."""
    with tempfile.TemporaryDirectory() as root:
        nodes = hubs(Path(root), 3)
        try:
            nodes.nodes[0].create_user("mara")
            key = nodes.nodes[0].create_key("mara", "api")
            took: list[float] = []
            answered: list[float] = []
            async with ClientSession() as session:
                for number in range(PUBLISHES):
                    name = f"seen{number}"
                    content = tarball(name, "1.0.0", rebar3_project(name, "1.0.0"))
                    by, began = nodes.nodes[number % 3], time.monotonic()
                    shown = [
                        asyncio.create_task(until_shown(session, f"{node.url}/packages/{name}"))
                        for node in nodes
                    ]
                    headers = {"authorization": key, "content-type": "application/octet-stream"}
                    async with session.post(
                        f"{by.url}/api/publish?replace=false", data=content, headers=headers
                    ) as answer:
                        assert answer.status == 201, await answer.text()
                    answered.append(time.monotonic() - began)
                    await asyncio.gather(*shown)
                    took.append(time.monotonic() - began)
            yield "publish over HTTP at one of three nodes", spread(answered)
            yield "until all three show the package", spread(took)
        finally:
            nodes.stop()


async def until_shown(session: ClientSession, url: str) -> None:
    while True:
        async with session.get(url) as answer:
            await answer.read()
            if answer.status == 200:
                return
        await asyncio.sleep(0.002)


async def reads() -> Rows:
    """Measure read throughput of one registry resource on one, two and three nodes."""
    for count in (1, 2, 3):
        with tempfile.TemporaryDirectory() as root:
            nodes = hubs(Path(root), count)
            try:
                nodes.nodes[0].create_user("mara")
                key = nodes.nodes[0].create_key("mara", "api")
                nodes.nodes[0].must_publish(tarball("small", "1.0.0", {"a": b"a" * 20_000}), key)
                asked = [
                    asyncio.to_thread(wrk.run, f"{node.url}/packages/small", 16, 3)
                    for node in nodes
                ]
                rates = [rate for rate, _ in await asyncio.gather(*asked)]
                yield (
                    f"registry resource, {count} node{'s' * (count > 1)} at once",
                    f"{sum(rates):,.0f} a second",
                )
            finally:
                nodes.stop()


def hubs(root: Path, count: int) -> Members:
    # Use production timeouts: the test defaults wait longer for a slow member.
    MemberNode.program, MemberNode.show_seconds = RunningNode.program, 0.0
    nodes = start(root, count, together=count > 1, CLUSTER_EXPECT=str(count))
    nodes.wait_until_healthy()
    return nodes


async def until_done(members: Fleet, name: str, *question: Any) -> Any:
    while True:
        with suppress(NoResponse, Refused):
            return await members.send_request(name, *question)
        await asyncio.sleep(0.005)


def spread(took: list[float]) -> str:
    cut = statistics.quantiles(took, n=100) if len(took) > 1 else took * 99
    return f"median {cut[49] * 1000:.1f} ms, p99 {cut[98] * 1000:.1f} ms"


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART")
    parser.add_argument("--failovers", type=int, default=30)
    given = parser.parse_args()
    parts: dict[str, Callable[[], Rows]] = {
        "writes": writes,
        "failover": partial(failover, given.failovers),
        "snapshot": snapshot,
        "visible": visible,
        "reads": reads,
    }
    for name in given.parts or parts:
        tables.show((name, ""), [row async for row in parts[name]()])


if __name__ == "__main__":
    asyncio.run(main())
