"""Measure the time from the loss of a leader to the next acknowledged write.

    python -m bench.replication.failover [--rounds 30]

Three members of the store run as processes on loopback, without HTTP.
"""

from __future__ import annotations

import argparse
import asyncio
import statistics
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from bench.support import tables
from tests.cluster.chaos.fleet import Fleet, NoResponse, Refused, fleet


async def time_write(members: Fleet, name: str, key: str) -> float:
    """Return the milliseconds until a member acknowledges a write, including retries."""
    began = time.monotonic()
    while True:
        with suppress(NoResponse, Refused):
            await members.send_request(name, "fill", "f", key, 100)
            return (time.monotonic() - began) * 1000
        await asyncio.sleep(0.005)


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=30)
    rounds = parser.parse_args().rounds
    healthy, killed = [], []
    with tempfile.TemporaryDirectory() as root:
        async with fleet(Path(root)) as members:
            for number in range(rounds):
                leader = await members.leader()
                await asyncio.sleep(2)
                follower = next(name for name in members.names if name != leader)
                healthy.append(await time_write(members, follower, f"before{number}"))
                members.kill(leader)
                killed.append(await time_write(members, follower, f"after{number}"))
                members.start(leader)
                await members.wait_until_converged()
    rows = [
        (label, f"{statistics.median(times):,.0f}", f"{max(times):,.0f}")
        for label, times in (("healthy leader", healthy), ("leader killed", killed))
    ]
    tables.show(("write on a follower", "median ms", "max ms"), rows)


if __name__ == "__main__":
    asyncio.run(main())
