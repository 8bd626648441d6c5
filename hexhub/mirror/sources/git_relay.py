"""Relays the git program's requests to an origin, so that the hub's outbound rules apply to them.

Git would follow any redirect, resolve host names itself and download without a size limit.
"""

from __future__ import annotations

import secrets
import socket
from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import aclosing, asynccontextmanager

from aiohttp import web

from hexhub.errors import BadUpstreamResponse, HubError
from hexhub.mirror.sources.git_program import PIECE, GitFailed
from hexhub.mirror.sources.origin import SIZE_MAX, Origins
from hexhub.storage.disk.disk_reserve import DiskReserve, Purpose

LIST_REFS = "/info/refs?service=git-upload-pack"
FETCH = "/git-upload-pack"
HEADERS = ("Accept", "Content-Encoding", "Content-Type", "Git-Protocol")
LISTING_MAX = 32 * 1024 * 1024
"""Git holds a ref list in memory, at about twice its size."""


class OverLimit(BadUpstreamResponse):
    """The origin sent more than the relay may receive."""


class _Relay:
    def __init__(self, origins: Origins, url: str, size_max: int, reserve: DiskReserve) -> None:
        self._reserve = reserve
        self._origins = origins
        self._url = url
        self._size_max = size_max
        self._size = 0
        self.prefix = f"/{secrets.token_hex(16)}"
        self.error: HubError | None = None

    async def handle(self, request: web.BaseRequest) -> web.StreamResponse:
        path = request.raw_path.removeprefix(self.prefix)
        if path == request.raw_path or path not in (LIST_REFS, FETCH):
            return web.Response(status=404)
        response = web.StreamResponse()
        try:
            await self._forward(request, path, response)
        except HubError as error:
            self.error = error
            if not response.prepared:
                return web.Response(status=502)
            if request.transport is not None:
                request.transport.abort()
        return response

    async def _forward(self, request: web.BaseRequest, path: str, to: web.StreamResponse) -> None:
        body = await request.content.read() if path == FETCH else None
        async with aclosing(self.send(request.headers, body)) as chunks:
            async for chunk in chunks:
                if body is not None and not is_listing(body):  # git writes the packfile to disk
                    await self._reserve.admit(len(chunk), Purpose.COPY)
                if not to.prepared:
                    kind = "advertisement" if body is None else "result"
                    to.content_type = f"application/x-git-upload-pack-{kind}"
                    await to.prepare(request)
                await to.write(chunk)

    async def send(
        self, sent: Mapping[str, str], body: bytes | None
    ) -> AsyncGenerator[bytes, None]:
        """Yield the origin's response to a fetch, or to the first request if there is no body."""
        headers = {name: sent[name] for name in HEADERS if name in sent}
        path, began_at = LIST_REFS if body is None else FETCH, self._size
        lists_refs = body is None or is_listing(body)
        async with self._origins.open(self._url + path, headers, body) as response:
            if not response.content_type.startswith("application/x-git-upload-pack-"):
                raise BadUpstreamResponse("it is not a Git repository with the smart HTTP protocol")
            if body is None:  # a renamed repository redirects only this request
                self._url = str(response.url).partition("?")[0].removesuffix("/info/refs")
            async for chunk in response.content.iter_chunked(PIECE):
                self._size += len(chunk)
                if lists_refs and self._size - began_at > LISTING_MAX:
                    raise BadUpstreamResponse(f"its ref list exceeds {LISTING_MAX >> 20} MiB")
                if self._size > self._size_max:
                    limit = f"{self._size_max >> 20} MiB"
                    raise OverLimit(f"it exceeds the size limit or free space of {limit}")
                yield chunk


def is_listing(body: bytes) -> bool:
    """Whether a request of protocol version 2 lists refs."""
    return body.startswith(b"command=ls-refs", 4)


async def forward(
    origins: Origins, url: str, headers: Mapping[str, str], body: bytes
) -> AsyncGenerator[bytes, None]:
    """Yield an origin's response to a client's fetch. Raises the errors of `Origins`."""
    origin = _Relay(origins, url, SIZE_MAX, DiskReserve())
    async for _ in origin.send({"Git-Protocol": "version=2"}, None):
        pass  # finds the current URL of a renamed repository
    async with aclosing(origin.send(headers, body)) as chunks:
        async for chunk in chunks:
            yield chunk


@asynccontextmanager
async def relay(
    origins: Origins, url: str, size_max: int, reserve: DiskReserve
) -> AsyncIterator[str]:
    """Yield a loopback URL for a repository. A failure of git is raised as the origin's error."""
    origins.require_online()
    handler = _Relay(origins, url, size_max, reserve)
    server = web.Server(handler.handle, handler_cancellation=True, auto_decompress=False)
    runner = web.ServerRunner(server, shutdown_timeout=0.1)
    await runner.setup()
    try:
        listener = socket.create_server(("127.0.0.1", 0))
        await web.SockSite(runner, listener).start()
        yield f"http://127.0.0.1:{listener.getsockname()[1]}{handler.prefix}"
    except GitFailed as error:
        raise handler.error or error from None
    finally:
        await runner.cleanup()
