"""One S3 server for all tests of storages; each makes a bucket of its own."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from hexhub.node import app
from hexhub.tasks import storage_migration, storage_sharing
from tests.hexhub.storage import buckets, clusters


@pytest.fixture(scope="session")
def s3_server() -> Iterator[str]:
    """The server's address."""
    with buckets.server() as address:
        yield address


@pytest.fixture
async def cluster(tmp_path, monkeypatch):
    """An empty in-process cluster with short task intervals."""
    monkeypatch.setattr(app, "LAST_FLUSH_S", 0.1)  # the last member to stop has no quorum
    monkeypatch.setattr(storage_sharing, "INTERVAL_S", 0.1)
    monkeypatch.setattr(storage_sharing, "RETRY_S", 0.5)
    monkeypatch.setattr(storage_migration, "INTERVAL_S", 0.1)
    monkeypatch.setattr(storage_migration, "POLL_S", 0.1)
    async with clusters.running(tmp_path) as running:
        yield running
