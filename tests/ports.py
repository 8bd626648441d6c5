"""Ports for the processes that tests start: none is handed out twice, nor taken by a connection."""

from __future__ import annotations

import itertools
import os
import socket

# Below the range from which systems take the near end of a connection (32768 and up on Linux), so
# that nothing slips in between asking and listening. Test processes that run side by side start
# far from one another.
_LOWEST, _HIGHEST = 10_000, 32_000
# Each pytest worker has its own part, so that it cannot take the port of another's stopped node.
_WORKERS = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
_SPAN = (_HIGHEST - _LOWEST) // _WORKERS
_FIRST = _LOWEST + int(os.environ.get("PYTEST_XDIST_WORKER", "gw0")[2:]) % _WORKERS * _SPAN
_next = itertools.count(os.getpid() * 211)


def free_ports(count: int) -> list[int]:
    """Ports of the loopback that nobody listens on, all different."""
    found: list[int] = []
    while len(found) < count:
        port = _FIRST + next(_next) % _SPAN
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        found.append(port)
    return found


def free_port() -> int:
    """One of them."""
    return free_ports(1)[0]
