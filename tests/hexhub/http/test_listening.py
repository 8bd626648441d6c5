"""A node's listening socket: while the node is busy, and while it stops."""

import asyncio
import errno
import socket
import ssl
import struct
import sys
from contextlib import ExitStack

import pytest
import uvloop

from hexhub.http.listening import (
    ACCEPT_BATCH,
    BACKLOG,
    SO_ATTACH_FILTER,
    Listener,
    bind,
    stop_handshakes,
)
from tests.support.chained_upstream import create_tls_context


@pytest.mark.parametrize("has_tls", [False, True])
def test_a_backlog_is_accepted_in_a_few_iterations_of_the_event_loop(has_tls):
    class Greeter(asyncio.Protocol):
        def __init__(self):
            accepted.append(self)

        def connection_made(self, transport):
            transport.write(b"hello")
            transport.close()

    async def run(stack):
        address = (sock := bind("127.0.0.1", 0)).getsockname()
        listener = Listener(Greeter, sock, context if has_tls else None, ACCEPT_BATCH)
        await listener.start()
        for _ in range(100):
            stack.enter_context(socket.create_connection(address, timeout=30))
        for _ in range(5):
            await asyncio.sleep(0)
        assert len(accepted) == 100
        client = ssl.create_default_context(cadata=authority.decode()) if has_tls else None
        reader, writer = await asyncio.open_connection(*address, ssl=client)
        assert await reader.read() == b"hello"
        writer.close()
        await writer.wait_closed()
        await listener.stop()  # although the others have not begun their handshakes

    accepted, (authority, context) = [], create_tls_context()
    with ExitStack() as stack:
        uvloop.run(run(stack))


class WithoutFilter(socket.socket):
    """Behaves like a socket of a new kernel in a process without CAP_NET_ADMIN."""

    def setsockopt(self, *_):
        raise PermissionError(errno.EPERM, "Operation not permitted")


def may_attach_filter():
    """An empty program is invalid, but the kernel checks the permission first."""
    with socket.socket() as sock, pytest.raises(OSError, match="Errno") as refusal:
        sock.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 0, 0))
    return refusal.value.errno == errno.EINVAL


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has socket filters")
@pytest.mark.parametrize("kind", [socket.socket, WithoutFilter])
def test_a_stopping_socket_serves_its_queued_connections_and_admits_at_most_one_more(kind):
    with kind(fileno=bind("127.0.0.1", 0).detach()) as listener, ExitStack() as stack:
        listener.listen(BACKLOG)
        with socket.create_connection(listener.getsockname(), timeout=30) as queued:
            stop_handshakes(listener)
            if kind is socket.socket and not may_attach_filter():
                pytest.skip("this kernel requires CAP_NET_ADMIN for a socket filter")
            queued.sendall(b"request")
            with listener.accept()[0] as accepted:
                accepted.settimeout(30)
                assert accepted.recv(7) == b"request"
        if kind is WithoutFilter:  # the queue is empty now, so a backlog of 0 admits one
            stack.enter_context(socket.create_connection(listener.getsockname(), timeout=30))
        with pytest.raises(TimeoutError):
            socket.create_connection(listener.getsockname(), timeout=0.2).close()
