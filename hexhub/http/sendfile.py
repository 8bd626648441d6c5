"""Zero-copy file transfer over unencrypted connections."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

from aiohttp.web import BaseRequest, StreamResponse

from hexhub.http.response_cache.socket_io import STALL_S as STALL_S

FIRST = 16 * 1024
"""Sent together with the head, through the event loop."""
TURN = 1 << 20
"""Bytes sent before yielding to the event loop."""


def is_supported(request: BaseRequest) -> bool:
    """Whether sendfile can write to this connection. It cannot with TLS."""
    transport = request.transport
    return (
        hasattr(os, "sendfile")
        and transport is not None
        and transport.get_extra_info("sslcontext") is None
        and transport.get_extra_info("socket") is not None
    )


async def send(
    request: BaseRequest, response: StreamResponse, path: Path, start: int, end: int
) -> int:
    """Send bytes `start` to `end` of a file after the headers, and return the offset reached.

    Stops early if the first write is buffered; the caller then streams the rest. Raises
    ConnectionError if the client disconnects, and TimeoutError if it stalls.
    """
    file, first = await asyncio.to_thread(_open, path, start, min(end, start + FIRST))
    try:
        await response.write(first)
        start += len(first)
        transport = request.transport
        if transport is None:
            raise ConnectionResetError("the client disconnected")
        if start == end or transport.get_write_buffer_size():
            return start
        # The event loop allows no writer callback on a transport's own descriptor.
        sock = os.dup(transport.get_extra_info("socket").fileno())
        try:
            return await _send(sock, file, start, end)
        finally:
            os.close(sock)
    finally:
        os.close(file)


def _open(path: Path, start: int, end: int) -> tuple[int, bytes]:
    file = os.open(path, os.O_RDONLY)
    try:
        return file, os.pread(file, end - start, start)
    except BaseException:
        os.close(file)
        raise


async def _send(sock: int, file: int, start: int, end: int) -> int:
    while start < end:
        try:
            sent = os.sendfile(sock, file, start, min(TURN, end - start))
        except BlockingIOError:
            await wait_writable(sock)
            continue
        if sent == 0:
            return start
        start += sent
        await asyncio.sleep(0)
    return start


async def wait_writable(sock: int) -> None:
    """Wait until the socket accepts bytes again. Raises TimeoutError when it does not."""
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    loop.add_writer(sock, ready.set)
    try:
        async with asyncio.timeout(STALL_S):
            await ready.wait()
    finally:
        loop.remove_writer(sock)
