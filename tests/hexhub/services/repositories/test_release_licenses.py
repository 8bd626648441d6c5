"""An SBOM reads a tarball's licenses as license rules do."""

import hashlib

import pytest

from hexhub.services.repositories import release_licenses
from hexhub.storage.spool import one_chunk
from tests.hexhub.packages import crafted, metadata


@pytest.mark.parametrize("declared", ["MIT", ["MIT"]])
async def test_a_license_may_be_a_string_or_a_list(hub, declared):
    data = crafted(metadata("lib", licenses=declared))
    async with hub.hub.files.spool.take(one_chunk(data), len(data)) as spooled:
        await hub.hub.storage.keep(spooled)
    checksum = hashlib.sha256(data).digest()
    assert await release_licenses.of_tarball(hub.hub.storage, checksum) == ("MIT",)
