"""Allocates ports for test processes. None is reused, or taken by an outgoing connection."""

from __future__ import annotations

import itertools
import os
import socket

# This is below the ephemeral range (32768 and up on Linux), so no connection takes a port between
# its allocation and its use. Concurrent test processes start at distant ports.
_LOWEST, _HIGHEST = 10_000, 32_000
# A node without CLUSTER_PORT also listens on PORT + 1000, so every second thousand is left free.
_USABLE = [port for port in range(_LOWEST, _HIGHEST) if port // 1000 % 2 == 0]
_next = itertools.count(os.getpid() * 211)
_ports: list[int] = []


def use_part(number: int, count: int) -> None:
    """Limit this process to one of `count` disjoint ranges of ports."""
    span = len(_USABLE) // count
    first = number % count * span
    _ports[:] = _USABLE[first : first + span]


# Each pytest worker has its own part, so that it cannot take the port of another's stopped node.
use_part(
    int(os.environ.get("PYTEST_XDIST_WORKER", "gw0")[2:]),
    int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")),
)


def free_ports(count: int) -> list[int]:
    """Return distinct, free loopback ports."""
    found: list[int] = []
    while len(found) < count:
        port = _ports[next(_next) % len(_ports)]
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        found.append(port)
    return found


def free_port() -> int:
    """Return one free loopback port."""
    return free_ports(1)[0]
