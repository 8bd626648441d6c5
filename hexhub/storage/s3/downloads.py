"""Streams an object from a bucket. The last chunk is withheld until its checksum is verified."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

from hexhub.errors import NotFound
from hexhub.storage.damage import Damage, Damaged
from hexhub.storage.s3.client import MISSING, error_code
from hexhub.storage.s3.connection import Connection
from hexhub.storage.s3.retries import PERMANENT_ERRORS, PROGRESS_MIN, READ_TRIES
from hexhub.timings import Timings

CHUNK = 1 << 20


@dataclass(eq=False)
class S3Blob:
    """An S3 object that existed when it was opened."""

    _connection: Connection
    _key: str
    _checksum: bytes
    size: int
    _damage: Damage
    _timings: Timings
    path: Path | None = None

    async def read(self) -> bytes:
        """Read the whole object into memory. Use only for small objects."""
        return b"".join([chunk async for chunk in self.chunks(0, self.size)])

    async def chunks(self, start: int, end: int) -> AsyncIterator[bytes]:
        """Stream [start, end). A corrupt full read raises Damaged before the last chunk."""
        whole = (start, end) == (0, self.size)
        if not whole and self._damage.is_corrupt(self._checksum):
            raise Damaged(f"{self._checksum.hex()} does not match its checksum")
        digest, held = hashlib.sha256(), b""
        async for chunk in self._stream_range(start, end):
            if whole:
                digest.update(chunk)
                if held:
                    yield held
                held = chunk
            else:
                yield chunk
        if not whole:
            return
        if digest.digest() != self._checksum:
            self._damage.record(self._checksum, "corrupt")
            raise Damaged(f"{self._checksum.hex()} does not match its checksum")
        self._damage.mark_intact(self._checksum)
        if held:
            yield held

    async def _stream_range(self, start: int, end: int) -> AsyncIterator[bytes]:
        """Stream a byte range, resuming after connection failures. Raises Unavailable."""
        connection, checksum, failed = self._connection, self._checksum, 0
        while start < end:
            resumed_at = start
            try:
                found = await connection.client.get_object(
                    **connection.locate(self._key), Range=f"bytes={start}-{end - 1}"
                )
                async with found["Body"] as body:
                    async for chunk in body.iter_chunks(CHUNK):
                        if len(chunk) > end - start:
                            raise Damaged(f"{checksum.hex()} is longer than its reported size")
                        start += len(chunk)
                        yield chunk
                if start < end:
                    raise ConnectionError("the response was truncated")
            except (NotFound, Damaged, GeneratorExit, asyncio.CancelledError):
                raise
            except Exception as error:
                if error_code(error) in MISSING:
                    self._damage.record(checksum, "missing")
                    raise Damaged(f"{checksum.hex()} is missing from the bucket") from None
                connection.raise_if_archived(error, self._key)
                failed = 1 if start - resumed_at >= PROGRESS_MIN else failed + 1
                if failed >= READ_TRIES or error_code(error) in PERMANENT_ERRORS:
                    raise connection.record_error(error) from error
                await asyncio.sleep(self._timings.s3_retry_s * 2**failed)
        connection.last_error = None
