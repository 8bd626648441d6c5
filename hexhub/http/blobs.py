"""Serves stored objects in constant memory, with conditional and range requests."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncGenerator, AsyncIterator
from pathlib import Path

from aiohttp.web import BaseRequest, Response, StreamResponse

from hexhub.errors import Unavailable
from hexhub.http import conditional, sendfile
from hexhub.storage import Blob, Storage
from hexhub.storage.backends import backend_of
from hexhub.storage.caches.memory import SmallBlobs

SMALL = 256 * 1024
"""Objects up to this size are sent from memory."""

REDIRECT_CHECK_S = 3.0

ONE_RANGE = re.compile(r"bytes=(\d{0,18})-(\d{0,18})")


class Streamed(StreamResponse):
    """A response whose body is streamed in chunks."""

    def __init__(self, status: int, headers: dict[str, str], chunks: AsyncIterator[bytes]) -> None:
        super().__init__(status=status, headers=headers)
        self.chunks = chunks

    async def send(self, request: BaseRequest) -> None:
        """Send the body. Raises TimeoutError for a client that accepts nothing for a minute."""
        try:
            async for chunk in self.chunks:
                async with asyncio.timeout(sendfile.STALL_S):
                    await self.write(chunk)
        finally:
            # Until the garbage collector ran, it would hold its process, file or semaphore.
            if isinstance(self.chunks, AsyncGenerator):
                await self.chunks.aclose()


class StreamedPart(Streamed):
    """A byte range of a local file, sent with sendfile where possible."""

    def __init__(
        self, status: int, headers: dict[str, str], blob: Blob, path: Path, part: range
    ) -> None:
        super().__init__(status, headers, blob.chunks(part.start, part.stop))
        self._blob = blob
        self.path = path
        self.part = part

    async def send(self, request: BaseRequest) -> None:
        """Send the file's byte range with sendfile, falling back to streaming chunks."""
        if not sendfile.is_supported(request):
            await super().send(request)
            return
        start = await sendfile.send(request, self, self.path, self.part.start, self.part.stop)
        if start < self.part.stop:
            self.chunks = self._blob.chunks(start, self.part.stop)
            await super().send(request)


async def serve(
    request: BaseRequest,
    storage: Storage,
    small: SmallBlobs,
    checksum: bytes,
    headers: dict[str, str],
    *,
    elsewhere: bool = False,
    etag_suffix: str = "",
) -> StreamResponse:
    """Serve an object, a byte range or a 304. Raises Unavailable if it is damaged or missing.

    `elsewhere` allows a redirect to the bucket for a public object. Requests with credentials are
    never redirected, because the client would forward them. Nor is HEAD, for which a URL presigned
    for GET is invalid.
    """
    etag = f'"{checksum.hex()}{etag_suffix}"'
    headers = headers | {"ETag": etag, "Accept-Ranges": "bytes"}
    if conditional.is_fresh(request, etag):
        return Response(status=304, headers=headers)
    body = small.get(checksum)
    if body is not None:
        return _from_memory(request, body, etag, headers)
    if elsewhere and request.method == "GET" and "Authorization" not in request.headers:
        address = await storage.redirect(checksum)
        if address is not None and await _bucket_serves(storage, checksum):
            found = {"Location": address, "Cache-Control": "no-store"}
            return Response(status=302, headers=found)
    blob = await small.open(storage, checksum)
    if blob.size <= SMALL:
        body = await blob.read()
        small.put(checksum, body)
        return _from_memory(request, body, etag, headers)
    return _from_disk(request, blob, etag, headers)


async def _bucket_serves(storage: Storage, checksum: bytes) -> bool:
    """Whether a redirect would succeed. The bucket's 404 for a lost object must not reach a client,
    and during an outage the cache may still have the object.
    """
    try:
        async with asyncio.timeout(REDIRECT_CHECK_S):
            return await storage.writable() and not await backend_of(storage).missing([checksum])
    except (Unavailable, TimeoutError):
        return False


def _from_memory(
    request: BaseRequest, body: bytes, etag: str, headers: dict[str, str]
) -> StreamResponse:
    part = _byte_range(request, etag, len(body))
    if part is None:
        return Response(body=body, headers=headers)
    if not part:
        return _unsatisfiable(len(body), headers)
    headers["Content-Range"] = f"bytes {part.start}-{part.stop - 1}/{len(body)}"
    return Response(status=206, body=body[part.start : part.stop], headers=headers)


def _from_disk(
    request: BaseRequest, blob: Blob, etag: str, headers: dict[str, str]
) -> StreamResponse:
    part = _byte_range(request, etag, blob.size)
    if part is not None and not part:
        return _unsatisfiable(blob.size, headers)
    status = 200 if part is None else 206
    if part is not None:
        headers["Content-Range"] = f"bytes {part.start}-{part.stop - 1}/{blob.size}"
    part = part if part is not None else range(blob.size)
    headers["Content-Length"] = str(len(part))
    if blob.path is None:
        return Streamed(status, headers, blob.chunks(part.start, part.stop))
    return StreamedPart(status, headers, blob, blob.path, part)


def _unsatisfiable(size: int, headers: dict[str, str]) -> Response:
    return Response(status=416, headers=headers | {"Content-Range": f"bytes */{size}"})


def _byte_range(request: BaseRequest, etag: str, size: int) -> range | None:
    """The requested bytes; None for all, empty for a range outside of the object (RFC 9110 §14).

    More than one range, or one for another version (`If-Range`), gets everything.
    """
    match = ONE_RANGE.fullmatch(request.headers.get("Range", "").strip())
    if match is None or match[1] == match[2] == "":
        return None
    if request.headers.get("If-Range", etag) != etag:
        return None
    if match[1] == "":
        return range(max(0, size - int(match[2])), size) if int(match[2]) else range(0)
    start = int(match[1])
    if match[2] and int(match[2]) < start:
        return None
    return range(start, min(int(match[2]) + 1, size) if match[2] else size)
