"""`?owner=ORG`, with which Hex 2.7 creates a public package for an organization."""

import pytest

from hexhub.schema import AuditRecord
from tests.hexhub.packages import docs, package
from tests.hexhub.sites.api.approvers import olaf as olaf, require_approvals

pytestmark = pytest.mark.extended

OAK = "/api/packages/oak"


@pytest.fixture(autouse=True)
async def organizations(hub, mara, olaf):
    await hub.organization("acme", mara, olaf="admin")
    await hub.organization("globex", mara)


async def publish(caller, owner, version="1.0.0", path=f"{OAK}/releases"):
    return await caller.post(f"{path}?owner={owner}", data=package("oak", version))


async def owners(caller):
    return [each["username"] for each in (await caller.get(f"{OAK}/owners")).value]


@pytest.mark.parametrize("path", ["/api/publish", f"{OAK}/releases"])
async def test_a_new_package_is_transferred(mara, path):
    response = await publish(mara, "acme", path=path)
    assert (response.status, response.value["publisher"]["username"]) == (201, "mara")
    assert await owners(mara) == ["acme"]
    events = [each["action"] for each in (await mara.get(f"{OAK}/audit-logs")).value]
    assert events == ["owner.transfer", "release.publish"]
    assert (await publish(mara, "acme", path=path)).status == 200


@pytest.mark.parametrize(
    ("account", "permissions", "is_allowed"),
    [
        ("mara", ["api:write"], True),
        ("mara", ["releases"], False),
        ("globex", ["api:write"], False),
        ("globex", ["releases", "organization"], True),
    ],
)
async def test_the_authority_is_that_of_a_transfer(hub, mara, account, permissions, is_allowed):
    key = await hub.key(account, *permissions, organization=account != "mara")
    assert (await key.publish(package("elm"))).status == 201
    transfer = await key.put("/api/packages/elm/owners/acme", {"transfer": True})
    assert (transfer.status == 204) == is_allowed
    assert (await publish(key, "acme")).status == (201 if is_allowed else 403)
    assert (await mara.get(OAK)).status == (200 if is_allowed else 404)


@pytest.mark.parametrize("owner", ["missing", "olaf", "hexpm", "", "x" * 2000, "🌳" * 100], ids=len)
async def test_an_invalid_owner_publishes_nothing(mara, owner):
    assert (await publish(mara, owner)).errors == {"owner": "must be the name of an organization"}
    assert (await mara.get(OAK)).status == 404


async def test_a_later_release_cannot_change_the_owner(mara):
    await mara.publish(package("oak"))
    assert "mix hex.owner transfer oak" in (await publish(mara, "acme", "1.1.0")).errors["owner"]
    assert await owners(mara) == ["mara"]
    assert (await mara.get(f"{OAK}/releases/1.1.0")).status == 404


async def test_a_private_package_accepts_only_its_organization(mara):
    path = "/api/repos/acme/publish"
    assert "belongs to acme" in (await publish(mara, "globex", path=path)).errors["owner"]
    assert (await publish(mara, "acme", path=path)).status == 201


async def test_the_approvals_of_the_owner_apply_to_every_later_upload(hub, mara, olaf):
    await require_approvals(hub, 1)
    assert "status" not in (await publish(mara, "acme")).value
    assert (await mara.post(f"{OAK}/releases/1.0.0/docs", data=docs())).value["status"] == "staged"
    assert (await publish(mara, "globex", "1.1.0")).status == 422
    assert (await mara.get(f"{OAK}/releases/1.1.0/staged")).status == 404
    assert (await publish(mara, "acme", "1.1.0")).value["status"] == "staged"
    assert (await olaf(f"{OAK}/releases/1.1.0")).status == 200
    assert await owners(mara) == ["acme"]


async def test_the_first_release_has_its_organizations_secret_scan(mara):
    await mara.request("PATCH", "/api/orgs/acme/publishing", json={"secret_scan": "block"})
    leaking = package("oak", text="AKIA" + "QZXJ4KWM7RTB2NVD")
    assert (await mara.post("/api/publish?owner=acme", data=leaking)).status == 422
    assert (await mara.post("/api/publish?owner=globex", data=leaking)).status == 201


async def test_an_explicit_owner_causes_no_warning(mara):
    response = await publish(mara, "acme")
    assert (response.status, response.headers.get("X-Hex-Message")) == (201, None)


async def test_an_organization_keys_first_release_has_its_secret_scan(hub, mara):
    await mara.request("PATCH", "/api/orgs/acme/publishing", json={"secret_scan": "block"})
    key = await hub.key("acme", "api", organization=True)
    assert (await key.publish(package("oak", text="AKIA" + "QZXJ4KWM7RTB2NVD"))).status == 422


@pytest.mark.parametrize("is_member", [True, False])
async def test_only_a_members_first_release_is_an_event_of_the_organization(hub, mara, is_member):
    await mara.request("PATCH", "/api/orgs/acme/publishing", json={"secret_scan": "warn"})
    caller = mara if is_member else await hub.user("guest")
    leaking = package("oak", text="AKIA" + "QZXJ4KWM7RTB2NVD")
    assert (await caller.post("/api/publish?owner=acme", data=leaking)).status == 201
    with hub.hub.store.view() as view:
        found = [
            row.organization for row in view.scan(AuditRecord) if row.action.startswith("release.")
        ]
    assert found == ["acme" if is_member else None] * 2
