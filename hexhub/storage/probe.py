"""Tests a storage: writes a small object, reads it back, deletes it, and reports each step."""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import AsyncIterator, Awaitable
from dataclasses import dataclass

from cluster import ClusterError
from hexhub.errors import HubError
from hexhub.formats.crypto.checksum import sha256
from hexhub.storage import Storage
from hexhub.storage.caches.hybrid import HybridStorage
from hexhub.storage.guard import scratch_object
from hexhub.storage.spool import Spool

STEP_S = 20.0
SIZE = 1024
MARK = b"HexHub storage test object. Safe to delete.\n"


@dataclass(frozen=True, slots=True)
class Step:
    """One step; `error` is the error, None when it succeeded."""

    name: str
    seconds: float
    error: str | None = None


async def probe(storage: Storage, spool: Spool) -> list[Step]:
    """Write, read and delete an object of a kilobyte; stops at the first step that fails.

    Behind a cache the bucket is tested. With several nodes a quorum stores the object, and the
    others delete their copies within a day or two.
    """
    real = storage.bucket if isinstance(storage, HybridStorage) else storage
    body = MARK + secrets.token_bytes(SIZE - len(MARK))
    with scratch_object(sha256(body)):
        return await _round_trip(real, spool, body)


async def _round_trip(real: Storage, spool: Spool, body: bytes) -> list[Step]:
    steps: list[Step] = []
    try:
        async with spool.take(_as_stream(body), SIZE) as spooled:
            checksum = spooled.checksum
            if not await _run_step(steps, "written", real.put(spooled)):
                return steps
    except (HubError, OSError) as error:
        return [Step("written", 0.0, _error_text(error))]
    await _run_step(steps, "read back", _read(real, checksum, body))
    await _run_step(steps, "deleted", real.erase(checksum))
    return steps


async def _read(storage: Storage, checksum: bytes, body: bytes) -> None:
    blob = await storage.open(checksum)
    if await blob.read() != body:
        raise HubError("the data read back differs from the data written")


async def _run_step(steps: list[Step], name: str, work: Awaitable[None]) -> bool:
    began = time.perf_counter()
    error_message = None
    try:
        async with asyncio.timeout(STEP_S):
            await work
    except TimeoutError:
        error_message = f"timed out after {STEP_S:.0f} seconds"
    except (HubError, ClusterError, OSError) as error:
        error_message = _error_text(error)
    steps.append(Step(name, time.perf_counter() - began, error_message))
    return error_message is None


def _error_text(error: BaseException) -> str:
    return str(error) or type(error).__name__


async def _as_stream(body: bytes) -> AsyncIterator[bytes]:
    yield body
