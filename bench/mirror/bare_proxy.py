"""The least that a verifying mirror in Python does: one check and an unsynced write per file."""

from __future__ import annotations

import hashlib
import multiprocessing
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import uvloop
from aiohttp import ClientSession, TCPConnector, web
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from hexhub.formats.repository import registry as wire


@dataclass(frozen=True)
class BareProxy:
    """A running proxy. It fetches every file again."""

    url: str
    pid: int


@contextmanager
def serving(
    upstream: str, key: RSAPublicKey, folder: Path, connections: int = 0
) -> Iterator[BareProxy]:
    """Run the proxy in a process of its own, with this many upstream connections; 0 is unlimited."""
    folder.mkdir()
    listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
    process = multiprocessing.get_context("fork").Process(
        target=_serve, args=(listener, upstream, key, folder, connections), daemon=True
    )
    process.start()
    try:
        yield BareProxy(f"http://127.0.0.1:{listener.getsockname()[1]}", process.pid or 0)
    finally:
        process.kill()
        process.join()
        listener.close()


def _serve(
    listener: socket.socket, upstream: str, key: RSAPublicKey, folder: Path, connections: int
) -> None:
    payloads: dict[str, bytes] = {}

    async def start() -> web.Application:
        session = ClientSession(connector=TCPConnector(limit=connections), auto_decompress=False)

        async def respond(request: web.Request) -> web.Response:
            async with session.get(upstream + request.path) as response:
                body = await response.read()
            checksum, name = hashlib.sha256(body), request.match_info["file"].partition("-")[0]
            if request.path.startswith("/packages/"):
                payloads[name] = wire.unseal(body, key, size_max=1 << 20)
            elif checksum.digest() not in payloads[name]:
                raise web.HTTPBadGateway
            (folder / checksum.hexdigest()).write_bytes(body)
            return web.Response(body=body)

        application = web.Application()
        application.router.add_get("/{kind}/{file}", respond)
        return application

    loop = uvloop.new_event_loop()
    web.run_app(start(), sock=listener, print=None, backlog=1024, access_log=None, loop=loop)
