"""The cases of a replaced provider that the directory model does not reach."""

from dataclasses import replace

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import group_roles
from hexhub.schema import ScimMember, User, UserGroups
from hexhub.tasks import sso_rechecks
from tests.hexhub.cli.commands import RemoteNode
from tests.hexhub.sites.scim.directory import directing
from tests.support.provider import providing


@pytest.fixture
async def undecided(tmp_path):
    """vera, the only administrator, has that role through the earlier provider's directory."""
    async with directing(tmp_path, hexhub_oidc_required_group="staff") as scim, providing() as new:
        hub = scim.hub.hub
        await hub.store.transact(group_roles.put, OPERATOR, "staff", "", "admin", hub.now())
        scim.staff = f"/Groups/{await scim.group('staff', await scim.add('vera', '1'))}"
        await scim.sign_in("vera", "1", groups=[])
        scim.key = await scim.hub.key("vera", "admin")
        scim.command = RemoteNode(scim.hub, tmp_path, scim.key.authorization)
        scim.earlier, scim.acme, new.now = scim.acme.url, new, scim.acme.now
        hub.auth.sso.settings = replace(hub.auth.sso.settings, issuer=new.url)
        yield scim


@pytest.fixture
async def scim(undecided):
    assert "groups: vera." in (await undecided.command("sso", "move", "--new-provider")).out
    return undecided


def row(scim, table, *key):
    with scim.hub.hub.store.view() as view:
        return next(view.scan(table, *key), None)


async def test_prune_previews_and_retains_the_last_administrator(scim):
    assert "groups of a replaced provider" in (await scim.command("sso", "status")).out
    preview = await scim.command("sso", "prune", "--dry-run")
    assert preview.out.splitlines()[2].split() == ["vera", "admin"]
    assert "without an administrator" in preview.out
    assert (await scim.command("sso", "prune", "--yes")).code != 0
    assert (await scim.key.post("/api/admin/sso/prune", {})).status == 409
    await scim.hub.user("root", admin=True)
    assert (await scim.command("sso", "prune", stdin="n\n")).code != 0
    assert row(scim, User, "vera").admin
    assert (await scim.command("sso", "prune", stdin="y\n")).code == 0
    assert not row(scim, User, "vera").admin


async def test_linking_with_the_same_role_retains_an_admin_key(scim):
    assert (await scim.link("vera", "new", groups=["staff"])).status == 303
    assert row(scim, UserGroups, "vera", "scim") is None
    assert (await scim.key.get("/api/admin/users")).status == 200


@pytest.mark.parametrize("event", ["sign-in", "re-check", "move"])
async def test_groups_that_an_earlier_release_retained_at_the_link_end(scim, event):
    hub, retained = scim.hub.hub, row(scim, UserGroups, "vera", "scim")
    await scim.link("vera", "new", groups=["staff"])
    await hub.store.transact(lambda tx: tx.put(retained))
    await scim.drop_new_fields()
    if event == "sign-in":
        assert (await scim.sign_in("vera", "new", groups=[]))[1].status == 403
        assert row(scim, User, "vera").disabled
        return
    if event == "move":
        await scim.command("sso", "move", "--new-provider")
    else:
        scim.hub.clock.advance(7200)
        await sso_rechecks.run_once(hub.store, hub.auth.sso, hub.keys.root, hub.now())
    assert row(scim, UserGroups, "vera", "scim") is None


async def test_the_new_directory_sees_empty_groups_and_can_delete_them(scim):
    assert not (await scim.ask("GET", scim.staff)).value.get("members")
    assert (await scim.ask("DELETE", scim.staff)).status == 204
    assert row(scim, ScimMember) is None


async def test_a_mistaken_replacement_can_be_corrected(scim):
    assert (await scim.command("sso", "move", "--from", scim.earlier)).code == 0
    assert (await scim.sign_in("vera", "1", groups=[]))[1].status == 303
    assert row(scim, User, "vera").admin


@pytest.mark.parametrize("subject", ["1", "new"])
async def test_the_move_ends_the_groups_of_a_user_who_has_already_linked(undecided, subject):
    await undecided.drop_new_fields()
    await undecided.link("vera", subject, groups=["staff"])
    assert (await undecided.command("sso", "move", "--new-provider")).code == 0
    assert row(undecided, UserGroups, "vera", "scim") is None
    assert (await undecided.sign_in("vera", subject, groups=[]))[1].status == 403


async def test_the_move_retains_a_last_administrator_who_has_already_linked(undecided):
    sso = undecided.hub.hub.auth.sso
    sso.settings = replace(sso.settings, required_group=None)
    await undecided.link("vera", "1", groups=[])
    refused = await undecided.command("sso", "move", "--new-provider")
    assert row(undecided, User, "vera").admin
    assert "vera, the last administrator" in refused.err
    assert (await undecided.command("user", "admin", "vera")).code == 0
    assert (await undecided.command("sso", "move", "--new-provider")).code == 0
    assert row(undecided, UserGroups, "vera", "scim") is None
    assert row(undecided, User, "vera").admin
