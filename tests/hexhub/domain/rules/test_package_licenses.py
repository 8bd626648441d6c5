"""Which licenses a license rule sees."""

from __future__ import annotations

import msgspec
import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import release_rules
from hexhub.formats.crypto import signing_key
from hexhub.formats.licenses import license_terms
from hexhub.formats.repository import registry as wire
from hexhub.schema import Release
from tests.hexhub.packages import package


@pytest.fixture
async def mara(hub):
    """A member of `acme`, which denies the AGPL."""
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    rule = release_rules.build_rule("licence", "*", None, "deny AGPL-*", hub.hub.now(), "acme")
    await hub.hub.store.transact(release_rules.add, OPERATOR, rule)
    return mara


async def test_backport_under_a_denied_license_is_blocked_alone(hub, mara):
    async def publish(version, name):
        body = package("core", version, licenses=[name])
        response = await mara.post("/api/repos/acme/publish?replace=true", data=body)
        assert response.status in (200, 201)

    async def status(version):
        return (await mara.get(f"/repos/acme/tarballs/core-{version}.tar")).status

    await publish("2.0.0", "MIT")
    await publish("1.0.1", "AGPL-3.0-only")
    await publish("3.0.0", "Apache-2.0")
    assert (await status("1.0.1"), await status("2.0.0")) == (403, 200)
    key = signing_key.load_public_key((await hub.nobody.get("/public_key")).body)
    entry = wire.unseal((await mara.get("/repos/acme/packages/core")).body, key, size_max=100_000)
    assert [each.version for each in wire.decode_package(entry).releases] == ["2.0.0", "3.0.0"]

    await publish("1.0.1", "MIT")
    assert await status("1.0.1") == 200


async def test_a_release_from_an_earlier_hexhub_has_the_highest_versions_licenses(hub, mara):
    def forget_licenses(tx):
        tx.put(msgspec.structs.replace(tx.get(Release, "acme", "core", "2.0.0"), licenses=None))

    for version, name, status in (
        ("2.0.0", "AGPL-3.0-only", 403),
        ("1.0.1", "MIT", 403),
        ("10.0.0", "MIT", 200),
    ):
        body = package("core", version, licenses=[name])
        assert (await mara.publish(body, repository="acme")).status == 201
        await hub.hub.store.transact(forget_licenses)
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
