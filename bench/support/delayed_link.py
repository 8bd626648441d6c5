"""Delay all cluster traffic of one node, on the connections that it opens and that it accepts.

    python -m bench.support.delayed_link proxy SECONDS OWN_PORT PEER_PORT...
    python -m bench.support.delayed_link serve

Members share one address book, so a proxy in front of a voter would delay the other voters too.
`serve` therefore runs a node that uses the same ports on a second loopback address, and `proxy`
relays between the two addresses. Other nodes and HTTP traffic are unaffected. Root is not needed.
"""

from __future__ import annotations

import asyncio
import sys
import time
from contextlib import suppress
from functools import partial
from typing import Any
from unittest.mock import patch

NEAR, FAR = "127.0.0.1", "127.0.0.2"
CHUNK = 65_536
CHUNKS_IN_FLIGHT = 256
"""Bounded, so that a frozen node causes backpressure as it would on a real link."""


async def relay(
    host: str, port: int, delay: float, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    """Connect a client to an address, and deliver each byte `delay` seconds late both ways."""
    try:
        far_reader, far_writer = await asyncio.open_connection(host, port)
    except OSError:
        writer.close()
        return
    await asyncio.gather(_pipe(reader, far_writer, delay), _pipe(far_reader, writer, delay))


async def _pipe(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay: float) -> None:
    # Reading continues while earlier chunks wait, so the delays of chunks do not add up.
    queue: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(CHUNKS_IN_FLIGHT)

    async def receive() -> None:
        with suppress(OSError):
            while chunk := await reader.read(CHUNK):
                await queue.put((time.monotonic() + delay, chunk))
        await queue.put((time.monotonic() + delay, b""))

    receiving = asyncio.create_task(receive())
    try:
        with suppress(OSError):
            while True:
                due, chunk = await queue.get()
                await asyncio.sleep(due - time.monotonic())
                if not chunk:
                    return
                writer.write(chunk)
                await writer.drain()
    finally:
        receiving.cancel()
        writer.close()


async def proxy(delay: float, own_port: int, *peer_ports: int) -> None:
    """Relay connections to the delayed node, and from it to its peers."""
    routes = [(NEAR, FAR, own_port), *((FAR, NEAR, port) for port in peer_ports)]
    servers = [
        await asyncio.start_server(partial(relay, target, port, delay), host, port)
        for host, target, port in routes
    ]
    await asyncio.gather(*(server.serve_forever() for server in servers))


def serve() -> None:
    """Run `hexhub serve` with its cluster connections moved to the far address."""
    from cluster.transport import handshake
    from hexhub import cli

    connect = handshake._connect

    def connect_through_proxy(found: Any) -> Any:
        return connect([(*each[:4], (FAR, each[4][1])) for each in found])

    with (
        patch("cluster.transport.handshake._connect", connect_through_proxy),
        patch("hexhub.node.app.bind_address", lambda config: (FAR, config.cluster_port)),
    ):
        cli.main()


if __name__ == "__main__":
    if sys.argv[1] == "proxy":
        asyncio.run(proxy(float(sys.argv[2]), *map(int, sys.argv[3:])))
    else:
        serve()
