"""The least that a verifying mirror in Python does: the checks of a file, and an unsynced write."""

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

from hexhub.clock import SYSTEM_CLOCK
from hexhub.formats.crypto import chain_keys
from hexhub.formats.repository import key_chain
from scripts.signing_chain import ROOT_THRESHOLD, ROOTS, SigningChain


@dataclass(frozen=True)
class BareProxy:
    """A running proxy. It fetches every file again."""

    url: str
    pid: int


@contextmanager
def serving(upstream: str, folder: Path, connections: int = 0) -> Iterator[BareProxy]:
    """Run the proxy in a process of its own, with this many upstream connections; 0 is unlimited."""
    folder.mkdir()
    listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
    process = multiprocessing.get_context("fork").Process(
        target=_serve, args=(listener, upstream, folder, connections), daemon=True
    )
    process.start()
    try:
        yield BareProxy(f"http://127.0.0.1:{listener.getsockname()[1]}", process.pid or 0)
    finally:
        process.kill()
        process.join()
        listener.close()


def _serve(listener: socket.socket, upstream: str, folder: Path, connections: int) -> None:
    payloads: dict[str, bytes] = {}
    keys = filter(None, (chain_keys.load(each.der) for each in ROOTS))
    bodies = (
        SigningChain().key_list(f"keys/{name}") or b"" for name in ("intermediate", "signing")
    )
    roots = key_chain.Roots({each.id: each for each in keys}, ROOT_THRESHOLD)
    lists = key_chain.verify_lists(roots, *bodies, now=None)

    async def start() -> web.Application:
        session = ClientSession(connector=TCPConnector(limit=connections), auto_decompress=False)

        async def respond(request: web.Request) -> web.Response:
            async with session.get(upstream + request.path) as response:
                body = await response.read()
            checksum, name = hashlib.sha256(body), request.match_info["file"].partition("-")[0]
            if request.path.startswith("/packages/"):
                payloads[name], _ = key_chain.verify_file(lists, "packages", body, size_max=1 << 20)
                header, digest = response.headers[key_chain.HEADER], hashlib.sha256(payloads[name])
                key_chain.verify_header(lists, header, digest.digest(), SYSTEM_CLOCK.timestamp())
            elif checksum.digest() not in payloads[name]:
                raise web.HTTPBadGateway
            (folder / checksum.hexdigest()).write_bytes(body)
            return web.Response(body=body)

        application = web.Application()
        application.router.add_get("/{kind}/{file}", respond)
        return application

    loop = uvloop.new_event_loop()
    web.run_app(start(), sock=listener, print=None, backlog=1024, access_log=None, loop=loop)
