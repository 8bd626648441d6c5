"""An SBOM reads a tarball's licenses as license rules do."""

import hashlib

import pytest

from hexhub.repositories import release_licenses
from tests.hexhub.packages import crafted, metadata


@pytest.mark.parametrize("declared", ["MIT", ["MIT"]])
async def test_a_license_may_be_a_string_or_a_list(declared):
    data = crafted(metadata("lib", licenses=declared))

    async def read():
        return data

    assert await release_licenses._cached(hashlib.sha256(data).digest(), read) == ("MIT",)
