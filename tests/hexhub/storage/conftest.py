"""One S3 server for all storage tests, each of which creates its own bucket."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.hexhub.storage import buckets, clusters


@pytest.fixture(scope="session")
def s3_server() -> Iterator[str]:
    """The server's address."""
    with buckets.server() as address:
        yield address


@pytest.fixture
async def cluster(tmp_path):
    """An empty in-process cluster."""
    async with clusters.running(tmp_path) as running:
        yield running
