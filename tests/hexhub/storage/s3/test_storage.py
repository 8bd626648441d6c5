"""S3 and hybrid storage with a slow, faulty or unavailable server."""

from __future__ import annotations

import asyncio
import errno
import hashlib
import os
from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from unittest.mock import Mock
from urllib.parse import parse_qs, urlsplit

import pytest
from aiohttp import ClientSession

from hexhub.errors import CannotStart, Unavailable
from hexhub.storage.backends import backend_of
from hexhub.storage.caches.hybrid import HybridStorage
from hexhub.storage.disk.local import Damaged, LocalStorage
from hexhub.storage.s3 import retries, storage as s3
from hexhub.storage.s3.storage import S3Storage
from hexhub.storage.s3.uploads import PART
from hexhub.storage.spool import Spool
from tests.hexhub import hubs
from tests.hexhub.packages import docs, package
from tests.hexhub.storage import buckets
from tests.hexhub.storage.buckets import Faults
from tests.hexhub.storage.object_io import put, read
from tests.hexhub.storage.s3_settings import settings
from tests.support.clock import ManualClock


@pytest.fixture(autouse=True)
def two_attempts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(retries, "TRIES", 2)


@pytest.fixture
async def storage_and_faults(s3_server: str) -> AsyncIterator[tuple[S3Storage, Faults]]:
    bucket = await buckets.make_bucket(s3_server)
    async with buckets.faulty(s3_server) as (address, faults):
        storage = await S3Storage.connect(replace(bucket, endpoint=address), ManualClock())
        yield storage, faults
        await storage.close()


@pytest.fixture
def spool(tmp_path: Path) -> Spool:
    return Spool(tmp_path / "spool")


BODY = os.urandom(300_000)
LARGE = os.urandom(PART + 1000)


@pytest.mark.parametrize("status", [500, 503, 429, 0])
async def test_a_transient_s3_error_is_retried(
    storage_and_faults: tuple[S3Storage, Faults], spool: Spool, status: int
) -> None:
    storage, faults = storage_and_faults
    faults.statuses = [status]
    checksum = await put(storage, spool, BODY)
    faults.statuses = [status]
    assert await read(storage, checksum) == BODY


async def test_a_truncated_download_resumes_at_its_offset(
    storage_and_faults: tuple[S3Storage, Faults], spool: Spool
) -> None:
    storage, faults = storage_and_faults
    checksum = await put(storage, spool, BODY)
    faults.cut_after = [100_000, 0, 50_000, 30_000, 30_000, 30_000]
    assert await read(storage, checksum) == BODY
    assert faults.cut_after == []
    faults.cut_after = [10] * 50
    with pytest.raises(Unavailable):
        await read(storage, checksum)


async def test_a_corrupt_download_fails_before_its_last_byte(
    storage_and_faults: tuple[S3Storage, Faults], spool: Spool
) -> None:
    storage, faults = storage_and_faults
    checksum = await put(storage, spool, BODY)
    faults.flip = True
    blob = await storage.open(checksum)
    given: list[bytes] = []

    async def take() -> None:
        async for chunk in blob.chunks(0, blob.size):
            given.append(chunk)  # noqa: PERF401 - what came before the error counts

    with pytest.raises(Damaged):
        await take()
    assert sum(map(len, given)) < blob.size
    assert storage.damaged == 1
    faults.flip = False
    await put(storage, spool, BODY)
    assert storage.damaged == 0
    assert await read(storage, checksum) == BODY


async def test_a_failed_multipart_upload_is_aborted(
    storage_and_faults: tuple[S3Storage, Faults], spool: Spool, s3_server: str
) -> None:
    storage, faults = storage_and_faults

    async def fail_after_begin() -> None:
        while not any(method == "PUT" for method, _ in faults.seen):  # noqa: ASYNC110
            await asyncio.sleep(0.001)
        faults.statuses = [503] * 2

    task = asyncio.create_task(fail_after_begin())
    faults.latency_s = 0.02
    with pytest.raises(Unavailable):
        await put(storage, spool, LARGE)
    await task
    assert await storage.missing([hashlib.sha256(LARGE).digest()])
    assert "DELETE" in [method for method, _ in faults.seen]
    faults.statuses, faults.latency_s = [], 0.0
    assert await read(storage, await put(storage, spool, LARGE)) == LARGE


@pytest.mark.parametrize(
    ("change", "message"),
    [({"name": "no-such-bucket"}, "no such bucket"), ({"prefix": "ok"}, None)],
)
async def test_the_startup_check_reports_a_misconfigured_bucket(
    s3_server: str, change: dict[str, str], message: str | None
) -> None:
    bucket = replace(await buckets.make_bucket(s3_server), **change)  # type: ignore[arg-type]
    storage = await S3Storage.connect(bucket)
    if message is None:
        await storage.check()
        assert [each async for each in storage.names()] == []
    else:
        with pytest.raises(CannotStart, match=message) as refused:
            await storage.check()
        assert "example" not in str(refused.value)
    await storage.close()


async def test_the_check_distinguishes_an_outage_from_denied_access(
    storage_and_faults: tuple[S3Storage, Faults],
) -> None:
    storage, faults = storage_and_faults
    faults.down = True
    with pytest.raises(Unavailable):
        await storage.check()
    faults.down = False
    faults.statuses = [403]
    with pytest.raises(CannotStart, match="do not allow it"):
        await storage.check()
    await storage.check()


async def test_a_bucket_that_may_not_be_listed_is_refused_at_start(
    storage_and_faults: tuple[S3Storage, Faults],
) -> None:
    storage, faults = storage_and_faults
    faults.missing_is_403 = True
    with pytest.raises(CannotStart, match="s3:ListBucket"):
        await storage.check()


async def test_a_multipart_upload_survives_a_lost_completion_response(
    storage_and_faults: tuple[S3Storage, Faults], spool: Spool
) -> None:
    storage, faults = storage_and_faults
    faults.lose_completion = True
    assert await read(storage, await put(storage, spool, LARGE)) == LARGE
    assert not faults.lose_completion


async def test_an_older_object_does_not_stand_in_for_an_upload_that_failed(
    storage_and_faults: tuple[S3Storage, Faults], spool: Spool, monkeypatch: pytest.MonkeyPatch
) -> None:
    storage, faults = storage_and_faults
    await put(storage, spool, LARGE)
    monkeypatch.setattr(s3, "REUPLOAD_AFTER", timedelta(0))  # the object is uploaded again
    faults.refuse_completion = True
    with pytest.raises(Unavailable):
        await put(storage, spool, LARGE)


# --- buckets that keep versions


async def versions(storage: S3Storage) -> int:
    """Versions and marks of every object."""
    page = await storage.connection.client.list_object_versions(Bucket=storage.bucket_name)
    return len(page.get("Versions", ())) + len(page.get("DeleteMarkers", ()))


@pytest.fixture
async def versioned_storage_and_faults(
    storage_and_faults: tuple[S3Storage, Faults],
) -> tuple[S3Storage, Faults]:
    storage, _ = storage_and_faults
    await storage.connection.client.put_bucket_versioning(
        Bucket=storage.bucket_name, VersioningConfiguration={"Status": "Enabled"}
    )
    return storage_and_faults


async def test_an_erased_object_leaves_no_version(
    versioned_storage_and_faults: tuple[S3Storage, Faults],
    spool: Spool,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    storage, _ = versioned_storage_and_faults
    monkeypatch.setattr(s3, "REUPLOAD_AFTER", timedelta(0))
    swept, retained = await put(storage, spool, b"secret"), await put(storage, spool, b"kept")
    await put(storage, spool, b"secret")
    assert await storage.sweep([retained], older_than_s=-60) == 1
    assert await versions(storage) == 4  # the sweep leaves them to the bucket's own rules
    await storage.erase(swept)
    assert await versions(storage) == 1
    await storage.erase(swept)
    await storage.erase(retained)
    assert await versions(storage) == 0


async def test_erase_reports_a_missing_permission_to_delete_versions(
    versioned_storage_and_faults: tuple[S3Storage, Faults], spool: Spool
) -> None:
    storage, faults = versioned_storage_and_faults
    checksum = await put(storage, spool, b"secret")
    faults.keep_versions = True
    for _ in range(2):
        with pytest.raises(CannotStart, match="s3:DeleteObjectVersion"):
            await storage.erase(checksum)
    assert await storage.missing([checksum]) == [checksum]
    assert await versions(storage) == 2  # and no mark for each try
    assert await storage.writable()


async def test_the_check_leaves_no_version_in_a_versioned_bucket(
    versioned_storage_and_faults: tuple[S3Storage, Faults],
) -> None:
    storage, faults = versioned_storage_and_faults
    await storage.check()
    assert storage.removes_for_good
    assert await versions(storage) == 0
    faults.keep_versions = True
    await storage.check()
    assert not storage.removes_for_good


# --- the copies of `hybrid`


@pytest.fixture
async def hybrid_and_faults(
    storage_and_faults: tuple[S3Storage, Faults], tmp_path: Path
) -> AsyncIterator[tuple[HybridStorage, Faults]]:
    storage, faults = storage_and_faults
    local = LocalStorage(tmp_path / "cache")
    found = HybridStorage(storage, local, Spool(tmp_path / "spool-cache"), 100_000)
    await found.load_cache()
    yield found, faults
    await local.close()


async def test_cached_objects_are_readable_during_a_bucket_outage(
    hybrid_and_faults: tuple[HybridStorage, Faults], spool: Spool
) -> None:
    storage, faults = hybrid_and_faults
    checksum = await put(storage, spool, b"warm" * 100)
    faults.down = True
    assert await read(storage, checksum) == b"warm" * 100
    with pytest.raises(Unavailable):
        await put(storage, spool, b"new")
    with pytest.raises(Unavailable):
        await storage.open(hashlib.sha256(b"cold").digest())


async def test_least_recently_used_objects_are_evicted_and_refetched(
    hybrid_and_faults: tuple[HybridStorage, Faults], spool: Spool
) -> None:
    storage, _ = hybrid_and_faults
    bodies = [bytes([number]) * 30_000 for number in range(3)]
    sums = [await put(storage, spool, body) for body in bodies]
    await read(storage, sums[0])
    await put(storage, spool, b"z" * 30_000)
    assert storage.cached_bytes <= 100_000
    before = storage.misses
    assert await read(storage, sums[0]) == bodies[0]
    assert storage.misses == before
    assert await read(storage, sums[1]) == bodies[1]
    assert storage.misses == before + 1


async def test_many_readers_of_a_cold_object_fetch_it_once(
    hybrid_and_faults: tuple[HybridStorage, Faults], spool: Spool, tmp_path: Path
) -> None:
    storage, faults = hybrid_and_faults
    checksum = await put(storage, spool, b"cold" * 5000)
    await storage._local.drop(checksum)
    faults.seen.clear()
    await asyncio.gather(*(read(storage, checksum) for _ in range(20)))
    assert [method for method, _ in faults.seen].count("GET") == 1


async def test_a_copy_with_a_flipped_bit_is_fetched_again(
    hybrid_and_faults: tuple[HybridStorage, Faults], spool: Spool, tmp_path: Path
) -> None:
    storage, _ = hybrid_and_faults
    checksum = await put(storage, spool, b"sound" * 100)
    copy = tmp_path / "cache" / checksum.hex()[:2] / checksum.hex()
    copy.write_bytes(b"Sound" + b"sound" * 99)
    fresh = LocalStorage(tmp_path / "cache")
    again = HybridStorage(storage.bucket, fresh, Spool(tmp_path / "spool-again"), 100_000)
    assert await read(again, checksum) == b"sound" * 100
    assert copy.read_bytes() == b"sound" * 100
    await fresh.close()


@pytest.mark.parametrize("code", [errno.EROFS, errno.EIO])
async def test_a_failed_cache_disk_does_not_fail_reads_or_uploads(
    hybrid_and_faults, spool, monkeypatch, code
):
    storage, _ = hybrid_and_faults
    cold, warm = await put(storage, spool, b"cold"), await put(storage, spool, b"warm")
    await storage._local.drop(cold)
    failing = ["_touch", "_move", "_drop"] + ["_open"] * (code == errno.EIO)
    for name in failing:
        monkeypatch.setattr(storage._local, name, Mock(side_effect=OSError(code, "failed")))

    new = await put(storage, spool, b"new")
    assert [await read(storage, each) for each in (cold, warm, new)] == [b"cold", b"warm", b"new"]
    storage.size_max, size = 1, storage.cached_bytes
    await storage.unpin(damaged=())  # as the scrub does
    assert storage.cached_bytes == size


async def test_the_cache_is_reloaded_after_a_restart(
    hybrid_and_faults: tuple[HybridStorage, Faults], spool: Spool, tmp_path: Path
) -> None:
    storage, faults = hybrid_and_faults
    checksum = await put(storage, spool, b"kept" * 100)
    local = LocalStorage(tmp_path / "cache")
    again = HybridStorage(storage.bucket, local, Spool(tmp_path / "spool-again"), 100_000)
    await again.load_cache()
    assert again.cached_bytes == 400
    faults.down = True
    assert await read(again, checksum) == b"kept" * 100
    await local.close()


# --- a hub on a bucket


@pytest.mark.parametrize("kind", ["s3", "hybrid"])
async def test_a_bucket_failure_leaves_no_partial_release(
    s3_server: str, tmp_path: Path, kind: str
) -> None:
    bucket = await buckets.make_bucket(s3_server)
    async with (
        buckets.faulty(s3_server) as (address, faults),
        hubs.running(tmp_path, **settings(address, bucket.name, kind)) as hub,
    ):
        mara = await hub.user("mara")
        body = package("decimal")
        assert (await mara.publish(body)).status == 201
        faults.down = True
        refused = await mara.publish(package("decimal", "1.1.0"))
        assert refused.status == 503
        assert "Retry-After" in refused.headers
        assert (await hub.nobody.get("/api/packages/decimal/releases/1.1.0")).status == 404
        assert (await hub.nobody.get("/packages/decimal")).status == 200
        faults.down = False
        assert (await mara.publish(package("decimal", "1.1.0"))).status == 201
        assert (await hub.nobody.get("/tarballs/decimal-1.0.0.tar")).body == body
        docs_path = "/api/packages/decimal/releases/1.0.0/docs"
        assert (await mara.post(docs_path, data=docs())).status == 201
        assert (await hub.nobody.get("/docs/decimal-1.0.0.tar.gz")).body == docs()
        assert hub.faults == []


@pytest.mark.parametrize(("kind", "status"), [("s3", 503), ("hybrid", 200)])
async def test_lost_object_is_not_redirected_to_the_bucket(s3_server, tmp_path, kind, status):
    bucket = await buckets.make_bucket(s3_server)
    given = settings(s3_server, bucket.name, kind) | {"s3_redirect": "true"}
    async with hubs.running(tmp_path, **given) as hub:
        body = package("decimal")
        assert (await (await hub.user("mara")).publish(body)).status == 201
        await backend_of(hub.hub.storage).erase(hashlib.sha256(body).digest())
        assert (await hub.nobody.get("/tarballs/decimal-1.0.0.tar")).status == status


async def test_redirects_are_for_public_objects_without_credentials(
    s3_server: str, tmp_path: Path
) -> None:
    bucket = await buckets.make_bucket(s3_server)
    given = settings(s3_server, bucket.name) | {"s3_redirect": "true"}
    async with hubs.running(tmp_path, **given) as hub:
        mara = await hub.user("mara")
        await hub.organization("acme", mara)
        body = package("decimal")
        assert (await mara.publish(body)).status == 201
        assert (await mara.publish(package("inner"), repository="acme")).status == 201
        public = await hub.nobody.get("/tarballs/decimal-1.0.0.tar")
        assert public.status == 302
        assert public.headers["Cache-Control"] == "no-store"
        async with ClientSession() as session, session.get(public.headers["Location"]) as found:
            assert await found.read() == body
        assert parse_qs(urlsplit(public.headers["Location"]).query)["X-Amz-Algorithm"]
        head = await hub.nobody.head("/tarballs/decimal-1.0.0.tar")
        assert (head.status, head.headers["Content-Length"]) == (200, str(len(body)))
        assert (await mara.get("/tarballs/decimal-1.0.0.tar")).status == 200
        assert (await mara.get("/repos/acme/tarballs/inner-1.0.0.tar")).status == 200
        assert (await hub.nobody.get("/repos/acme/tarballs/inner-1.0.0.tar")).status != 302
