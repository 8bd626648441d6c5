"""The cases of a replaced provider that the directory model does not reach."""

from dataclasses import replace

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import group_roles
from hexhub.schema import ScimMember, User, UserGroups
from hexhub.services.sso import sso_rechecks
from tests.hexhub.cli.commands import RemoteNode
from tests.hexhub.sites.scim.directory import GROUP, running_directory
from tests.support.provider import providing


@pytest.fixture
async def undecided(tmp_path):
    """vera, the only administrator, has that role through the earlier provider's directory."""
    async with (
        running_directory(tmp_path, hexhub_oidc_required_group="staff") as scim,
        providing() as new,
    ):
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


@pytest.mark.extended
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
    assert not (await scim.send_request("GET", scim.staff)).value.get("members")
    assert (await scim.send_request("DELETE", scim.staff)).status == 204
    assert row(scim, ScimMember) is None


async def test_a_mistaken_replacement_can_be_corrected(scim):
    assert (await scim.command("sso", "move", "--from", scim.earlier)).code == 0
    assert (await scim.sign_in("vera", "1", groups=[]))[1].status == 303
    assert row(scim, User, "vera").admin


@pytest.mark.parametrize("subject", ["1", "new"])
async def test_the_move_removes_the_groups_of_an_already_linked_user(undecided, subject):
    await undecided.drop_new_fields()
    await undecided.link("vera", subject, groups=["staff"])
    assert (await undecided.command("sso", "move", "--new-provider")).code == 0
    assert row(undecided, UserGroups, "vera", "scim") is None
    assert (await undecided.sign_in("vera", subject, groups=[]))[1].status == 403


async def test_the_move_retains_an_already_linked_last_administrator(undecided):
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


@pytest.fixture
async def inherited(scim):
    """vera linked under 0.5.0 with the same claim, which retained her groups and her role."""
    hub, sso = scim.hub.hub, scim.hub.hub.auth.sso
    retained = row(scim, UserGroups, "vera", "scim")
    await scim.link("vera", "1", groups=["staff"])
    await hub.store.transact(lambda tx: tx.put(retained))
    await scim.drop_new_fields()
    assert (await scim.sign_in("vera", "1", groups=[]))[1].status == 303
    sso.settings = replace(sso.settings, required_group=None)
    assert row(scim, User, "vera").admin
    scim.root = await scim.hub.user("root", admin=True, permissions=("admin",))
    return scim


async def prune(scim, **body):
    return (await scim.root.post("/api/admin/sso/prune", body)).value


async def test_groups_of_unknown_origin_are_listed_and_end_only_on_request(inherited):
    scim = inherited
    assert "groups of unknown origin: vera" in (await scim.command("doctor")).out
    for option in ("--dry-run", "--yes"):
        listed = (await scim.command("sso", "prune", option)).out.splitlines()[2].split()
        assert listed == ["vera", "staff", row(scim, ScimMember).group, "admin"]
    assert (await scim.command("sso", "move", "--new-provider")).code == 0
    preview = await scim.command("sso", "prune", "--group", "staff", "--dry-run")
    assert preview.out.splitlines()[2].split() == ["vera", "admin"]
    assert row(scim, User, "vera").admin
    assert (await scim.command("sso", "prune", "--group", "staff", "--yes")).code == 0
    await scim.sign_in("vera", "1", groups=[])
    assert not row(scim, User, "vera").admin
    assert (await prune(scim))["unattributed"] == []


async def test_removing_a_group_of_unknown_origin_retains_the_last_administrator(inherited):
    await inherited.key.post("/api/admin/users/root/disable", {})
    assert (await inherited.key.post("/api/admin/sso/prune", {"groups": ["staff"]})).status == 409
    assert row(inherited, User, "vera").admin


@pytest.mark.extended
@pytest.mark.parametrize(
    "report",
    ["add", "add with a response", "replace", "no path", "put", "namesake", "unrelated patch"],
)
async def test_only_a_report_of_the_member_confirms_it(inherited, report):
    scim, id = inherited, row(inherited, ScimMember).user
    members = [{"value": id}]
    if report.startswith("add"):
        query = "" if report == "add" else "?attributes=members"
        await scim.change(scim.staff + query, {"op": "add", "path": "members", "value": members})
    elif report == "replace":
        await scim.change(scim.staff, {"op": "replace", "path": "members", "value": members})
    elif report == "no path":
        await scim.change(scim.staff, {"op": "add", "value": {"members": members}})
    elif report == "put":
        await scim.send_request(
            "PUT", scim.staff, {"schemas": [GROUP], "displayName": "staff", "members": members}
        )
    elif report == "namesake":
        await scim.group("staff", id)
    else:
        await scim.change(scim.staff, {"op": "replace", "path": "externalId", "value": "new"})
    lost = [
        role for user in (await prune(scim, groups=["staff"]))["users"] for role in user["roles"]
    ]
    assert lost == (["admin"] if report == "unrelated patch" else [])
    assert row(scim, User, "vera").admin == (not lost)


@pytest.mark.extended
@pytest.mark.parametrize("is_confirmed", [True, False])
async def test_pruning_retains_claimed_groups_only_after_a_sign_in_confirms_them(
    inherited, is_confirmed
):
    await inherited.sign_in("vera", "1", groups=["staff"])
    await inherited.drop_new_fields()
    if is_confirmed:
        await inherited.sign_in("vera", "1", groups=["staff"])
    await prune(inherited, groups=["staff"])
    assert row(inherited, User, "vera").admin == is_confirmed


async def test_a_member_without_an_account_is_removed_by_the_group_id(inherited):
    group = await inherited.group("staff", await inherited.add("root", "2"))  # the name is taken
    await inherited.drop_new_fields()
    result = await prune(inherited, groups=[group])
    assert [each["username"] for each in result["users"]] == ["root@acme.example"]
    assert [each["name"] for each in result["unattributed"]] == ["vera"]
    assert row(inherited, ScimMember, group) is None


async def test_a_provider_that_only_moved_has_no_groups_of_unknown_origin(undecided):
    await undecided.drop_new_fields()
    await undecided.command("sso", "move")
    assert "No access depends" in (await undecided.command("sso", "prune", "--dry-run")).out
