"""Which licenses a license rule sees."""

from __future__ import annotations

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import release_rules
from hexhub.formats import license_terms
from tests.hexhub.packages import package


async def test_only_the_highest_version_changes_the_licenses(hub):
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    rule = release_rules.build_rule("licence", "*", None, "deny AGPL-*", hub.hub.now(), "acme")
    await hub.hub.store.transact(release_rules.add, OPERATOR, rule)
    for version, name, status in (
        ("2.0.0", "AGPL-3.0-only", 403),
        ("1.0.1", "MIT", 403),
        ("10.0.0", "MIT", 200),
    ):
        body = package("core", version, licenses=[name])
        assert (await mara.publish(body, repository="acme")).status == 201
        assert (await mara.get("/repos/acme/tarballs/core-2.0.0.tar")).status == status, version


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("FSL-1.1-Apache-2.0", "FSL-1.1-ALv2"),
        ("FSL-1.1-MIT", "FSL-1.1-MIT"),
        ("FSL-1.0-Apache-2.0", "LicenseRef-scancode-fsl-1.0-apache-2.0"),
        ("FSL-1.0-MIT", "LicenseRef-scancode-fsl-1.0-mit"),
        ("Functional Source License, Version 1.1, Apache 2.0 Future License", "FSL-1.1-ALv2"),
        ("Functional Source License, Version 1.1, MIT Future License", "FSL-1.1-MIT"),
    ],
)
def test_functional_source_license_is_not_its_future_license(text, expected):
    assert str(license_terms.read(text)) == expected
