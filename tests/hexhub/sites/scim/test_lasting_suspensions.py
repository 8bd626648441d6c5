"""Suspensions of accounts that are not linked to SSO, or that are deleted."""

from functools import partial

import pytest
from msgspec.structs import replace

from hexhub.actions.accounts import sso_status
from hexhub.domain.accounts import emails, suspension, users
from hexhub.domain.core import scim_token
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import accounts
from hexhub.domain.sso import identities
from hexhub.monitoring.findings.sso import check_deprovisioning
from hexhub.schema import FormerUser, Identity, ScimAccount, ScimUser, User
from hexhub.services.sso import sso_group_roles
from tests.hexhub.browser import Browser
from tests.hexhub.sites.api.ci_jobs import operate
from tests.hexhub.sites.scim.directory import PASSWORD, running_directory

ADDRESS = "olaf@acme.example"


@pytest.fixture
async def scim(tmp_path):
    async with running_directory(tmp_path) as scim:
        yield scim


async def update(scim, id, **value):
    assert (await scim.change(f"/Users/{id}", {"op": "replace", "value": value})).status < 300


async def leave(scim, id, way):
    if way == "delete":
        assert (await scim.send_request("DELETE", f"/Users/{id}")).status == 204
    else:
        await update(scim, id, active=False)


async def works(key):
    return (await key.get("/api/packages")).status == 200


async def listed(scim, key):
    return {each.name: each.reason for each in getattr(await sso_status.load(scim.hub.hub), key)}


@pytest.mark.parametrize("way", ["deactivate", "delete"])
async def test_an_account_from_before_sso_leaves_and_returns_with_its_directory_user(scim, way):
    olaf = await scim.hub.user("olaf", address=ADDRESS)
    id = await scim.add("olaf", "1")
    await leave(scim, id, way)
    assert not await works(olaf)
    assert (await scim.sign_in("olaf", "1"))[1].status == 403
    await (scim.add("olaf", "1") if way == "delete" else update(scim, id, active=True))
    assert await works(olaf)
    with scim.hub.hub.store.view() as view:
        assert [*view.scan(Identity), *view.scan(ScimAccount)] == []


async def test_no_suspension_is_promised_without_a_scim_token(scim):
    await scim.hub.user("olaf", address=ADDRESS)
    await scim.add("olaf", "1")
    assert "suspends it" in (await listed(scim, "uncontrolled_accounts"))["olaf"]
    await scim.hub.hub.store.transact(scim_token.replace, OPERATOR, None, scim.hub.hub.now())
    assert "suspends it" not in (await listed(scim, "uncontrolled_accounts"))["olaf"]


async def test_each_source_lifts_only_its_own_suspension(scim):
    olaf = await scim.hub.user("olaf", address=ADDRESS)
    id = await scim.add("olaf", "1")
    await update(scim, id, active=False)
    await operate(scim.hub, suspension.suspend, "olaf")
    await update(scim, id, active=True)
    assert not await works(olaf)
    await update(scim, id, active=False)
    await operate(scim.hub, accounts.resume, "olaf")
    await update(scim, id, active=True, externalId="a newcomer")
    assert not await works(olaf)
    await operate(scim.hub, accounts.resume, "olaf")
    assert await works(olaf)


@pytest.mark.parametrize("reason", ["unverified", "controlled", "already inactive"])
async def test_an_address_does_not_always_suspend(scim, reason):
    if reason == "controlled":
        await scim.add("olaf", "2", userName="olaf")
    else:
        await scim.hub.user("olaf", address=ADDRESS, verified=reason != "unverified")
    id = await scim.add("olaf", "1", active=reason != "already inactive")
    found = (await listed(scim, "uncontrolled_accounts")).get("olaf", "")
    assert (bool(found), "deactivated" in found) == (reason != "controlled", "inactive" in reason)
    await leave(scim, id, "delete")
    with scim.hub.hub.store.view() as view:
        assert not users.find(view, "olaf").disabled


@pytest.mark.parametrize("way", ["deactivate", "delete"])
async def test_the_last_administrator_is_reported_until_suspended(scim, way):
    olaf = await scim.hub.user("olaf", address=ADDRESS, admin=True)
    await leave(scim, await scim.add("olaf", "1"), way)
    await scim.hub.user("mara", admin=True)
    assert await works(olaf)
    assert list(await listed(scim, "deprovisioned_administrators")) == ["olaf"]
    (finding,) = check_deprovisioning({"deprovisioned_administrators": [{"name": "olaf"}]})
    assert finding.level == "bad"
    await operate(scim.hub, suspension.suspend, "olaf")
    assert await listed(scim, "deprovisioned_administrators") == {}


@pytest.mark.extended
@pytest.mark.parametrize("origin", ["sso", "scim", "password"])
async def test_a_suspension_outlives_its_account_until_it_is_lifted(scim, origin):
    hub, browser = scim.hub, Browser(scim.hub)
    admin = await hub.user("mara", admin=True, password=PASSWORD, permissions=("admin",))
    if origin == "scim":
        await leave(scim, await scim.add("olaf", "1"), "delete")
    else:
        await (scim.sign_in("olaf", "1") if origin == "sso" else hub.user("olaf", address=ADDRESS))
        await operate(hub, suspension.suspend, "olaf")
    await operate(hub, accounts.delete, "olaf")
    claims = {"email": ADDRESS} if origin == "password" else {}
    assert (await scim.sign_in("olaf2", "1", **claims))[1].status == 403
    assert list(await listed(scim, "suspended_deleted_accounts")) == ["olaf"]
    with hub.hub.store.view() as view:
        assert ADDRESS not in repr(view.get(FormerUser, "olaf"))

    if origin == "password":
        await browser.sign_in("mara", PASSWORD)
        await browser.send("/admin/users", "/admin/users/olaf/resume")
    else:
        assert (await scim.sign_in("newcomer", "2", email=ADDRESS))[1].status == 303
        value = (await admin.post("/api/admin/users/olaf/resume")).value
        assert value["deleted_user"] == value["user"]["username"] == "olaf"
    returned, _ = await scim.sign_in("olaf2", "1", **claims)
    assert (await returned.get("/dashboard")).status == 200


async def test_unlinking_does_not_readmit_a_user_whom_scim_deleted(scim):
    id = await scim.add("olaf", "1")
    await scim.sign_in("olaf", "1")
    await leave(scim, id, "delete")
    await operate(scim.hub, identities.unlink, "olaf")
    assert (await scim.sign_in("olaf2", "1"))[1].status == 403


@pytest.mark.parametrize("way", ["scim", "suspended", "deleted"])
async def test_a_token_without_an_email_claim_does_not_evade_a_suspension(scim, way):
    await scim.hub.user("olaf", address=ADDRESS)
    if way == "scim":
        await leave(scim, await scim.add("olaf", "1"), "delete")
    else:
        await operate(scim.hub, suspension.suspend, "olaf")
    if way == "deleted":
        await operate(scim.hub, accounts.delete, "olaf")
    browser, page = await scim.sign_in("other" if way == "scim" else ADDRESS, "1", email=None)
    if page.status == 303:
        form = "/login/sso/account"
        page = await browser.send(form, form, username="olaf2", email="new@example.org")
    assert page.status == 403


@pytest.mark.parametrize("second", ["account", "directory user"])
async def test_the_first_match_lasts_and_a_second_is_reported(scim, second):
    olaf = await scim.hub.user("olaf", address="private@example.org")
    id = await scim.add("olaf", None)
    await operate(scim.hub, partial(emails.add, verified=True), "olaf", ADDRESS)
    if second == "account":
        await operate(scim.hub, emails.remove, "olaf", ADDRESS)
        other = await scim.hub.user("manager", address=ADDRESS)
    else:
        id = await scim.add("olaf", "2", userName="olaf-admin")
    assert len(await listed(scim, "address_conflicts")) == (1 if second == "account" else 2)
    await leave(scim, id, "deactivate")
    assert not await works(olaf)
    assert second != "account" or await works(other)


@pytest.mark.parametrize("has_left", [False, True])
async def test_the_matches_and_suspensions_of_0_8_are_recorded(scim, has_left):
    olaf, store = await scim.hub.user("olaf", address=ADDRESS), scim.hub.hub.store
    id = await scim.add("olaf", "1")
    await update(scim, id, active=not has_left)
    await store.transact(lambda tx: tx.put(replace(tx.get(ScimUser, id), address_match=None)))

    await sso_group_roles.record_address_matches(
        store, scim.hub.hub.auth.sso.settings.issuer, scim.hub.hub.now()
    )

    with store.view() as view:
        assert view.get(ScimUser, id).address_match == "olaf"
    assert await works(olaf) != has_left
    await operate(scim.hub, accounts.resume, "olaf")
    await leave(scim, id, "delete")
    assert not await works(olaf)


@pytest.mark.parametrize("leaver", ["owner", "second login"])
async def test_each_login_of_a_shared_mailbox_suspends_its_account(scim, leaver):
    """The login that equals the address can be a stale one, which nobody deactivates."""
    olaf = await scim.hub.user("olaf", address=ADDRESS)
    owner, second = await scim.add("olaf", "1"), await scim.add("olaf", "2", userName="adm-olaf")
    await leave(scim, owner if leaver == "owner" else second, "deactivate")
    assert not await works(olaf)
    assert await listed(scim, "address_conflicts") == {}


@pytest.mark.parametrize("is_linked", [False, True])
async def test_a_deactivated_login_is_reported_while_another_controls_the_account(scim, is_linked):
    first = await scim.add("olaf", "1")
    if is_linked:
        await scim.sign_in("olaf", "1")
    await leave(scim, await scim.add("olaf", "2", userName="new-olaf"), "deactivate")
    assert f"active through {ADDRESS}" in (await listed(scim, "unmatched_scim_users"))["new-olaf"]
    await leave(scim, first, "deactivate")
    assert await listed(scim, "unmatched_scim_users") == {}


async def test_an_employee_is_resumed_after_the_removal_of_a_second_login(scim):
    olaf = await scim.hub.user("olaf", address=ADDRESS)
    owner, second = await scim.add("olaf", "1"), await scim.add("olaf", "2", userName="adm-olaf")
    await leave(scim, second, "delete")
    await operate(scim.hub, accounts.resume, "olaf")
    assert await works(olaf)
    assert await listed(scim, "address_conflicts") == {}
    await leave(scim, owner, "deactivate")
    assert not await works(olaf)


async def test_a_corrected_address_moves_the_match_from_a_colleagues_account(scim):
    olaf = await scim.hub.user("olaf", address=ADDRESS)
    ann = await scim.hub.user("ann", address="ann@acme.example")
    await scim.add("olaf", "1")
    id = await scim.add("olaf", "2", userName="ann@acme.example")
    await update(scim, id, emails=[{"value": "ann@acme.example"}])
    await leave(scim, id, "deactivate")
    assert (await works(olaf), await works(ann)) == (True, False)


async def test_a_first_activation_does_not_turn_a_correction_into_a_newcomer(scim):
    olaf = await scim.hub.user("olaf", address=ADDRESS)
    id = await scim.add("olaf", "wrong", active=False)
    await update(scim, id, active=True)
    await update(scim, id, externalId="1")
    assert await works(olaf)


async def test_a_linked_users_mistyped_address_matches_no_other_account(scim):
    olaf, id = await scim.hub.user("olaf", address=ADDRESS), await scim.add("ann", "1")
    await scim.sign_in("ann", "1")
    await update(scim, id, emails=[{"value": ADDRESS}])
    assert list(await listed(scim, "address_conflicts")) == ["ann@acme.example"]
    await leave(scim, id, "deactivate")
    assert await works(olaf)


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(
    "logins", [(ADDRESS, "olaf@admin.example"), ("e77", "adm-olaf"), ("e77", "olaf@admin.example")]
)
async def test_the_order_of_provisioning_does_not_protect_a_leaver(scim, logins, order):
    olaf = await scim.hub.user("olaf", address=ADDRESS)
    ids = {each: await scim.add("olaf", each, userName=each) for each in logins[::order]}
    assert await listed(scim, "address_conflicts")
    await leave(scim, ids[logins[0]], "delete")
    assert not await works(olaf)


@pytest.mark.parametrize("leaver", [0, 1])
async def test_a_closer_login_does_not_end_the_match_of_a_renamed_user(scim, leaver):
    olaf = await scim.hub.user("olaf", address=ADDRESS)
    first = await scim.add("olaf", "1", userName="e77")
    await update(scim, first, emails=[{"value": "former@acme.example"}])
    second = await scim.add("olaf", "2")
    assert await listed(scim, "address_conflicts")
    await leave(scim, (first, second)[leaver], "deactivate")
    assert not await works(olaf)


async def test_an_account_that_is_resumed_after_a_new_id_is_suspended_again(scim):
    id = await scim.add("olaf", "wrong")
    for change in ({"active": False}, {"active": True}, {"externalId": "1"}):
        await update(scim, id, **change)
    await operate(scim.hub, accounts.resume, "olaf")
    await leave(scim, id, "deactivate")
    with scim.hub.hub.store.view() as view:
        assert view.get(User, "olaf").disabled
