"""Limited roles and permissions stay within what docs/organizations.md allows them."""

import asyncio
import json

import pytest

from hexhub.domain.accounts import publisher_authority, suspension, users
from hexhub.domain.sso import group_roles
from hexhub.domain.trusted_publishing import reassignment
from hexhub.schema import Publisher
from tests.hexhub import hubs
from tests.hexhub.grants import bearer, exchange, second_factor
from tests.hexhub.packages import docs, package
from tests.hexhub.sites.api.ci_jobs import operate

FILES = (
    "/tarballs/core-1.0.0.tar",
    "/docs/core-1.0.0.tar.gz",
    "/docs/core/1.0.0/index.html",
    "/git/hexpm/core.git/info/refs?service=git-upload-pack",
)


async def apply(admin, file):
    return await admin.put("/api/admin/configuration", data=json.dumps(file).encode())


@pytest.mark.extended
@pytest.mark.parametrize("anonymous_read", ["false", "mirror"])
async def test_mcp_and_admin_read_exclude_the_files_of_a_closed_hub(tmp_path, anonymous_read):
    async with hubs.running(tmp_path, anonymous_read=anonymous_read) as hub:
        mara = await hub.user("mara", admin=True)
        await mara.publish(package("core"))
        await mara.post("/api/packages/core/releases/1.0.0/docs", data=docs())
        for permission, reads in {"api:read": True, "mcp": False, "admin:read": False}.items():
            key = await hub.key("mara", permission)
            token = bearer(hub, "mara", await exchange(hub, key, "repositories"))
            for path in FILES:
                assert ((await key.get(path)).status == 200) == reads, (permission, path)
                assert ((await token.get(path)).status == 200) == reads, (permission, path)


async def test_mandatory_two_factor_covers_personal_project_keys(hub):
    await hub.organization("acme", await hub.user("mara"))
    key = await hub.key("mara", "project:acme/shop")
    hub.hub.access_settings.require_two_factor = True
    path = "/api/orgs/acme/projects/shop/lock"
    assert (await key.put(path, data=b"%{}")).status == 403
    await second_factor(hub, "mara")
    assert (await key.put(path, data=b"%{}")).status == 200


async def test_concurrent_password_guesses_share_the_limit(hub):
    await hub.user("mara", password="a good password")
    guesses = [hub.basic("mara", f"guess {n}").get("/api/users/me") for n in range(20)]
    statuses = [response.status for response in await asyncio.gather(*guesses)]
    assert sorted(statuses) == [401] * 10 + [429] * 10


async def test_a_hub_key_cannot_appoint_administrators_and_ends_with_a_demotion(hub):
    await hub.user("root", admin=True)
    mara = await hub.user("mara", admin=True, permissions=("hub",))
    file = {"groups": {"platform": ["admin"]}}
    refused = await apply(mara, file)
    assert (refused.status, b"use an admin key" in refused.body) == (422, True)
    await operate(hub, group_roles.put, "platform", "", "admin")
    assert (await apply(mara, file)).status == 200, "an existing mapping is accepted"
    for admin in (False, True):
        await operate(hub, users.set_admin, "mara", admin)
    assert (await apply(mara, file)).status == 401


async def test_only_a_reassignment_repairs_a_publisher_whose_creator_left(hub):
    mara, olaf = [await hub.user(n, admin=True, permissions=("hub",)) for n in ("mara", "olaf")]
    await hub.organization("forest", mara)
    job = {"claims": {"repository": "acme/core"}, "repositories": ["acme", "forest"]}
    file = {
        "organizations": {"acme": {"members": {"mara": "admin"}, "publishers": {"core": [job]}}}
    }

    def state():
        with hub.hub.store.view() as view:
            (row,) = view.scan(Publisher)
            return row.id, publisher_authority.fetch_problem(
                view, row, "forest", hub.hub.now()
            ) is None

    assert (await apply(olaf, file)).status == 200
    await operate(hub, suspension.suspend, "olaf")
    id, fetches = state()
    assert not fetches
    assert (await apply(mara, file)).status == 200
    assert state() == (id, False)
    await operate(hub, reassignment.reassign, "acme", "core", id, None, ["forest"])
    await apply(mara, file)
    assert state() == (id, True)


@pytest.mark.parametrize("departure", ["suspension", "removal", "own organization"])
async def test_applying_again_does_not_restore_a_departed_users_own_publisher(hub, departure):
    mara, olaf = await hub.user("mara", admin=True), await hub.user("olaf")
    await hub.organization("acme", mara, olaf="read")
    await olaf.publish(package("side"))
    await olaf.put("/api/packages/side/owners/mara", {"level": "full"})
    job = {"claims": {"repository": "olaf/side"}, "repositories": ["acme"]}
    added = await olaf.post("/api/packages/side/publishers", job | {"issuer": "github"})
    assert added.status == 201
    if departure == "suspension":
        await operate(hub, suspension.suspend, "olaf")
    else:
        assert (await mara.delete("/api/orgs/acme/members/olaf")).status == 204
    if departure == "own organization":
        await hub.organization("grove", olaf)
        assert (await olaf.put("/api/packages/side/owners/grove", {"transfer": True})).status == 204

    assert (
        await apply(await hub.key("mara", "hub"), {"publishers": {"side": [job]}})
    ).status == 200
    with hub.hub.store.view() as view:
        (row,) = view.scan(Publisher)
        assert row.created_by == "user:olaf"
        assert publisher_authority.fetch_problem(view, row, "acme", hub.hub.now())


async def test_a_write_member_revokes_only_keys_that_they_could_create(hub, mara):
    olaf, keys = await hub.user("olaf"), "/api/orgs/acme/keys"
    await hub.organization("acme", mara, olaf="write")
    for name, given in (
        ("ci", {"domain": "api"}),
        ("fetch", {"domain": "repository", "resource": "acme"}),
    ):
        assert (await mara.post(keys, {"name": name, "permissions": [given]})).status == 201
    statuses = [(await olaf.delete(keys + path)).status for path in ("", "/ci", "/fetch")]
    assert statuses == [404, 404, 200]
    assert [key["name"] for key in (await mara.get(keys)).value] == ["ci"]


async def test_the_docs_redirect_is_not_cacheable(hub, mara):
    await hub.organization("acme", mara)
    await mara.publish(package("core"), repository="acme")
    path = "/api/repos/acme/packages/core/releases/1.0.0/docs"
    await mara.post(path, data=docs())
    response = await mara.get(path)
    assert (response.status, response.headers["Cache-Control"]) == (302, "private, no-store")
