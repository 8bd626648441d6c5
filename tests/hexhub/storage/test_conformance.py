"""The conformance suite for every storage backend."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from hexhub.errors import NotFound
from hexhub.storage import Spooled, Storage
from hexhub.storage.caches.hybrid import HybridStorage
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.probe import probe
from hexhub.storage.s3.storage import S3Storage
from hexhub.storage.s3.uploads import PART
from hexhub.storage.spool import Spool
from tests.hexhub.storage import buckets
from tests.hexhub.storage.object_io import pieces, put, read
from tests.hexhub.storage.peer_nodes import storage_nodes

KINDS = ("local", "peers", *(pytest.param(k, marks=pytest.mark.release) for k in ("s3", "hybrid")))


@pytest.fixture(params=KINDS)
async def storage(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Storage]:
    local = LocalStorage(tmp_path / "storage", journals=tmp_path / "arriving")
    if request.param == "local":
        yield local
        await local.close()
    elif request.param == "peers":
        await local.close()
        async with storage_nodes(tmp_path, 3) as nodes:
            yield nodes[0].storage
    else:
        server = request.getfixturevalue("s3_server")
        bucket = await S3Storage.connect(await buckets.make_bucket(server, prefix="a/b/"))
        await bucket.check()
        if request.param == "s3":
            await local.close()
            yield bucket
            await bucket.close()
        else:
            hybrid = HybridStorage(bucket, local, Spool(tmp_path / "spool-cache"), 1 << 20)
            await hybrid.load_cache()
            yield hybrid
            await hybrid.close()


@pytest.fixture
def spool(tmp_path: Path) -> Spool:
    return Spool(tmp_path / "spool")


BODIES = [b"", b"x", b"a package" * 1000, bytes(range(256)) * 9000]


@pytest.mark.extended
@pytest.mark.parametrize("body", BODIES, ids=len)
async def test_a_stored_object_is_read_back_whole_and_by_range(
    storage: Storage, spool: Spool, body: bytes
) -> None:
    checksum = await put(storage, spool, body)
    blob = await storage.open(checksum)
    assert blob.size == len(body)
    assert await blob.read() == body
    assert await read(storage, checksum) == body
    half = len(body) // 2
    assert await read(storage, checksum, half, len(body)) == body[half:]
    assert await read(storage, checksum, 0, half) == body[:half]
    assert storage.damaged == 0


@pytest.mark.extended
async def test_a_multipart_object_round_trips(storage: Storage, spool: Spool) -> None:
    body = hashlib.sha256(b"seed").digest() * (PART // 32 * 2 + 1000)
    checksum = await put(storage, spool, body)
    assert (await storage.open(checksum)).size == len(body)
    assert await read(storage, checksum) == body


async def test_the_storage_probe_succeeds_and_leaves_no_object(
    storage: Storage, spool: Spool
) -> None:
    steps = await probe(storage, spool)
    assert [(step.name, step.error) for step in steps] == [
        ("written", None),
        ("read back", None),
        ("deleted", None),
    ]
    assert [name async for name in storage.names()] == []


async def test_read_chunks_are_at_most_one_mib(storage: Storage, spool: Spool) -> None:
    body = bytes(3 << 20)
    blob = await storage.open(await put(storage, spool, body))
    sizes = [len(chunk) async for chunk in blob.chunks(0, blob.size)]
    assert max(sizes) <= 1 << 20
    assert sum(sizes) == len(body)


async def test_a_missing_object_raises_not_found(storage: Storage) -> None:
    with pytest.raises(NotFound):
        await storage.open(hashlib.sha256(b"nothing").digest())


async def test_put_is_idempotent_and_leaves_no_spool_file(
    storage: Storage, spool: Spool, tmp_path: Path
) -> None:
    first = await put(storage, spool, b"twice")
    assert await put(storage, spool, b"twice") == first
    assert await read(storage, first) == b"twice"
    assert list((tmp_path / "spool").iterdir()) == []


async def test_concurrent_puts_of_one_object_succeed(storage: Storage, spool: Spool) -> None:
    body = b"same" * 5000
    found = await asyncio.gather(*(put(storage, spool, body) for _ in range(8)))
    assert await read(storage, found[0]) == body


async def test_a_sweep_deletes_only_old_unreferenced_objects(
    storage: Storage, spool: Spool
) -> None:
    retained = await put(storage, spool, b"kept")
    left = await put(storage, spool, b"left")
    assert await storage.sweep([retained], older_than_s=3600) == 0
    assert await read(storage, left) == b"left"
    assert await storage.sweep([retained], older_than_s=-5) == 1
    assert await read(storage, retained) == b"kept"


async def test_an_object_stored_with_keep_is_readable(
    storage: Storage, spool: Spool, tmp_path: Path
) -> None:
    async with spool.take(pieces(b"kept copy"), 100) as spooled:
        assert isinstance(spooled, Spooled)
        await storage.keep(spooled)
    assert await read(storage, hashlib.sha256(b"kept copy").digest()) == b"kept copy"
