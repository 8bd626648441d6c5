"""Behavior of S3 services that differs from the mock's. A proxy adds each behavior."""

from dataclasses import replace

import pytest

from hexhub.backup.incremental.bucket_backend import BackupBucket
from hexhub.errors import CannotStart, Unavailable
from hexhub.storage.caches.replica_bucket import ReplicaBucketStorage
from hexhub.storage.caches.replica_cache import ReplicaCache
from hexhub.storage.disk import disk_reserve
from hexhub.storage.s3 import retries, storage as s3
from hexhub.storage.s3.connection import Archived
from hexhub.storage.s3.storage import S3Storage
from hexhub.storage.spool import Spool
from tests.hexhub.storage import buckets
from tests.hexhub.storage.object_io import put, read
from tests.support.clock import ManualClock


@pytest.fixture
async def bucket_and_faults(s3_server, monkeypatch):
    monkeypatch.setattr(retries, "THROTTLE_S", 0.001)
    bucket = await buckets.make_bucket(s3_server)
    async with buckets.faulty(s3_server) as (address, faults):
        yield replace(bucket, endpoint=address), faults


@pytest.fixture
def faults(bucket_and_faults):
    return bucket_and_faults[1]


@pytest.fixture(params=[S3Storage, BackupBucket])
async def storage(bucket_and_faults, request):
    storage = await request.param.connect(bucket_and_faults[0], ManualClock())
    yield storage
    await storage.close()


@pytest.fixture
def spool(tmp_path):
    return Spool(tmp_path / "spool")


async def test_deleting_a_missing_key_succeeds(storage, faults):
    faults.refuse = lambda request: request.method == "DELETE" and (404, "NoSuchKey")
    await storage.delete_marker("absent")
    assert storage.connection.last_error is None
    if isinstance(storage, BackupBucket):
        assert await storage.delete_blob(bytes(32))
        faults.refuse = lambda request: (404, "NoSuchKey") if len(faults.seen) > 1 else (429, "")
        faults.seen.clear()
        assert not await storage.delete_blob(bytes(32)), "the first request may still arrive"
    faults.refuse = lambda request: (404, "NoSuchBucket")
    with pytest.raises(Unavailable, match="NoSuchBucket"):
        await storage.delete_marker("absent")


async def test_object_lock_is_reported_without_failing_the_check(storage, faults, spool):
    await storage.connection.client.put_bucket_versioning(
        Bucket=storage.bucket_name, VersioningConfiguration={"Status": "Enabled"}
    )

    def locked(request):
        unchecked = request.method == "PUT" and "Content-MD5" not in request.headers
        return (unchecked or "versionId" in request.query) and (400, "InvalidRequest")

    faults.refuse = locked
    await storage.check()
    assert not storage.removes_for_good
    checksum = await put(storage, spool, b"secret")
    with pytest.raises(CannotStart, match=f"Object Lock.*{checksum.hex()}"):
        await storage.erase(checksum)
    assert storage.connection.last_error is None
    assert await storage.missing([checksum]) == [checksum]


async def test_versioning_without_delete_markers_is_reported(storage, faults):
    faults.no_delete_markers = True
    for status, expected in (("Enabled", False), ("Suspended", True)):
        await storage.connection.client.put_bucket_versioning(
            Bucket=storage.bucket_name, VersioningConfiguration={"Status": status}
        )
        await storage.check()
        assert storage.removes_for_good is expected


@pytest.mark.parametrize("refusal", [(403, "AccessDenied"), (501, "NotImplemented")])
async def test_the_check_does_not_require_the_versioning_state(storage, faults, refusal):
    faults.refuse = lambda request: "versioning" in request.query and refusal
    await storage.check()
    assert (
        storage.removes_for_good,
        storage.connection.last_error,
        storage.connection.diagnosis,
    ) == (True, None, None)


async def test_an_archived_object_is_named_and_is_no_outage(storage, faults, spool):
    checksum = await put(storage, spool, b"old")
    faults.refuse = lambda request: request.method == "GET" and (403, "InvalidObjectState")
    with pytest.raises(Archived, match=storage._key(checksum)):
        await read(storage, checksum)
    with pytest.raises(Archived, match="owner is archived"):
        await storage.read_marker("owner")
    assert (storage.connection.last_error, storage.damaged) == (None, 0)


async def test_throttling_is_retried_a_limited_number_of_times(storage, faults, spool):
    faults.refuse = lambda request: len(faults.seen) % 2 and (429, "")
    assert await read(storage, await put(storage, spool, b"content")) == b"content"
    faults.refuse = lambda request: (429, "")
    faults.seen.clear()
    with pytest.raises(Unavailable, match="TooManyRequests"):
        await storage.list_markers()
    assert len(faults.seen) == retries.TRIES


async def test_the_check_requires_the_permission_to_list(storage, faults):
    faults.refuse = lambda request: "list-type" in request.query and (403, "AccessDenied")
    with pytest.raises(CannotStart, match="s3:ListBucket"):
        await storage.check()


async def test_a_deleted_bucket_is_not_writable(storage):
    storage.clock.stop()
    assert await storage.writable()
    await storage.connection.client.delete_bucket(Bucket=storage.bucket_name)
    storage.clock.advance(s3.LISTING_INTERVAL_S + 1)
    assert not await storage.writable()
    storage.connection.last_error = None  # as after a HEAD request, which returns an ordinary 404
    assert not await storage.writable()
    await storage.connection.client.create_bucket(Bucket=storage.bucket_name)
    assert await buckets.probe(storage)


async def test_a_replica_at_its_disk_reserve_reads_from_the_bucket(
    bucket_and_faults, spool, tmp_path
):
    cache = ReplicaCache(tmp_path / "cache", ManualClock())
    cache.reserve = disk_reserve.DiskReserve(tmp_path, 1 << 60)
    bucket = await S3Storage.connect(bucket_and_faults[0])
    storage = ReplicaBucketStorage(bucket, cache, spool, lambda: True)
    assert await read(storage, await put(storage, spool, b"content")) == b"content"
    assert await cache.is_empty()
    await storage.close()
