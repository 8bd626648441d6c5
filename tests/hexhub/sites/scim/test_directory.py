"""SCIM changes to users and groups apply immediately."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from urllib.parse import quote

import pytest

from hexhub.actions.accounts import sso_status
from hexhub.domain.accounts import organizations, suspension, users
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import group_roles, identities
from hexhub.schema import Identity, User
from hexhub.services.sso import sso_rechecks
from tests.hexhub.sites.scim.directory import PATCH, running_directory

pytestmark = pytest.mark.extended

OFF = {"op": "replace", "value": {"active": False}}
ON = {"op": "replace", "value": {"active": True}}


@pytest.fixture
async def directory(tmp_path):
    async with running_directory(tmp_path) as running:
        yield running


def row(directory, record, *key):
    with directory.hub.hub.store.view() as view:
        return view.get(record, *key)


async def works(person):
    status = (await person.get("/api/users/me")).status
    assert status in (200, 401)
    return status == 200


async def test_a_deactivated_user_is_rejected_until_reactivation(directory):
    id = await directory.add("mara", "1")
    browser, page = await directory.sign_in("mara", "1")
    assert page.location == "/setup"
    mara = await directory.hub.key("mara", "api")
    assert await works(mara)
    assert (await directory.change(f"/Users/{id}", OFF)).status == 204
    assert not await works(mara)
    assert (await browser.get("/dashboard")).status == 303
    shown = await directory.send_request("GET", f"/Users/{id}")
    assert shown.value["active"] is False
    # A sign-in does not lift what the directory said.
    assert (await directory.sign_in("mara", "1"))[1].status == 403
    assert not await works(mara)
    await directory.change(f"/Users/{id}", ON)
    assert await works(mara)
    assert (await directory.sign_in("mara", "1"))[1].status == 303


async def test_update_without_active_does_not_reactivate(directory):
    id = await directory.add("mara", "1")
    mara = await directory.hub.key("mara", "api")
    await directory.change(f"/Users/{id}", OFF)
    user = (await directory.send_request("GET", f"/Users/{id}")).value
    del user["active"]
    assert (await directory.send_request("PUT", f"/Users/{id}", user)).value["active"] is False
    assert not await works(mara)


async def test_removing_active_unassigns_it_but_does_not_reactivate(directory):
    id = await directory.add("mara", "1")
    mara = await directory.hub.key("mara", "api")
    await directory.change(f"/Users/{id}", OFF)
    await directory.change(f"/Users/{id}", {"op": "remove", "path": "active"})
    await directory.change(f"/Users/{id}", {"op": "add", "path": "displayName", "value": "Mara"})
    assert "active" not in (await directory.send_request("GET", f"/Users/{id}")).value
    assert not await works(mara)
    await directory.change(f"/Users/{id}", {"op": "add", "path": "active", "value": True})
    assert await works(mara)


async def test_accounts_are_matched_by_claim_and_only_suspended_by_email(directory):
    await directory.hub.user("mara", address="mara@acme.example")
    lena = await directory.hub.user("lena")
    id = await directory.add("mara", "1")
    await directory.change(f"/Users/{id}", OFF)
    assert row(directory, User, "mara").disabled
    # Whoever signs in with that claim is meant, whatever they are called here.
    await directory.change(f"/Users/{id}", ON)
    browser, page = await directory.sign_in("mara", "1")
    assert page.location == "/login/sso/account"
    await browser.send(
        "/login/sso/account", "/login/sso/account", username="quinn", email="q@acme.example"
    )
    await directory.change(f"/Users/{id}", OFF)
    assert row(directory, User, "quinn").disabled
    assert row(directory, User, "mara").disabled
    assert await works(lena)


async def test_an_existing_sso_user_is_matched_by_claim(directory):
    await directory.sign_in("mara", "1")
    id = await directory.add("somebody.else", "1")
    assert row(directory, User, "somebody.else") is None
    await directory.change(f"/Users/{id}", OFF)
    assert row(directory, User, "mara").disabled


async def test_the_scim_matching_claim_is_configurable(tmp_path):
    async with running_directory(tmp_path, hexhub_oidc_scim_claim="oid") as directory:
        await directory.add("mara", "object-1")
        _, page = await directory.sign_in("m.lee", "1", oid="object-1")
        assert page.location == "/setup"
        with directory.hub.hub.store.view() as view:
            assert [each.username for each in view.scan(Identity)] == ["mara"]


async def test_a_wrong_scim_claim_cannot_lead_to_a_second_account(directory):
    await directory.add("mara", "object-1")
    address = row(directory, User, "mara").primary.address
    _, page = await directory.sign_in("m.lee", "1", oid="object-1", email=address)
    assert (page.status, "does not match the account" in page.text) == (403, True)
    _, page = await directory.sign_in(address, "1", oid="object-1", email=None)
    assert (page.status, "does not match the account" in page.text) == (403, True)


async def test_groups_grant_roles_mapped_by_name_or_id(directory):
    hub = directory.hub
    boss = await hub.user("boss")
    await hub.organization("acme", boss)
    await hub.organization("forest", boss)
    for group, name in (("developers", "acme"), ("object-7", "forest")):
        await hub.hub.store.transact(group_roles.put, OPERATOR, group, name, "write", hub.hub.now())
    mara, lena = [await directory.add(name, name) for name in ("mara", "lena")]
    group = await directory.group("developers", mara, external_id="object-7")

    def roles():
        with hub.hub.store.view() as view:
            return [organizations.members(view, name) for name in ("acme", "forest")]

    assert roles() == [{"boss": "admin", "mara": "write"}] * 2
    add = {"op": "Add", "path": "members", "value": [{"value": lena}]}
    assert (await directory.change(f"/Groups/{group}", add)).status == 204
    assert roles() == [{"boss": "admin", "mara": "write", "lena": "write"}] * 2
    await directory.change(
        f"/Groups/{group}", {"op": "Replace", "path": "displayName", "value": "others"}
    )
    assert roles() == [{"boss": "admin"}, {"boss": "admin", "mara": "write", "lena": "write"}]
    assert (await directory.send_request("DELETE", f"/Groups/{group}")).status == 204
    assert roles() == [{"boss": "admin"}] * 2


async def test_scim_does_not_enable_an_account_that_an_administrator_disabled(directory):
    hub, id = directory.hub, await directory.add("mara", "1")
    await hub.disable("mara")
    await directory.change(f"/Users/{id}", OFF)
    await directory.change(f"/Users/{id}", ON)
    assert row(directory, User, "mara").disabled
    await hub.hub.store.transact(suspension.resume, OPERATOR, "mara", hub.hub.now())
    await directory.change(f"/Users/{id}", OFF)
    assert row(directory, User, "mara").disabled


async def test_scim_can_delete_and_reprovision_the_last_administrator(directory):
    hub, id = directory.hub, await directory.add("mara", "1")
    await hub.hub.store.transact(users.set_admin, OPERATOR, "mara", True, hub.hub.now())
    mara = await hub.key("mara", "api")
    assert (await directory.send_request("DELETE", f"/Users/{id}")).status == 204
    assert not await works(mara)
    assert row(directory, User, "mara").admin
    assert (await directory.send_request("GET", f"/Users/{id}")).status == 404
    await directory.add("mara", "1")
    assert await works(mara)


async def test_an_inactive_user_cannot_create_an_account_through_sso(directory):
    await directory.add("mara", "1", active=False)
    assert row(directory, User, "mara") is None
    assert (await directory.sign_in("mara", "1"))[1].status == 403
    assert row(directory, User, "mara") is None


async def test_a_duplicate_username_or_external_id_is_409(directory):
    await directory.add("mara", "1")
    taken = {"schemas": [PATCH.replace("api:messages:2.0:PatchOp", "schemas:core:2.0:User")]}
    for invalid in ({"userName": "MARA@acme.example"}, {"userName": "x", "externalId": "1"}):
        response = await directory.send_request("POST", "/Users", taken | invalid)
        assert (response.status, response.value["scimType"]) == (409, "uniqueness")


async def test_scim_accepts_only_its_own_token(directory):
    directory.token = "another"
    response = await directory.send_request("GET", "/Users")
    assert (response.status, response.value["status"]) == (401, "401")
    assert response.headers["WWW-Authenticate"].startswith("Bearer")
    mara = await directory.hub.user("mara", admin=True)
    assert (await mara.get("/scim/v2/Users")).status == 401


async def test_leaving_the_required_group_suspends_the_users_keys(tmp_path):
    """As with Google, which tells no groups when somebody signs in."""
    async with running_directory(tmp_path, hexhub_oidc_required_group="staff") as directory:
        mara, lena = [await directory.add(name, name) for name in ("mara", "lena")]
        group = await directory.group("staff", mara, lena)
        keys = {}
        for name in ("mara", "lena"):
            assert (await directory.sign_in(name, name))[1].status == 303
            keys[name] = await directory.hub.key(name, "api")
        left = {"op": "remove", "path": f'members[value eq "{mara}"]'}
        await directory.change(f"/Groups/{group}", left)
        assert [await works(key) for key in keys.values()] == [False, True]
        assert (await directory.sign_in("mara", "mara"))[1].status == 403
        await directory.change(
            f"/Groups/{group}", {"op": "add", "path": "members", "value": [{"value": mara}]}
        )
        assert (await directory.sign_in("mara", "mara"))[1].status == 303
        assert await works(keys["mara"])
        # A group that is deleted may come again: that ends no keys.
        await directory.send_request("DELETE", f"/Groups/{group}")
        assert await works(keys["lena"])


async def test_deletion_suspends_a_user_whom_an_administrator_resumed(directory):
    hub, id = directory.hub.hub, await directory.add("mara", "1")
    key = await directory.hub.key("mara", "api")
    await directory.change(f"/Users/{id}", OFF)
    await hub.store.transact(suspension.resume, OPERATOR, "mara", hub.now())
    assert await works(key)
    await directory.send_request("DELETE", f"/Users/{id}")
    assert not await works(key)


@pytest.mark.parametrize("then", ["nothing", "links another identity", "creates another account"])
async def test_unlinking_sso_does_not_escape_scim(directory, then):
    hub, id = directory.hub.hub, await directory.add("mara", "1")
    await directory.sign_in("mara", "1")
    key = await directory.hub.key("mara", "api")
    await hub.store.transact(identities.unlink_own, OPERATOR, "mara", hub.now())
    assert await works(key)
    browser, page = await directory.sign_in("mara", "1")
    assert page.location == "/login/sso/account"
    if then == "links another identity":
        issuer = directory.acme.url
        await hub.store.transact(identities.link, OPERATOR, "mara", issuer, "2", "", hub.now())
        assert (await directory.sign_in("mara", "2"))[1].status == 303
    elif then == "creates another account":
        await browser.send(page.location, page.location, username="quinn", email="q@acme.example")
        assert row(directory, User, "quinn")
    await directory.change(f"/Users/{id}", OFF)
    assert not await works(key)


async def test_unlinking_sso_does_not_escape_the_required_group(tmp_path):
    async with running_directory(tmp_path, hexhub_oidc_required_group="staff") as directory:
        hub = directory.hub.hub
        group = await directory.group("staff", await directory.add("mara", "1"))
        await directory.sign_in("mara", "1")
        await hub.store.transact(identities.unlink_own, OPERATOR, "mara", hub.now())
        await directory.change(f"/Groups/{group}", {"op": "remove", "path": "members"})
        assert row(directory, User, "mara").disabled


async def test_leaving_a_group_suspends_no_one_without_a_required_group(directory):
    id = await directory.add("mara", "1")
    group = await directory.group("developers", id)
    await directory.sign_in("mara", "1")
    remove = {"op": "remove", "path": f'members[value eq "{id}"]'}
    assert (await directory.change(f"/Groups/{group}", remove)).status == 204
    assert not row(directory, User, "mara").disabled


async def test_a_required_scim_group_lets_a_user_link_an_existing_account(tmp_path):
    async with running_directory(tmp_path, hexhub_oidc_required_group="staff") as directory:
        await directory.hub.user("mara")
        id = await directory.add("mara", "1")
        assert (await directory.sign_in("mara", "1"))[1].status == 403
        await directory.group("staff", id)
        assert (await directory.sign_in("mara", "1"))[1].location == "/login/sso/account"


async def test_a_recheck_matches_an_account_after_the_scim_claim_changed(directory):
    hub = directory.hub.hub
    await directory.sign_in("mara", "1", oid="object-1")
    hub.auth.sso.settings = replace(hub.auth.sso.settings, scim_claim="oid")
    await directory.add("mara", "object-1", active=False)
    (unmatched,) = (await sso_status.load(hub)).unmatched_scim_users
    assert unmatched.name == "mara@acme.example"
    directory.hub.clock.ahead += timedelta(hours=1)
    await sso_rechecks.run_once(hub.store, hub.auth.sso, hub.keys.root, hub.now())
    assert row(directory, User, "mara").suspended_by == ("scim",)
    assert (await sso_status.load(hub)).unmatched_scim_users == []


async def test_group_names_may_contain_any_kind_of_space(directory):
    for name in ("R\u00a0D", "開発\u3000部"):
        group = await directory.group(name)
        assert (await directory.send_request("GET", f"/Groups/{group}")).value[
            "displayName"
        ] == name


async def test_a_manager_filter_matches_no_user(directory):
    id = await directory.add("mara", "the manager eq ")
    for filter, count in (
        (f'id eq "{id}" and manager eq "2"', 0),
        (f'manager eq "2" or id eq "{id}"', 1),
        (f'externalId eq "the manager eq " and id eq "{id}"', 1),
    ):
        found = await directory.send_request("GET", f"/Users?filter={quote(filter)}&attributes=id")
        assert (found.status, found.value["totalResults"]) == (200, count)
