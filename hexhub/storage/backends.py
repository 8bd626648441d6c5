"""Finds the authoritative backend behind a cache or peer replication."""

from __future__ import annotations

from typing import NamedTuple

from hexhub.storage import Storage
from hexhub.storage.custom import CustomStorage
from hexhub.storage.hybrid import HybridStorage
from hexhub.storage.local import LocalStorage
from hexhub.storage.peers import PeerStorage
from hexhub.storage.replica_bucket import ReplicaBucketStorage
from hexhub.storage.replica_cache import ReplicaCache
from hexhub.storage.s3 import S3Storage


def adapt(storage: Storage) -> Storage:
    """Return a built-in backend unchanged, and any other with the members that the node needs."""
    built_in = isinstance(storage, LocalStorage | S3Storage | HybridStorage)
    return storage if built_in else CustomStorage(storage)


def backend_of(storage: Storage) -> LocalStorage | S3Storage | CustomStorage:
    """The directory or bucket that must hold every referenced object."""
    if isinstance(storage, HybridStorage):
        return storage.bucket
    if isinstance(storage, PeerStorage):
        return storage.local
    assert isinstance(storage, LocalStorage | S3Storage | CustomStorage)
    return storage


def replica_cache_of(storage: Storage) -> ReplicaCache | None:
    """The cache that this storage uses while the node is a read replica."""
    return storage.cache if isinstance(storage, PeerStorage | ReplicaBucketStorage) else None


def fetches_on_demand(storage: Storage) -> bool:
    """Whether the voters' disks are authoritative instead of `backend_of(storage)`."""
    return isinstance(storage, PeerStorage) and storage.on_demand


class CacheUsage(NamedTuple):
    """The size of a disk cache in bytes, and the results of its lookups."""

    cached_bytes: int
    hits: int
    misses: int


def cache_usage(storage: Storage) -> CacheUsage | None:
    """The usage of the S3 cache or the replica cache; None if neither is in use."""
    if isinstance(storage, HybridStorage):
        return CacheUsage(storage.cached_bytes, storage.hits, storage.misses)
    cache = replica_cache_of(storage)
    if cache is not None and fetches_on_demand(storage):
        return CacheUsage(cache.size, cache.hits, cache.misses)
    return None
