"""Finds the authoritative backend behind a cache or peer replication."""

from __future__ import annotations

from hexhub.storage import Storage
from hexhub.storage.hybrid import HybridStorage
from hexhub.storage.local import LocalStorage
from hexhub.storage.peers import PeerStorage
from hexhub.storage.s3 import S3Storage


def backend_of(storage: Storage) -> LocalStorage | S3Storage:
    """The directory or bucket that must hold every referenced object."""
    if isinstance(storage, HybridStorage):
        return storage.bucket
    if isinstance(storage, PeerStorage):
        return storage.local
    assert isinstance(storage, LocalStorage | S3Storage)
    return storage
