"""A blocked account: what stops with it, how reports show it, and how a lasting block ends."""

import json
from dataclasses import replace
from functools import partial

import msgspec
import pytest

from hexhub.domain.accounts import invitations, users
from hexhub.domain.catalog import owners
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.trusted_publishing import issuers
from hexhub.monitoring.findings.access import check_administrators
from hexhub.schema import Publisher, Setting, SsoBlock, publisher_migration
from hexhub.services.sso import sso_blocks, sso_rechecks
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package
from tests.hexhub.sites.api.ci_jobs import Job, operate
from tests.hexhub.sites.scim.directory import PASSWORD, Directory
from tests.support import provider
from tests.support.issuer import issuing

DAY = 86_400
TARBALL = "/repos/acme/tarballs/core-1.0.0.tar"


@pytest.fixture
async def sso():
    async with provider.providing() as running:
        yield running


@pytest.fixture
async def node(tmp_path, sso):
    async with operated(tmp_path, hexhub_metrics="token", **provider.settings(sso)) as running:
        sso.now = running.hub.clock.now
        yield running
        assert not running.hub.faults
        assert not running.hub.undocumented()


@pytest.fixture
async def mara(node):
    """The only administrator of the hub and of acme. She has 8 days to link her account."""
    key = await node.hub.user("mara", password=PASSWORD, admin=True, address="mara@acme.example")
    await node.hub.organization("acme", key)
    await key.publish(package("core"), repository="acme")
    await node("sso", "require", "8d")
    return key


@pytest.fixture
async def ci(node, mara):
    """The job of mara's own public package, which can fetch from acme."""
    async with issuing() as issuer:
        await operate(node.hub, issuers.add, "ci", issuer.url, "github")
        await mara.publish(package("side"))
        body = {"issuer": "ci", "claims": {"repository": "acme/core"}, "repositories": ["acme"]}
        assert (await mara.post("/api/packages/side/publishers", body)).status == 201
        yield Job(node.hub, issuer)


async def make_lasting(node, sso):
    node.hub.clock.advance(8 * DAY)
    await Directory(node.hub, sso).sign_in("vera", "subject of vera")
    node.hub.clock.advance(14 * DAY)


async def status_of(key):
    return (await key.get("/api/users/me")).status


async def test_a_cached_download_ends_at_the_creators_deadline(node, ci):
    node.hub.clock.advance(8 * DAY - 20)
    job = await ci.key()
    assert [(await job.get(TARBALL)).status for _ in range(3)] == [200] * 3
    node.hub.clock.advance(30)
    assert (await job.get(TARBALL)).status != 200
    assert (await job.publish(package("side", "2.0.0"))).status == 401
    assert "acts for mara, who has been blocked" in (await ci.exchange()).body.decode()
    await node("sso", "exempt", "mara")
    assert (await job.get(TARBALL)).status == 200


@pytest.fixture
async def shared(node, mara):
    """The job of the operator's publisher for a public package of mara and zoe."""
    async with issuing() as issuer:
        await operate(node.hub, issuers.add, "ci", issuer.url, "github")
        await mara.publish(package("side"))
        await node.hub.user("zoe", admin=True, address="zoe@acme.example")
        assert (await mara.put("/api/packages/side/owners/zoe", {"level": "full"})).status == 204
        claim = ("--claim", "repository=acme/core")
        assert (await node("publisher", "add", "side", "--issuer", "ci", *claim)).code == 0
        yield Job(node.hub, issuer)


@pytest.mark.parametrize("event", ["block", "transfer"])
async def test_an_operators_publisher_outlasts_an_owners_block(node, mara, shared, event):
    if event == "transfer":
        body = {"level": "full", "transfer": True}
        assert (await mara.put("/api/packages/side/owners/acme", body)).status == 204
    node.hub.clock.advance(9 * DAY)
    assert await status_of(mara) != 200
    assert (await (await shared.key()).publish(package("side", "2.0.0"))).status == 201


async def test_no_co_owner_replaces_the_suspended_owner_of_an_operators_publisher(node, shared):
    assert (await node("user", "suspend", "mara")).code == 0
    assert "acts for mara, who is suspended" in (await shared.exchange()).value["message"]


async def test_an_administrators_own_publisher_stops_despite_a_co_owner(node, shared):
    def attribute_to_zoe(tx):  # as after a remote command of an earlier release
        (row,) = tx.scan(Publisher)
        tx.put(msgspec.structs.replace(row, created_by="user:zoe"))
        publisher_migration.store_authority(tx)

    await node.hub.hub.store.transact(attribute_to_zoe)
    await node("sso", "exempt", "mara")
    node.hub.clock.advance(9 * DAY)
    assert "acts for zoe, who has been blocked" in (await shared.exchange()).body.decode()
    assert json.loads((await node("sso", "status", "--json")).out)["stopped_publishers"]


@pytest.mark.parametrize("acts_for", ["user:mara", ""], ids=["earlier-release", "before-package"])
@pytest.mark.parametrize("change", ["removal", "demotion", "transfer", "deletion"])
async def test_an_administrators_unused_publisher_stops_with_the_ownership(
    node, mara, shared, change, acts_for
):
    def attribute_to_zoe(tx):
        (row,) = tx.scan(Publisher)
        tx.put(msgspec.structs.replace(row, created_by="user:zoe", acts_for=acts_for))
        publisher_migration.store_authority(tx)

    await node.hub.hub.store.transact(attribute_to_zoe)
    path = "/api/packages/side/owners"
    if change == "deletion":
        assert "still active" not in (await node("user", "suspend", "zoe")).err
        assert (await node("user", "delete", "zoe", "--yes")).code == 0
    elif change == "removal":
        response = await mara.delete(f"{path}/zoe")
    elif change == "demotion":
        response = await mara.put(f"{path}/zoe", {"level": "maintainer"})
    else:
        response = await mara.put(f"{path}/mara", {"level": "full", "transfer": True})
    assert change == "deletion" or response.status == 204
    assert "zoe" in (await shared.exchange()).value["message"]


async def test_a_transfer_does_not_give_a_stopped_publisher_to_the_organization(node, ci, mara):
    node.hub.clock.advance(8 * DAY)
    transfer = partial(owners.put, transfer=True, now=node.hub.hub.now())
    await node.hub.hub.store.transact(transfer, OPERATOR, "hexpm", "side", "acme", "full")
    await node("sso", "exempt", "mara")
    assert (await ci.exchange()).status != 200
    with node.hub.hub.store.view() as view:
        assert [row.acts_for for row in view.scan(Publisher)] == ["user:mara"]


@pytest.mark.parametrize("role", ["hub administrator", "admin", "read"])
async def test_only_a_lasting_block_pauses_an_administrators_grant(node, sso, ci, role):
    is_remote = role == "hub administrator"
    ada = await node.hub.user("ada", admin=is_remote)
    await node.hub.organization("grove", ada)
    body = {"issuer": "ci", "claims": {"repository": "grove/tool"}, "repositories": ["acme"]}
    if is_remote:
        ada, path = await node.hub.key("ada", "admin"), "/api/admin/publishers/grove/tool"
    else:
        await node("org", "member", "add", "acme", "ada", "--role", role)
        path = "/api/repos/grove/packages/tool/publishers"
    assert (await ada.post(path, body)).status == 201

    async def fetches():
        node.hub.clock.advance(1)
        return (await (await ci.key(repository="grove/tool")).get(TARBALL)).status == 200

    assert await fetches()
    node.hub.clock.advance(9 * DAY)
    assert await fetches() == (role != "read")
    now = node.hub.hub.now()
    marker = SsoBlock(username="ada", since=now, lasting_at=now)
    await node.hub.hub.store.transact(lambda tx: tx.put(marker))
    assert not await fetches()


async def test_every_report_shows_the_date_and_what_remains(node, ci):
    await node("key", "create", "unused", "--user", "mara")
    await node.hub.user("root", password=PASSWORD, admin=True)
    await node("sso", "exempt", "root")
    (account,) = json.loads((await node("sso", "status", "--json")).out)["unconfirmed_accounts"]
    node.hub.clock.advance(40 * DAY)
    await (browser := Browser(node.hub)).sign_in("root", PASSWORD)
    commands = ("user list", "user access mara", "sso status")
    reports = [(await node(*each.split())).out for each in commands]
    paths = ("/admin/users", "/admin/users/mara/access", "/admin/sso")
    reports += [(await browser.get(each)).text for each in paths]
    (grant,) = (await (await node.hub.key("root", "admin")).get("/api/admin/grants/review")).value
    for text in (*reports, grant["reason"]):
        assert f"blocked since {account['blocked_at'][:10]}" in " ".join(text.split())
    for text in (reports[2], reports[5]):
        assert "acme/core for hexpm/side" in text


async def test_invitations_and_links_wait_for_their_blocked_sender(node, mara):
    hub = node.hub.hub
    await node.hub.user("olaf")
    node.hub.clock.advance(8 * DAY - 60)
    with hub.store.view() as view:
        origin = Origin(actor=Actor(user=users.find(view, "mara")))
    invite = (invitations.invite, origin, "acme", "guest@example.org", "read", "hash", None)
    await hub.store.transact(*invite, hub.now())
    await (browser := Browser(node.hub)).sign_in("mara", PASSWORD)
    await browser.send("/admin/users", "/admin/users/olaf/link")

    async def usable():
        return len(json.loads((await node("user", "access", "mara", "--json")).out)["grants"])

    assert await usable() == 2
    node.hub.clock.advance(60)
    assert await usable() == 0
    await node("org", "invite", "acme", "other@example.org")  # deletes obsolete invitations
    await node("sso", "exempt", "mara")
    assert await usable() == 2


async def test_metrics_name_the_block(node, mara):
    node.hub.clock.advance(8 * DAY)
    refusal = await mara.get("/metrics")
    assert (refusal.status, b"recent SSO sign-in" in refusal.body) == (403, True)
    node.hub.hub.access_settings.metrics = "open"
    assert (await mara.get("/metrics")).status == 200


async def test_a_local_command_ends_a_lasting_block_after_sso_is_removed(node, mara, sso):
    await make_lasting(node, sso)
    assert (
        "stay blocked until they sign in with SSO: mara"
        in (await node("sso", "require", "off")).err
    )
    node.hub.hub.auth.sso.settings = None
    assert "hexhub sso exempt" in (await mara.get("/api/users/me")).value["message"]
    assert "lasting block" in (await node("sso", "status")).out
    assert "hexhub sso exempt mara" in (await node("user", "resume", "mara")).err
    await node("sso", "exempt", "mara")
    await node("sso", "exempt", "mara", "--remove")
    assert await status_of(mara) == 200


async def test_doctor_reports_a_last_administrator_with_a_lasting_block(node, mara, sso):
    await node.hub.user("bot", admin=True)
    await node("sso", "exempt", "bot")
    await make_lasting(node, sso)
    await sso_blocks.record(node.hub.hub.store, node.hub.clock.now())
    rows = (await (await node.hub.key("bot", "admin")).get("/api/admin/unattended")).value
    (finding,) = check_administrators(rows)
    assert (finding.message, "sso exempt" in finding.fix) == (
        "acme has no active administrator",
        True,
    )


async def test_an_outage_causes_no_lasting_block(node, mara, sso):
    await Directory(node.hub, sso).sign_in("vera", "subject of vera")
    node.hub.clock.advance(400 * DAY)
    await node("sso", "require", "off")
    assert await status_of(mara) == 200


async def test_a_recheck_ends_a_block_before_it_is_lasting(node, mara, sso):
    hub, directory = node.hub.hub, Directory(node.hub, sso)
    await directory.link("mara", "subject")
    node.hub.clock.advance(9 * DAY)
    await directory.sign_in("vera", "subject of vera")
    await sso_blocks.record(hub.store, hub.now())
    assert await status_of(mara) == 403
    await sso_rechecks.run_once(hub.store, hub.auth.sso, hub.keys.root, hub.now())
    assert await status_of(mara) == 200


async def test_markers_are_written_in_batches_and_deleted_after_a_readmission(
    node, mara, monkeypatch
):
    monkeypatch.setattr("hexhub.domain.core.budget.BATCH_SIZE", 1)
    for name in ("olaf", "vera"):
        await node.hub.user(name)
    node.hub.clock.advance(8 * DAY)
    counts = []
    for duration in ("8d", "off"):
        await node("sso", "require", duration)
        await sso_blocks.record(node.hub.hub.store, node.hub.clock.now())
        with node.hub.hub.store.view() as view:
            counts.append(view.count(SsoBlock))
    assert counts == [3, 0]


async def test_a_provider_that_an_earlier_release_replaced_confirms_nothing(node, mara, sso):
    hub = node.hub.hub
    node.hub.clock.advance(8 * DAY)
    await Directory(node.hub, sso).link("mara", "subject")
    replaced = Setting(name="sso_providers", value=json.dumps({sso.url: ""}).encode())
    await hub.store.transact(lambda tx: tx.put(replaced))
    hub.auth.sso.settings = replace(hub.auth.sso.settings, issuer="https://new.example.org")
    assert (await node("sso", "move", "--new-provider", "--from", sso.url)).code == 0
    assert await status_of(mara) == 403
