"""Resolves members' host names, so that a slow name delays no other.

The name of a stopped container or machine can take a resolver's full timeouts, and a lookup cannot be
canceled. In the event loop's pool, of which uvloop uses two threads for names, the repeated lookups
of one dead member would make every other member unreachable.
"""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import threading
import time
from collections.abc import Sequence
from concurrent.futures import Future
from typing import Final, TypeAlias

Addresses: TypeAlias = Sequence[tuple[int, int, int, str, tuple[object, ...]]]

SHARE_SECONDS: Final = 1.0
"""A newer lookup is shared, which limits the threads. An older one may predate the name's return."""

_latest: dict[tuple[str, int], tuple[float, Future[Addresses]]] = {}


async def resolve(host: str, port: int) -> Addresses:
    """Return the result of `getaddrinfo` for a stream socket. Raises OSError."""
    if _is_ip_address(host):
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
    now = time.monotonic()
    began, lookup = _latest.get((host, port), (now, None))
    if lookup is None or lookup.done() or now - began > SHARE_SECONDS:
        lookup = Future()
        lookup.set_running_or_notify_cancel()  # one caller's timeout must not cancel it for others
        _latest[host, port] = now, lookup
        # A daemon thread does not delay the exit.
        threading.Thread(target=_look_up, args=(host, port, lookup), daemon=True).start()
    return await asyncio.wrap_future(lookup)


def _look_up(host: str, port: int, lookup: Future[Addresses]) -> None:
    try:
        lookup.set_result(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM))
    except OSError as error:
        lookup.set_exception(error)
    except ValueError:  # such as an empty label
        lookup.set_exception(OSError(f"{host!r} is not a valid host name"))


def _is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
