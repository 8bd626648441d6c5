"""Every cache in front of a bucket retains the copies that the bucket needs for a repair."""

import pytest

from hexhub.services.object_copying import replica_objects
from hexhub.storage.caches import replica_cache
from hexhub.storage.caches.hybrid import HybridStorage
from hexhub.storage.caches.replica_bucket import ReplicaBucketStorage
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.s3.storage import S3Storage
from hexhub.storage.spool import Spool
from tests.hexhub.storage import buckets
from tests.hexhub.storage.object_io import put
from tests.support.clock import ManualClock


@pytest.mark.parametrize("problem", [None, "missing", "corrupt"])
@pytest.mark.parametrize("kind", ["hybrid", "hybrid after a restart", "replica"])
async def test_a_copy_is_evicted_only_if_the_bucket_is_intact(tmp_path, s3_server, kind, problem):
    bucket = await S3Storage.connect(await buckets.make_bucket(s3_server))
    clock, spool = ManualClock(), Spool(tmp_path / "spool")
    if kind == "replica":
        cache = replica_cache.ReplicaCache(tmp_path / "cache", clock)
        storage = ReplicaBucketStorage(bucket, cache, spool, lambda: True)
    else:
        cache = LocalStorage(tmp_path / "cache")
        storage = HybridStorage(bucket, cache, spool, 1000)
    checksum = await put(storage, spool, b"content")
    if kind == "hybrid after a restart":
        storage = HybridStorage(bucket, cache, spool, 1000)
        await storage.load_cache()
    if problem == "missing":
        await bucket.erase(checksum)
    if problem:
        bucket.damage.record(checksum, problem)

    if kind == "replica":
        clock.advance(replica_cache.IN_USE_S)
        await replica_objects.evict(storage, cache, 0)
    else:
        storage.size_max = 0
        await storage.unpin(damaged=bucket.damage)
    assert await cache.is_empty() == (problem is None)
    await storage.close()
