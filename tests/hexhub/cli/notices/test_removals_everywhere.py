"""Each removal has the same notices and the same effect through every interface."""

import html
import json
import re
import shlex

import pytest
from structlog.testing import capture_logs

from hexhub.actions.hub_config.hub_config import apply
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.configuration import hub_config_file
from hexhub.schema import Publisher
from tests.hexhub import grants
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package

PASSWORD = "a good password"
TARBALL = "/repos/acme/tarballs/core-1.0.0.tar"
WITHOUT_VERA = "organizations: {acme: {members: {mara: admin}}}"
BANNER = re.compile(r'<p role="(alert|status)" class="break">(.*?)</p>', re.DOTALL)
REMOVALS = {
    "member": [
        ("command", "org member remove acme vera"),
        ("admin_api", "DELETE /orgs/acme/members/vera"),
        ("form", "/orgs/acme/members/vera"),
        ("form", "/admin/organizations/acme/members"),
        ("hex_api", "/orgs/acme/members/vera"),
        ("file", "command"),
        ("file", "api"),
        ("file", "automatic"),
    ],
    "account": [
        ("command", "user suspend vera"),
        ("command", "user disable vera"),
        ("command", "user delete vera --yes"),
        ("admin_api", "POST /users/vera/suspend"),
        ("admin_api", "POST /users/vera/disable"),
        ("admin_api", "POST /users/vera/delete"),
        ("form", "/admin/users/vera/suspend"),
        ("form", "/admin/users/vera/disable"),
    ],
}


class Interfaces:
    """Each method makes a change as mara, and returns its notices as the CLI prints them."""

    def __init__(self, node, mara, admin):
        self.node, self.hub, self.mara, self.admin = node, node.hub, mara, admin

    async def command(self, line):
        output = await self.node(*shlex.split(line))
        assert output.code == 0, output
        return re.findall(r"(?m)^(?:warning|note): .*", output.err)

    async def admin_api(self, line, **body):
        method, path = line.split()
        response = await self.admin.request(method, f"/api/admin{path}", **body)
        assert (response.status, response.headers.get("x-hex-message")) == (200, None)
        levels = ("warning", "note")
        return [f"{each}: {text}" for each in levels for text in response.value.get(f"{each}s", ())]

    async def form(self, path, **fields):
        browser = Browser(self.hub)
        await browser.sign_in("mara", PASSWORD)
        csrf = (await browser.get("/admin/users")).form("/admin/users/new").fields["csrf"]
        done = await browser.post(path, {"csrf": csrf, "who": "vera", "role": ""} | fields)
        found = BANNER.findall((await browser.get(done.location)).text)
        levels = {"alert": "warning", "status": "note"}
        return [f"{levels[role]}: {html.unescape(text)}" for role, text in found]

    async def hex_api(self, path):
        return (await self.mara.delete(f"/api{path}")).headers["x-hex-message"].split('"')[1]

    async def apply(self, text, options=""):
        (path := self.hub.folder / "hub.yaml").write_text(text)
        return await self.command(f"apply -f {path} {options}")

    async def file(self, way):
        assert await self.apply((await self.node("export")).out) == []
        config = json.loads((await self.node("export", "--json")).out)
        del config["organizations"]["acme"]["members"]["vera"]
        text, hub = json.dumps(config), self.hub.hub
        assert await self.apply(text, "--prune --plan") == []
        if way == "command":
            return await self.apply(text, "--prune")
        if way == "api":
            return await self.admin_api("PUT /configuration?prune=true", data=text.encode())
        with capture_logs() as lines:
            await apply(hub, OPERATOR, [hub_config_file.read(text)], hub.now(), prune=True)
        return [f"{line['log_level']}: {line['reason']}" for line in lines]


def in_header(notices):
    return ". ".join(each.partition(": ")[2].removesuffix(".") for each in notices)


@pytest.fixture
async def via(tmp_path, transport):
    """vera administers acme, has created a key and a publisher, and co-owns a public package."""
    async with operated(tmp_path, transport) as node:
        hub = node.hub
        mara = await hub.user("mara", admin=True, password=PASSWORD)
        via = Interfaces(node, mara, await hub.key("mara", "admin", "hub"))
        via.vera = vera = await hub.user("vera", password=PASSWORD)
        await hub.organization("acme", mara, vera="admin")
        await mara.publish(package("core"), repository="acme")
        await mara.post("/api/publish?owner=acme", data=package("acorn"))
        await mara.put("/api/packages/acorn/owners/vera", {})
        await vera.post("/api/orgs/acme/keys", {"name": "ci"})
        job = {"issuer": "github", "claims": {"repository": "vera/core"}}
        await vera.post("/api/repos/acme/packages/core/publishers", job)
        with hub.hub.store.view() as view:
            via.unpublish = f"hexhub publisher remove acme/core {next(view.scan(Publisher)).id}"
        yield via
        assert not hub.undocumented()


@pytest.mark.extended
@pytest.mark.parametrize(
    ("removal", "interface", "target"),
    [(removal, *way) for removal, ways in REMOVALS.items() for way in ways],
)
async def test_a_removal_reports_what_remains_and_ends_every_credential(
    via, removal, interface, target
):
    hub, browser = via.hub, Browser(via.hub)
    await browser.sign_in("vera", PASSWORD)
    device = await grants.authorize_device(hub, "vera")
    exchanged = await grants.exchange(hub, via.vera, "repositories")
    callers = [via.vera, *(grants.bearer(hub, "vera", each) for each in (device, exchanged))]

    async def access():
        responses = [await each.get(TARBALL) for each in callers]
        responses.append(await hub.basic("vera", PASSWORD).get("/api/repos/acme/packages/core"))
        responses.append(await browser.get("/packages/acme/core"))
        return {each.status == 200 for each in responses}

    assert await access() == {True}
    notices = await getattr(via, interface)(target)

    expected = [
        "warning: vera can still publish hexpm/acorn as a direct owner. Remove the owner on the "
        "Manage tab, or run: hexhub package remove-owner hexpm/acorn vera",
        "warning: Created by vera and still active: key ci. "
        "To remove it, run: hexhub key revoke ci --org acme",
        "warning: Created by vera and still active: publisher vera/core for acme/core. "
        f"To remove it, run: {via.unpublish}",
    ][0 if removal == "member" else 1 :]
    assert notices == (in_header(expected) if interface == "hex_api" else expected)
    if (renewed := await grants.refresh(hub, device["refresh_token"])).status == 200:
        callers.append(grants.bearer(hub, "vera", renewed.value))
    assert await access() == {False}


async def test_a_key_rotation_is_a_note_in_every_interface(via):
    async def rotate(name):
        for _ in range(2):
            via.hub.clock.advance(1)
            await via.command(f"key create {name} --org acme")
        return [f"note: The replacement {name}-2 remains active."]

    assert await rotate("a") == await via.command("key revoke a --org acme")
    assert await rotate("b") == await via.admin_api("DELETE /keys/b?org=acme")
    assert await rotate("c") == await via.form("/orgs/acme/keys/revoke", key="c")
    assert in_header(await rotate("d")) == await via.hex_api("/orgs/acme/keys/d")


async def test_a_member_who_leaves_does_not_see_the_organizations_grants(via):
    message = (await via.vera.delete("/api/orgs/acme/members/vera")).headers["x-hex-message"]
    assert ("hexpm/acorn" in message, "still active" in message) == (True, False)


@pytest.mark.extended
@pytest.mark.parametrize("interface", ["form", "hex_api"])
async def test_many_notices_fit_in_a_header(via, interface):
    for number in range(30):
        await via.vera.post("/api/orgs/acme/keys", {"name": f"d\u00e9ploiement {number}"})
    text = "".join(await getattr(via, interface)("/orgs/acme/members/vera"))
    assert len(text) < 3000
    assert text.endswith("hexhub doctor")
    assert "revoke 'dploiement" not in text


async def test_an_apply_lists_unmanaged_access_without_changing_it(via):
    for options in ("--prune --plan --exit-code", "--prune", "--prune --json"):
        member, publisher = await via.apply(WITHOUT_VERA, options)
        assert member.startswith("note: Unmanaged members of acme: vera.")
        assert publisher.endswith(via.unpublish)
    files = {"files": [{"organizations": {"acme": {}}}]}
    released = await via.admin.put("/api/admin/setup", files)
    assert (released.value, "x-hex-message" in released.headers) == ([], False)
    files["files"][0]["rules"] = ["cooldown 3d"]
    assert "Unmanaged" in (await via.admin.put("/api/admin/setup", files)).headers["x-hex-message"]
    assert await via.apply("rules: [cooldown 7d]") == []
    for notice in (member, publisher):
        await via.command(notice.partition("run: hexhub ")[2])
    assert await via.apply(WITHOUT_VERA) == []


async def test_pruning_a_packages_last_entry_lists_its_unmanaged_publisher(via):
    await via.apply("organizations: {acme: {publishers: {core: [{claims: {repository: a/b}}]}}}")
    for options in ("--prune --plan", "--prune"):
        (publisher,) = await via.apply("rules: [cooldown 7d]", options)
        assert publisher.endswith(via.unpublish)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("options", "warns"),
    [
        ("Vera/core --environment release", True),
        ("vera/core --workflow publish.yml", True),
        ("vera/core --claim event_name=workflow_run", False),
        ("vera/other --environment release", False),
    ],
)
async def test_a_new_publisher_names_a_broader_one(via, options, warns):
    notices = await via.command(f"publisher add acme/core --claim repository={options}")
    assert [each.endswith(via.unpublish) for each in notices] == [True] * warns


@pytest.mark.extended
@pytest.mark.parametrize(("interface", "owner"), [("command", "mara"), ("form", "acme")])
async def test_an_orphaned_package_is_listed_and_reassigned(via, interface, owner):
    await via.vera.publish(package("birch"))
    assert (await via.node("package", "add-owner", "hexpm/birch", "acme")).code == 5
    command = "hexhub package add-owner hexpm/birch USERNAME"
    assert (await via.command("user suspend vera"))[-1].endswith(command)
    assert command in (await via.node("user", "access", "vera")).out
    if interface == "form":
        await via.form("/admin/packages/hexpm/birch/owner", who=owner)
    else:
        await via.command(f"package add-owner hexpm/birch {owner}")
    assert (await via.mara.publish(package("birch", "1.1.0"))).status == 201
    await via.command("user delete vera --yes")


async def test_a_manual_role_cancels_the_users_invitation(via):
    await via.hub.user("olaf")
    invitations = "/api/orgs/acme/invitations"
    await via.mara.post(invitations, {"email": "olaf@example.org", "role": "admin"})
    notices = await via.command("org member add acme olaf")
    assert notices == ["note: The invitation of olaf to acme was canceled."]
    assert (await via.mara.get(invitations)).value == []


async def test_an_empty_event_list_remains_valid_in_a_file(via):
    text = b"hooks: {ci: {url: 'https://ci.example.org', events: []}}"
    response = await via.admin.put("/api/admin/configuration?plan=true", data=text)
    assert response.status == 200
