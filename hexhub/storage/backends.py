"""Finds the layers of a storage: its backend, and the cache or peer replication in front of it.

Code outside this package calls these functions instead of testing a storage's class.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import NamedTuple

from hexhub.errors import NotFound, StorageFull
from hexhub.storage import Blob, Storage
from hexhub.storage.caches.hybrid import HybridStorage
from hexhub.storage.caches.replica_bucket import ReplicaBucketStorage
from hexhub.storage.caches.replica_cache import ReplicaCache
from hexhub.storage.custom import CustomStorage
from hexhub.storage.disk.disk_reserve import UNLIMITED, CacheRoom, Purpose, cache_purpose
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.member_backends import MemberBucket, MemberDisk
from hexhub.storage.peers.storage import PeerStorage
from hexhub.storage.s3.storage import S3Storage


def adapt(storage: Storage) -> Storage:
    """Return a built-in backend unchanged, and any other with the members that the node needs."""
    built_in = isinstance(storage, LocalStorage | S3Storage | HybridStorage)
    return storage if built_in else CustomStorage(storage)


class Layers(NamedTuple):
    """The parts that a storage has. A custom backend has none of them."""

    directory: LocalStorage | None = None
    """The authoritative directory. A cache's directory does not count."""
    peers: PeerStorage | None = None
    """The replication of `directory` between members."""
    bucket: S3Storage | None = None
    bucket_cache: HybridStorage | None = None
    """The disk cache in front of `bucket`."""


def layers_of(storage: Storage) -> Layers:
    """Return the parts of a storage."""
    match storage:
        case PeerStorage():
            return Layers(directory=storage.local, peers=storage)
        case LocalStorage():
            return Layers(directory=storage)
        case HybridStorage():
            return Layers(bucket=storage.bucket, bucket_cache=storage)
        case S3Storage():
            return Layers(bucket=storage)
    return Layers()


def backend_of(storage: Storage) -> LocalStorage | S3Storage | CustomStorage:
    """The directory or bucket that must hold every referenced object."""
    if isinstance(storage, CustomStorage):
        return storage
    layers = layers_of(storage)
    backend = layers.bucket or layers.directory
    assert backend is not None
    return backend


def member_backend_of(storage: Storage) -> MemberBucket | MemberDisk | None:
    """The backend, if it enforces the rules of a cluster."""
    layers = layers_of(storage)
    backend = layers.bucket or layers.peers
    return backend if isinstance(backend, MemberBucket | MemberDisk) else None


def backfill_target_of(
    storage: Storage, *, all_on_replica: bool
) -> PeerStorage | ReplicaBucketStorage | None:
    """The storage, if it copies referenced objects to this node in the background."""
    if isinstance(storage, ReplicaBucketStorage) and all_on_replica:
        return storage
    return layers_of(storage).peers


def replica_cache_of(storage: Storage) -> ReplicaCache | None:
    """The cache that this storage uses while the node is a read replica."""
    return storage.cache if isinstance(storage, PeerStorage | ReplicaBucketStorage) else None


def fetches_on_demand(storage: Storage) -> bool:
    """Whether the voters' disks are authoritative instead of `backend_of(storage)`."""
    return isinstance(storage, PeerStorage) and storage.on_demand


@asynccontextmanager
async def open_uncached(storage: Storage, checksum: bytes) -> AsyncIterator[Blob]:
    """Open an object as a download does that misses this node's cache."""
    layers = layers_of(storage)
    if (peers := layers.peers) and peers.cache and peers.on_demand:
        with peers.cache.probing(checksum):
            yield await peers.open_fetched(checksum, NotFound())
    else:
        yield await (layers.bucket or storage).open(checksum)


async def cache_room(storage: Storage) -> CacheRoom:
    """Measure the space that this node's disk has for further mirror files."""
    directory = layers_of(storage).directory
    if fetches_on_demand(storage):
        directory = replica_cache_of(storage)
    try:
        return UNLIMITED if directory is None else await directory.reserve.cache_room()
    except OSError:  # `writable` reports a missing or failed directory
        return UNLIMITED


async def is_caching_paused(storage: Storage) -> bool:
    """Whether this node's disk is too full for further mirror files."""
    return (await cache_room(storage)).free <= 0


async def require_room_to_cache(storage: Storage) -> None:
    """Raise StorageFull for a mirrored file that needs `put`, because it is pinned or indexed."""
    if cache_purpose() is Purpose.CACHE and await is_caching_paused(storage):
        raise StorageFull("caching is paused to leave room for publishing; free some disk space")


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
