"""A provenance statement names a release by the same package URL as an SBOM."""

import json
from types import SimpleNamespace

import pytest

from hexhub.domain.core import provenance
from hexhub.schema import Provenance


@pytest.mark.parametrize(("repository", "name"), [("acme", "acme/core"), ("hexpm", "core")])
def test_subject_is_the_sbom_package_url(repository, name):
    release = SimpleNamespace(
        repository=repository,
        package="core",
        version="1.0.0+b1",
        outer_checksum=bytes(32),
        provenance=Provenance(kind=provenance.CI, issuer="https://ci.example"),
    )
    (subject,) = json.loads(provenance.statement(release, "https://hub.example"))["subject"]
    assert subject["name"] == f"pkg:hex/{name}@1.0.0%2Bb1?repository_url=https://hub.example"
