"""The replica benchmark runs, and its proxy relays without loss."""

from __future__ import annotations

import asyncio
import random
import subprocess
import sys
from functools import partial

from bench.support.delayed_link import NEAR, relay
from tests.support.node import ROOT


async def test_the_proxy_delivers_all_bytes_in_order_before_it_closes():
    data = random.Random(0).randbytes(1 << 20)

    async def echo(reader, writer):
        writer.write(await reader.readexactly(len(data)))
        writer.close()

    async with await asyncio.start_server(echo, NEAR, 0) as server:
        delayed = partial(relay, *server.sockets[0].getsockname(), 0.01)
        relays = []
        async with await asyncio.start_server(
            lambda *streams: relays.append(asyncio.create_task(delayed(*streams))), NEAR, 0
        ) as proxy:
            reader, writer = await asyncio.open_connection(*proxy.sockets[0].getsockname())
            writer.write(data)
            assert await reader.read() == data
            writer.close()
            await asyncio.gather(*relays, writer.wait_closed())


def test_a_small_run_prints_its_tables():
    options = ["--rounds=1", "--seconds=0.5", "--samples=2", "--replicas=1"]
    command = [
        sys.executable,
        "-m",
        "bench.replication.replicas",
        "publish",
        "visible",
        "leader",
        *options,
    ]
    output = subprocess.check_output(command, cwd=ROOT, text=True)
    for row in ("| frozen |", "| publish through the replica | 2 |", "| per replica"):
        assert row in output
