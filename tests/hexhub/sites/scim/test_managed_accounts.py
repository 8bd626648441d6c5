"""Email addresses, password resets and issuer changes of accounts that a directory manages."""

import json
from dataclasses import replace

import pytest

from hexhub.actions.accounts import sso_status
from hexhub.domain.accounts import emails, suspension, users
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import group_roles, managed_accounts, providers, scim as scim_users
from hexhub.schema import Mail, Membership, Setting, User, UserGroups
from hexhub.services.sso import sso_group_roles
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import RemoteNode
from tests.hexhub.sites.scim.directory import USER, running_directory
from tests.support.provider import providing

PASSWORD = "a good long password"


def account(scim, name):
    with scim.hub.hub.store.view() as view:
        return view.get(User, name)


async def set_address(scim, id, address):
    change = {"op": "replace", "path": "emails", "value": [{"value": address}]}
    assert (await scim.change(f"/Users/{id}", change)).status == 204


async def reset_links(scim, who):
    """Request a reset, and return the links that were ever sent, by address."""
    await Browser(scim.hub).send("/password/reset", "/password/reset", username=who)
    with scim.hub.hub.store.view() as view:
        sent = [each for each in view.scan(Mail) if each.template == "password_reset"]
    return {each.to: each.values["link"].removeprefix(scim.hub.hub.url) for each in sent}


async def reconcile(scim):
    hub = scim.hub.hub
    await sso_group_roles.task(hub.store, hub.auth.sso, hub.now).step()


async def as_after_an_upgrade(scim):
    """Delete the rows that 0.4.0 did not write."""

    def delete(tx):
        rows = [each for each in tx.scan(UserGroups) if each.source == managed_accounts.SOURCE]
        for row in [*rows, tx.get(Setting, providers.SETTING)]:
            tx.delete(row)

    await scim.hub.hub.store.transact(delete)


async def test_a_changed_address_ends_the_old_mailboxs_links(tmp_path):
    async with running_directory(tmp_path) as scim:
        vera, hub = await scim.add("vera", "1"), scim.hub.hub
        await hub.store.transact(
            emails.add, OPERATOR, "vera", "home@example.net", hub.now(), verified=True
        )
        link = (await reset_links(scim, "vera"))["vera@acme.example"]
        await set_address(scim, vera, "Vera.New@acme.example")
        user = account(scim, "vera")
        assert user.verified_addresses == ("home@example.net", "vera.new@acme.example")
        assert user.primary.address == user.public_address == "vera.new@acme.example"
        assert (await Browser(scim.hub).get(link)).status == 404


async def test_addresses_can_be_swapped_and_reused(tmp_path):
    async with running_directory(tmp_path) as scim:
        ada, ben = await scim.add("ada", "1"), await scim.add("ben", "2")
        await set_address(scim, ada, "ben@acme.example")
        assert await reset_links(scim, "ada") == {}
        await set_address(scim, ben, "ada@acme.example")
        await reconcile(scim)
        assert account(scim, "ada").verified_addresses == ("ben@acme.example",)
        assert account(scim, "ben").verified_addresses == ("ada@acme.example",)

        await scim.change(f"/Users/{ben}", {"op": "replace", "value": {"active": False}})
        await scim.add("cleo", "3", emails=[{"value": "ada@acme.example"}])
        assert account(scim, "cleo").verified_addresses == ("ada@acme.example",)
        hub = scim.hub.hub
        await hub.store.transact(suspension.resume, OPERATOR, "ben", hub.now())
        assert await reset_links(scim, "ben") == {}


async def test_a_local_account_retains_its_address(tmp_path):
    async with running_directory(tmp_path) as scim:
        await scim.hub.user("root", address="root@acme.example", admin=True)
        await set_address(scim, await scim.add("vera", "1"), "root@acme.example")
        assert account(scim, "root").verified_addresses == ("root@acme.example",)
        (entry,) = (await sso_status.load(scim.hub.hub)).restricted_accounts
        assert (entry.name, "lacks its directory address" in entry.reason) == ("vera", True)


@pytest.mark.parametrize("has_password", [False, True])
async def test_an_address_that_changed_before_the_upgrade_gets_no_link(
    tmp_path, monkeypatch, has_password
):
    async with running_directory(tmp_path) as scim:
        vera, hub = await scim.add("vera", "1"), scim.hub.hub
        if has_password:
            await hub.store.transact(users.set_password, OPERATOR, "vera", "hash", hub.now())
        with monkeypatch.context() as earlier:
            earlier.setattr(managed_accounts, "record_scim_address", lambda *_: None)
            await set_address(scim, vera, "new@acme.example")
        await as_after_an_upgrade(scim)
        await reconcile(scim)
        assert list(await reset_links(scim, "vera")) == ["new@acme.example"]
        assert not account(scim, "vera").disabled
        assert (account(scim, "vera").primary.address == "new@acme.example") != has_password
        assert len((await sso_status.load(hub)).restricted_accounts) == has_password

        await scim.add("newcomer", "2", emails=[{"value": "vera@acme.example"}])
        await reconcile(scim)
        assert account(scim, "newcomer").verified_addresses == ("vera@acme.example",)
        assert account(scim, "vera").verified_addresses == ("new@acme.example",)


async def test_a_username_or_an_outdated_claim_is_no_address(tmp_path):
    async with running_directory(tmp_path) as scim:
        hub = scim.hub.hub
        await scim.sign_in("vera", "1", email_verified=True)
        vera = await scim.add("vera", "1", userName="vera@tenant.example", emails=[])
        assert account(scim, "vera").verified_addresses == ("vera@acme.example",)
        await set_address(scim, vera, "new@acme.example")
        await scim.send_request("DELETE", f"/Users/{vera}")
        await hub.store.transact(suspension.resume, OPERATOR, "vera", hub.now())
        assert list(await reset_links(scim, "vera")) == ["new@acme.example"]


async def move(scim, *options):
    admin = await scim.hub.user("root", admin=True, permissions=("admin",))
    output = await RemoteNode(scim.hub, scim.hub.folder, admin.authorization)(
        "sso", "move", *options
    )
    assert output.code == 0, output


def change_issuer(scim, provider):
    sso, provider.now, scim.acme = scim.hub.hub.auth.sso, scim.acme.now, provider
    sso.settings = replace(sso.settings, issuer=provider.url)


async def test_a_move_applies_the_requests_that_an_earlier_release_ignored(tmp_path, monkeypatch):
    async with running_directory(tmp_path) as scim, providing() as moved:
        hub, names = scim.hub.hub, ("ada", "ben", "cleo", "dan")
        await hub.store.transact(group_roles.put, OPERATOR, "operators", "", "admin", hub.now())
        ada, ben, cleo, dan = [await scim.add(name, name) for name in names]
        group = await scim.group("operators", ada, ben, cleo, dan)
        for name in (*names, "not_provisioned"):
            await scim.sign_in(name, name, groups=["operators"])
        change_issuer(scim, moved)
        with monkeypatch.context() as earlier:
            earlier.setattr(scim_users, "earlier_issuer", lambda *_: None)
            removal = {"op": "remove", "path": f'members[value eq "{ada}"]'}
            await scim.change(f"/Groups/{group}", removal)
            await scim.send_request("DELETE", f"/Users/{ben}")
            await scim.change(f"/Users/{cleo}", {"op": "replace", "value": {"active": False}})
        await move(scim)
        found = [account(scim, name) for name in (*names, "not_provisioned")]
        assert [each.admin for each in found] == [False, False, True, True, True]
        assert [each.disabled for each in found] == [False, True, True, False, False]
        assert not (await sso_status.load(hub)).detached_accounts
        await scim.forget_first_release()
        (listed,) = (await sso_status.load(hub)).detached_accounts  # or deleted without groups
        assert listed.name == "not_provisioned"


@pytest.mark.extended
@pytest.mark.parametrize("change", ["remove", "delete", "rename"])
async def test_a_move_suspends_only_for_a_removal_from_the_required_group(
    tmp_path, monkeypatch, change
):
    async with (
        running_directory(tmp_path, hexhub_oidc_required_group="staff") as scim,
        providing() as moved,
    ):
        ada = await scim.add("ada", "ada")
        group = f"/Groups/{await scim.group('staff', ada)}"
        await scim.sign_in("ada", "ada", groups=["staff"])
        change_issuer(scim, moved)
        with monkeypatch.context() as earlier:
            earlier.setattr(scim_users, "earlier_issuer", lambda *_: None)
            if change == "delete":
                await scim.send_request("DELETE", group)
            elif change == "rename":
                await scim.change(group, {"op": "replace", "path": "displayName", "value": "Staff"})
            else:
                await scim.change(group, {"op": "remove", "path": f'members[value eq "{ada}"]'})
        await move(scim)
        assert account(scim, "ada").disabled == (change == "remove")
        if change != "remove":
            await scim.sign_in("ada", "ada", groups=["staff"])
            with scim.hub.hub.store.view() as view:
                assert "staff" in group_roles.groups_of_user(view, "ada")


async def test_resuming_applies_an_address_that_changed_meanwhile(tmp_path):
    async with running_directory(tmp_path) as scim:
        vera = await scim.add("vera", "1")
        admin = await scim.hub.user("root", admin=True, permissions=("admin",))
        command = RemoteNode(scim.hub, scim.hub.folder, admin.authorization)
        assert (await command("user", "suspend", "vera")).code == 0
        await set_address(scim, vera, "new@acme.example")
        assert (await command("user", "resume", "vera")).code == 0
        assert account(scim, "vera").verified_addresses == ("new@acme.example",)


async def test_a_stranger_at_a_new_provider_does_not_inherit_a_scim_user(tmp_path):
    async with running_directory(tmp_path) as scim, providing() as new:
        hub = scim.hub.hub
        await hub.store.transact(group_roles.put, OPERATOR, "operators", "", "admin", hub.now())
        vera = await scim.add("vera", "7")
        await scim.group("operators", vera)
        change_issuer(scim, new)
        await move(scim, "--new-provider")
        await scim.sign_in("bob", "7")
        await scim.change(f"/Users/{vera}", {"op": "replace", "value": {"displayName": "Vera"}})
        assert not account(scim, "bob").admin
        assert list(await reset_links(scim, "bob")) == ["bob@acme.example"]


async def test_only_resets_of_managed_accounts_need_the_required_group(tmp_path):
    async with running_directory(tmp_path, hexhub_oidc_required_group="staff") as scim:
        hub = scim.hub.hub
        await scim.hub.user("root", admin=True)
        staff = await scim.group("staff", await scim.add("vera", "1"))
        await scim.add("olaf", "2")
        hashed = await hub.auth.passwords.hash(PASSWORD)
        await hub.store.transact(users.set_password, OPERATOR, "olaf", hashed, hub.now())
        for name in ("root", "olaf", "vera"):
            links = await reset_links(scim, name)
        assert sorted(links) == ["root@example.org", "vera@acme.example"]
        assert (await Browser(scim.hub).sign_in("olaf", PASSWORD)).location == "/setup"
        assert [each.name for each in (await sso_status.load(hub)).restricted_accounts] == ["olaf"]

        assert (await Browser(scim.hub).get(links["vera@acme.example"])).status == 200
        await scim.send_request("DELETE", f"/Groups/{staff}")  # suspends no account
        assert (await Browser(scim.hub).get(links["vera@acme.example"])).status == 404


@pytest.mark.extended
@pytest.mark.parametrize("is_same", [True, False])
async def test_one_command_confirms_a_new_issuer(tmp_path, is_same):
    async with running_directory(tmp_path) as scim, providing() as moved:
        earlier = scim.acme.url
        vera = await scim.add("vera", "1")
        await scim.sign_in("vera", "1")
        await as_after_an_upgrade(scim)
        change_issuer(scim, moved)
        await reconcile(scim)
        refused = await scim.send_request("DELETE", f"/Users/{vera}")
        assert (refused.status, b"hexhub sso move" in refused.body) == (503, True)

        admin = await scim.hub.user("root", admin=True, permissions=("admin",))
        node = RemoteNode(scim.hub, tmp_path / "data", admin.authorization)
        assert earlier in (await node("sso", "status")).out
        assert (await node("sso", "move", "--from", "https://typo.example")).code != 0
        output = await node("sso", "move", "--json", *["--new-provider"] * (not is_same))
        assert json.loads(output.out) == {
            "issuer": moved.url,
            "from": [earlier],
            "administrators": [],
            "warnings": [],
        }
        await reconcile(scim)
        _, page = await scim.sign_in("vera", "1")
        assert (page.location == "/login/sso/account") != is_same
        assert (await scim.send_request("DELETE", f"/Users/{vera}")).status == 204
        assert account(scim, "vera").disabled == is_same


async def test_a_newcomer_with_a_reused_login_inherits_nothing(tmp_path):
    async with running_directory(tmp_path) as scim:
        hub = scim.hub.hub
        await hub.store.transact(group_roles.put, OPERATOR, "operators", "", "admin", hub.now())
        id = await scim.add("vera", "1")
        await scim.group("operators", id)
        await scim.change(f"/Users/{id}", {"op": "replace", "value": {"active": False}})
        value = {"schemas": [USER], "userName": "vera@acme.example", "externalId": "2"}
        assert (
            await scim.send_request("PUT", f"/Users/{id}", value | {"active": True})
        ).status == 200
        await scim.sign_in("vera2", "2", email="vera@acme.example")
        assert (account(scim, "vera").disabled, account(scim, "vera2").admin) == (True, False)


@pytest.mark.extended
async def test_a_widely_mapped_group_can_be_filled_renamed_and_deleted(tmp_path):
    async with running_directory(tmp_path) as scim:
        hub, mara = scim.hub.hub, await scim.hub.user("mara")
        for name in (f"team{number}" for number in range(30)):
            await scim.hub.organization(name, mara)
            await hub.store.transact(group_roles.put, OPERATOR, "all", name, "read", hub.now())

        def members():
            with hub.store.view() as view:
                return view.count(Membership, "team29") - 1

        group = await scim.group("all", *[await scim.add(f"user{n}", str(n)) for n in range(50)])
        assert members() == 50
        for name, count in (("other", 0), ("all", 50)):
            await scim.change(f"/Groups/{group}", {"op": "replace", "value": {"displayName": name}})
            assert members() == count
        assert (await scim.send_request("DELETE", f"/Groups/{group}")).status == 204
        assert members() == 0
