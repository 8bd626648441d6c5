"""The listening socket of a member, and named streams of frames between members.

Streams run on the event loop and on their own connections, so that they never delay the Raft log. A
connection that requests the `raft` service is handed over to the tick thread.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from msgspec.structs import replace

from cluster.errors import LinkRefused
from cluster.transport import handshake
from cluster.transport.handshake import Address, DuplicateRefused, Hello, Link, format_address

log = logging.getLogger("cluster.streams")

FRAME_BYTES_MAX: Final = 1 << 20
HANDSHAKES_MAX: Final = 64
"""Connections whose handshake is not complete; more wait in the kernel."""
BACKLOG: Final = 128
REFUSALS_BEFORE_WARNING: Final = 3
REFUSED_SECONDS: Final = 60.0
"""How long a rejection is reported after the last attempt."""
RAFT: Final = "raft"
DUPLICATE: Final = "another process is running as the same member"

StreamPeer = Hello


class FrameReader:
    """The frames that arrive from the other end."""

    def __init__(self, link: Link) -> None:
        self._link = link

    async def read(self) -> bytes | None:
        """The next frame; None at the end. Raises ConnectionError or LinkRefused."""
        return await self._link.read(FRAME_BYTES_MAX)


class FrameWriter:
    """Sends frames to the other end."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._lock = asyncio.Lock()

    async def write(self, content: bytes) -> None:
        """Send a frame of at most 1 MiB; waits while the other end is behind."""
        if len(content) > FRAME_BYTES_MAX:
            raise ValueError(f"a frame of {len(content)} bytes, more than {FRAME_BYTES_MAX}")
        async with self._lock:
            await self._link.write(content)


Handler = Callable[[StreamPeer, FrameReader, FrameWriter], Awaitable[None]]


@dataclass(frozen=True, slots=True)
class Service:
    """The handler of a stream; `open` when the peer need not be a member."""

    handler: Handler
    open: bool


@dataclass(frozen=True, slots=True)
class _Refusal:
    """The reason, consecutive count and last time of a rejected connection."""

    why: str
    times: int
    at: float
    service: str


class Streams:
    """Accepts and opens authenticated connections on the cluster port."""

    def __init__(
        self,
        secret: bytes,
        *,
        hello: Callable[[], Hello],
        refuses: Callable[[Hello], tuple[str, bool]],
        resolve: Callable[[str], Address | None],
        on_raft: Callable[[Link], None],
    ) -> None:
        """`hello` describes this node.

        `refuses` returns the reason to reject a peer ("" to accept), and whether it was removed.
        `resolve` finds the address of a member by name or id. `on_raft` receives connections for
        the Raft log.
        """
        self._key = handshake.derive_key(secret)
        self._hello = hello
        self._refuses = refuses
        self._resolve = resolve
        self._on_raft = on_raft
        self._served: dict[str, Service] = {}
        self._listener: socket.socket | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._greeting = asyncio.Semaphore(HANDSHAKES_MAX)
        self._refusals: dict[Address, _Refusal] = {}
        self.is_duplicate: Callable[[Hello], Awaitable[bool]] | None = None
        """Checks whether a peer is a second process of a member. Open services do not use it."""
        self.unsupported_reason: Callable[[Hello], str] = lambda peer: ""
        """Why this node opens no stream to a peer, which would accept it. Open services are exempt."""
        self.on_duplicate: Callable[[], None] = lambda: None
        """Called when a peer rejects this node as such a process."""
        self.suspended = ""
        """While set, every connection is refused with this reason."""

    def serve(self, name: str, handler: Handler, *, open: bool = False) -> None:
        """Register the handler of a stream. `open` also admits non-members that have the secret.

        The stream ends when the handler returns; its exceptions are logged.
        """
        self._served[name] = Service(handler, open)

    @asynccontextmanager
    async def open(
        self, target: str | Address, name: str
    ) -> AsyncIterator[tuple[FrameReader, FrameWriter]]:
        """Open a stream to a member (by name or id) or an address, for a block.

        Raises OSError or TimeoutError when it cannot be reached, LinkRefused when it refuses.
        """
        async with self.meet(target, name) as (_, reader, writer):
            yield reader, writer

    @asynccontextmanager
    async def meet(
        self, target: str | Address, name: str
    ) -> AsyncIterator[tuple[Hello, FrameReader, FrameWriter]]:
        """Like `open`, but also yield the peer's Hello."""
        link = await self.dial(target, name)
        try:
            yield link.peer, FrameReader(link), FrameWriter(link)
        finally:
            link.close()

    async def dial(self, target: str | Address, service: str, *, may_suspend: bool = True) -> Link:
        """Open an authenticated connection to a service. The caller closes it.

        Without `may_suspend`, the peer's claim that this node is a duplicate has no effect.
        """
        address = self._resolve(target) if isinstance(target, str) else target
        if address is None:
            raise LinkRefused(f"no member is called {target}")
        if self.suspended:
            raise LinkRefused(self.suspended)
        try:
            link = await self._dial(address, service)
        except LinkRefused as error:
            self._note_refusal(address, str(error), service)
            if may_suspend and isinstance(error, DuplicateRefused):
                self.on_duplicate()
            raise
        except (OSError, TimeoutError):
            self._refusals.pop(address, None)
            raise
        before, served = self._refusals.get(address), self._served.get(service)
        # An open service also accepts a node that the log rejects.
        if not (before and before.service == RAFT and served and served.open):
            self._refusals.pop(address, None)
        return link

    async def greet(self, address: Address, service: str) -> Hello:
        """Only exchange Hellos, even while suspended. Raises OSError, TimeoutError, LinkRefused."""
        link = await handshake.dial(address, self._key, replace(self._hello(), service=service))
        link.close()
        return link.peer

    async def _dial(self, address: Address, service: str) -> Link:
        link = await handshake.dial(address, self._key, replace(self._hello(), service=service))
        served = self._served.get(service)
        try:
            if not (served and served.open) and (reason := self.unsupported_reason(link.peer)):
                raise LinkRefused(reason)
            if await self._rejects_as_duplicate(link.peer, served):
                raise LinkRefused(DUPLICATE)
        except BaseException:
            link.close()
            raise
        return link

    async def _rejects_as_duplicate(self, peer: Hello, served: Service | None) -> bool:
        if self.is_duplicate is None or (served is not None and served.open):
            return False
        return await self.is_duplicate(peer)

    @property
    def refused(self) -> dict[str, str]:
        """The addresses whose connections are repeatedly rejected, with the reason."""
        since = time.monotonic() - REFUSED_SECONDS
        return {
            format_address(address): one.why
            for address, one in self._refusals.items()
            if one.times >= REFUSALS_BEFORE_WARNING and one.at > since
        }

    def _note_refusal(self, address: Address, why: str, service: str) -> None:
        """Count a rejection, and log once if it persists. A single one may be a restarting node."""
        before = self._refusals.get(address)
        times = before.times + 1 if before is not None and before.why == why else 1
        self._refusals[address] = _Refusal(why, times, time.monotonic(), service)
        if times == REFUSALS_BEFORE_WARNING:
            log.warning("no link with the node at %s: %s", format_address(address), why)

    async def listen(self, bind: Address) -> Address:
        """Accept connections from now on. Returns the address, since port 0 means any.

        Raises OSError.
        """
        loop = asyncio.get_running_loop()
        family, kind, proto, _, where = (
            await loop.getaddrinfo(*bind, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
        )[0]
        listener = socket.socket(family, kind, proto)
        try:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            listener.setblocking(False)
            listener.bind(where)
            listener.listen(BACKLOG)
        except BaseException:
            listener.close()
            raise
        self._listener = listener
        self._spawn(self._accept(listener))
        host, port = listener.getsockname()[:2]
        return str(host), int(port)

    async def close(self) -> None:
        """Stop accepting connections and end all streams."""
        for task in list(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        if self._listener is not None:
            self._listener.close()

    def _spawn(self, work: Awaitable[None]) -> asyncio.Future[None]:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _accept(self, listener: socket.socket) -> None:
        while True:
            await self._greeting.acquire()
            try:
                await _readable(listener)
                connection, _ = listener.accept()
            except BlockingIOError:
                self._greeting.release()
                continue
            except OSError as error:  # most likely no file descriptors are left
                self._greeting.release()
                log.warning("failed to accept a connection: %s", error)
                await asyncio.sleep(0.1)
                continue
            except BaseException:
                self._greeting.release()
                raise
            connection.setblocking(False)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            answering = self._spawn(self._handle_connection(connection))
            answering.add_done_callback(partial(_close_if_cancelled, connection))

    async def _handle_connection(self, connection: socket.socket) -> None:
        try:
            link = await handshake.accept_link(connection, self._key)
            refused, removed, served = self._authorize(link.peer)
            duplicate = not refused and await self._rejects_as_duplicate(link.peer, served)
            refused = DUPLICATE if duplicate else refused
            own = replace(self._hello(), refused=refused, removed=removed, duplicate=duplicate)
            await handshake.send_hello(link, own)
        except (LinkRefused, OSError, TimeoutError) as error:
            log.info("a connection was refused: %s", error)
            connection.close()
            return
        except BaseException:
            connection.close()
            raise
        finally:
            self._greeting.release()
        if refused:
            log.info("%s was refused: %s", link.peer.name, refused)
            link.close()
        elif served is None:
            self._on_raft(link)
        else:
            await self._run(served.handler, link)

    def _authorize(self, peer: Hello) -> tuple[str, bool, Service | None]:
        if self.suspended:
            return self.suspended, False, None
        served = self._served.get(peer.service)
        if served is None and peer.service != RAFT:
            return f"this node has no service {peer.service}", False, None
        refused, removed = ("", False) if served and served.open else self._refuses(peer)
        return refused, removed, served

    async def _run(self, handler: Handler, link: Link) -> None:
        try:
            await handler(link.peer, FrameReader(link), FrameWriter(link))
        except (LinkRefused, OSError, TimeoutError) as error:
            log.info("the stream %s to %s ended: %s", link.peer.service, link.peer.name, error)
        except Exception:
            log.exception("the stream %s to %s failed", link.peer.service, link.peer.name)
        finally:
            with suppress(OSError):
                link.socket.shutdown(socket.SHUT_WR)
            link.close()


async def _readable(listener: socket.socket) -> None:
    """Wait for a connection without taking it: `sock_accept` loses one when it is cancelled."""
    loop = asyncio.get_running_loop()
    ready = loop.create_future()

    def wake() -> None:
        if not ready.done():
            ready.set_result(None)

    loop.add_reader(listener, wake)
    try:
        await ready
    finally:
        loop.remove_reader(listener)


def _close_if_cancelled(connection: socket.socket, answering: asyncio.Future[None]) -> None:
    """Close the socket of a handler task that may have been canceled before it started."""
    if answering.cancelled():
        connection.close()
