"""Measure the effect of a webhook backlog on publish throughput and /health latency.

    python -m bench.webhooks [--events 10000] [--rounds 3] [--seconds 4]

Rounds alternate between a node without webhooks and one with events queued for 20 unresponsive
receivers. The measurement is then repeated while the receivers accept the backlog.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from bench import nodes, publish, tables
from bench.nodes import BenchNode
from bench.size import Probe
from cluster import Transaction
from hexhub import config
from hexhub.domain.core import audit
from hexhub.domain.webhooks import webhooks
from hexhub.formats.crypto import sealed
from hexhub.hub import Hub
from hexhub.node import app
from hexhub.schema import Delivery

HOOKS = 20
KIND = "notice.clear"
"""What the events say; publishes are of no interest to these webhooks."""
BATCH = 100
PUBLISHERS = 8


@dataclass
class Figures:
    """The results of one node's rounds."""

    rates: list[float] = field(default_factory=list)
    health: list[float] = field(default_factory=list)

    @property
    def rate(self) -> float:
        return statistics.median(self.rates)

    def row(self, name: str, beside: Figures) -> tuple[str, ...]:
        """Build a table row, including the ratio to the baseline node."""
        quantiles = statistics.quantiles(self.health, n=100)
        return (
            name,
            f"{self.rate:.0f}",
            f"{self.rate / beside.rate:.2f}",
            f"{quantiles[49] * 1000:.1f}",
            f"{quantiles[98] * 1000:.0f}",
        )


def _records(tx: Transaction, count: int, hub: Hub) -> None:
    for _ in range(count):
        audit.record(tx, audit.OPERATOR, KIND, {}, hub.now())


async def fill(folder: Path, url: str, events: int) -> None:
    """Create webhooks for a URL and queue events for them, before the node starts."""
    loaded = config.load({"DATA_DIR": str(folder)}, checkout=config.find_checkout())
    async with app.open_hub(loaded) as hub:

        def wrap(value: bytes) -> bytes:
            return sealed.wrap(
                hub.keys.sealing_key, webhooks.PURPOSE, value, os.urandom(sealed.NONCE_SIZE)
            )

        for number in range(HOOKS):
            kept = (wrap(f"{url}/{number}".encode()), wrap(os.urandom(24)))
            arguments = ("", f"{url}/{number}", "json", [KIND], kept, hub.now())
            await hub.store.transact(webhooks.add, audit.OPERATOR, *arguments)
        for _ in range(0, events // HOOKS, BATCH):
            await hub.store.transact(_records, BATCH, hub)


async def waiting(folder: Path) -> int:
    """Count the undelivered events in a stopped node's tables."""
    loaded = config.load({"DATA_DIR": str(folder)}, checkout=config.find_checkout())
    async with app.open_hub(loaded) as hub:
        with hub.store.view() as view:
            return sum(row.due is not None for row in view.scan(Delivery))


async def receive(port: int, answers: bool) -> None:
    """Run a webhook receiver on a port. It either responds or hangs."""

    async def take(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).lower()
                length = int(head.partition(b"content-length: ")[2].partition(b"\r\n")[0])
                await reader.readexactly(length)
                if answers:
                    writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        except (asyncio.IncompleteReadError, ConnectionError):
            writer.close()

    server = await asyncio.start_server(take, "127.0.0.1", port)
    print("ready", flush=True)
    await server.serve_forever()


@contextmanager
def receiver(port: int, *, answers: bool) -> Iterator[None]:
    """A process that receives events."""
    command = [sys.executable, "-m", "bench.webhooks", "--as-receiver", str(port)]
    with subprocess.Popen(
        [*command, *(["--answers"] if answers else [])], stdout=subprocess.PIPE
    ) as process:
        assert process.stdout is not None
        process.stdout.readline()
        try:
            yield
        finally:
            process.terminate()


def measure(member: BenchNode, seconds: float, tag: str, into: Figures) -> None:
    """Publish for a fixed time while measuring /health latency."""
    key = member.key()
    with Probe(member.port, "/health") as probe:
        result, _ = publish.run_publishers([member.port], key, PUBLISHERS, seconds, tag)
    into.rates.append(len(result.took) / result.seconds)
    into.health += probe.took


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--events", type=int, default=10_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=4.0)
    parser.add_argument("--as-receiver", type=int, help=argparse.SUPPRESS)
    parser.add_argument("--answers", action="store_true", help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.as_receiver:
        asyncio.run(receive(given.as_receiver, given.answers))
        return
    port, without, with_waiting = nodes.free_port(), Figures(), Figures()
    beside, sending = Figures(), Figures()
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name:
        folder = Path(name) / "hooks"
        folder.mkdir()
        asyncio.run(fill(folder, f"http://127.0.0.1:{port}", given.events))
        with nodes.node(Path(name) / "plain") as plain:
            plain.wait_for("/health/ready")
            with receiver(port, answers=False), nodes.node(folder) as hooked:
                hooked.wait_for("/health/ready")
                measure(plain, 1.0, "warm", Figures())
                measure(hooked, 1.0, "warm", Figures())
                for number in range(given.rounds):
                    measure(plain, given.seconds, f"a{number}", without)
                    measure(hooked, given.seconds, f"a{number}", with_waiting)
            before = asyncio.run(waiting(folder))
            with receiver(port, answers=True), nodes.node(folder) as hooked:
                hooked.wait_for("/health/ready")
                measure(hooked, 1.0, "again", Figures())
                for number in range(given.rounds):
                    measure(plain, given.seconds, f"b{number}", beside)
                    measure(hooked, given.seconds, f"b{number}", sending)
            after = asyncio.run(waiting(folder))
    tables.show(
        ("webhooks", "publishes a second", "ratio", "`/health` median ms", "p99 ms"),
        (
            without.row("none", without),
            with_waiting.row(f"{before:,} events wait", without),
            beside.row("none, again", beside),
            sending.row(f"{before - after:,} events are sent", beside),
        ),
    )


if __name__ == "__main__":
    main()
