"""Buffers an upstream response until it is verified."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass

from aiohttp import ClientError, ClientResponse

from hexhub.errors import TooLarge
from hexhub.formats.crypto.checksum import sha256
from hexhub.formats.repository.key_chain import VerifiedFile
from hexhub.mirror.client.response_info import ResponseInfo
from hexhub.mirror.client.retries import Retryable
from hexhub.storage import Spooled
from hexhub.storage.spool import Spool, is_small

PIECE = 256 * 1024
SMALL = 256 * 1024
"""The size up to which a file is quick to download and to verify."""
NO_INFO = ResponseInfo()


@dataclass(frozen=True, slots=True)
class Fetched:
    """An unverified response body: in memory when it is small, else in a private file."""

    held: bytes | Spooled
    size: int
    checksum: bytes
    etag: str | None
    content_type: str | None = None
    info: ResponseInfo = NO_INFO
    verified: VerifiedFile | None = None
    """Set for a registry file, once `Trust` has admitted it."""

    @property
    def signed(self) -> VerifiedFile:
        """The result of that admission, which precedes every other check of a registry file."""
        assert self.verified is not None
        return self.verified

    @classmethod
    def small(
        cls,
        body: bytes,
        etag: str | None,
        content_type: str | None = None,
        info: ResponseInfo = NO_INFO,
    ) -> Fetched:
        """Wrap an in-memory response body, computing its size and SHA-256."""
        return cls(body, len(body), sha256(body), etag, content_type, info)

    @classmethod
    def large(
        cls,
        spooled: Spooled,
        etag: str | None,
        content_type: str | None = None,
        info: ResponseInfo = NO_INFO,
    ) -> Fetched:
        """Wrap a spooled response body."""
        return cls(spooled, spooled.size, spooled.checksum, etag, content_type, info)

    def read(self) -> bytes:
        """Return the whole body. Blocks on disk IO if the body is spooled."""
        return self.held if isinstance(self.held, bytes) else self.held.read()


async def receive(
    response: ClientResponse,
    info: ResponseInfo,
    spool: Spool,
    stack: AsyncExitStack,
    size_max: int,
    count: Callable[[int], None] | None,
) -> Fetched:
    """Read a body, which is valid until the stack closes. Raises TooLarge and network errors."""
    count = count or (lambda size: None)
    etag, first = response.headers.get("ETag"), bytearray()
    while not response.content.at_eof() and is_small(len(first)):
        first += (piece := await response.content.readany())
        count(len(piece))
        if len(first) > size_max:
            raise TooLarge
    if is_small(len(first)):
        return Fetched.small(bytes(first), etag, response.content_type, info)
    body = spool.take(_pieces(response, bytes(first), count), size_max)
    return Fetched.large(await stack.enter_async_context(body), etag, response.content_type, info)


async def _pieces(
    response: ClientResponse, first: bytes, count: Callable[[int], None]
) -> AsyncIterator[bytes]:
    yield first
    try:
        async for piece in response.content.iter_chunked(PIECE):
            count(len(piece))
            yield piece
    except (ClientError, TimeoutError) as error:  # the spool would blame an OSError on the disk
        raise Retryable.from_error(error) from None
