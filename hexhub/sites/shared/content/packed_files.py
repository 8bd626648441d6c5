"""Sends a file of an unpacked archive, without holding a large one in memory for a slow client."""

from __future__ import annotations

from collections.abc import AsyncIterator
from functools import partial

from aiohttp.web import Response, StreamResponse

from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.sites.shared.urls.package_links import offload
from hexhub.storage.unpacked import Pack, PackedFile

IN_MEMORY_MAX = 512 * 1024
"""Only such a response can enter the response cache."""
CHUNK_SIZE = 128 * 1024


async def respond(
    call: Call, pack: Pack, entry: PackedFile, headers: dict[str, str], *, takes_gzip: bool = False
) -> StreamResponse:
    """With `takes_gzip`, a compressed file is sent as it is stored."""
    if as_stored := entry.gzipped and takes_gzip:
        headers = headers | {"Content-Encoding": "gzip"}
    size = entry.stored if as_stored else entry.size
    if size <= IN_MEMORY_MAX:
        read = partial(pack.read_raw if as_stored else pack.read, entry)
        return Response(body=await offload(call, entry.size, read), headers=headers)

    async def stream() -> AsyncIterator[bytes]:
        chunks = (pack.raw_chunks if as_stored else pack.chunks)(entry, CHUNK_SIZE)
        while chunk := await offload(call, size, partial(next, chunks, b"")):
            yield chunk

    return Streamed(200, headers | {"Content-Length": str(size)}, stream())
