"""Organization keys: creators, permissions and departed members."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path

import msgspec
import pytest
import pytest_asyncio

from cluster import Transaction
from hexhub.domain.accounts import organization_keys
from hexhub.domain.auth import keys
from hexhub.domain.core.audit import OPERATOR
from hexhub.node import startup_message
from hexhub.schema import AuditRecord, Key, Mail
from hexhub.services.accounts import key_backfill
from tests.hexhub.cli.commands import Node, operated
from tests.hexhub.grants import bearer, exchange
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import docs, package

FETCHING = [{"domain": "repository", "resource": "forest"}]


@pytest_asyncio.fixture
async def node(tmp_path: Path) -> AsyncIterator[Node]:
    """The organization forest with mara (admin), vera (write) and a package."""
    async with operated(tmp_path / "node") as opened:
        hub = opened.hub
        mara = await hub.user("mara")
        await hub.user("vera")
        await hub.organization("forest", mara, vera="write")
        assert (await mara.publish(package("oak"), repository="forest")).status == 201
        yield opened


@pytest.fixture
def hub(node: Node) -> TestHub:
    return node.hub


async def _create_key(maker: Person, name: str, **more: object) -> Person:
    """A key of forest that this person makes."""
    response = await maker.post("/api/orgs/forest/keys", {"name": name, **more})
    assert response.status == 201, response.value
    return Person(maker.hub, "forest", response.value["secret"])


async def test_a_write_member_can_create_only_repository_keys(hub: TestHub) -> None:
    vera = await hub.key("vera", "api")
    fetching = await _create_key(vera, "ci", permissions=FETCHING)
    assert (await fetching.get("/repos/forest/packages/oak")).status == 200
    await _create_key(vera, "oak", permissions=[{"domain": "package", "resource": "forest/oak"}])
    for beyond in (
        None,
        [{"domain": "api", "resource": "read"}],
        [*FETCHING, {"domain": "api"}],
        [{"domain": "organization", "resource": "forest"}],
    ):
        refused = await vera.post("/api/orgs/forest/keys", {"name": "x", "permissions": beyond})
        assert refused.status == 403
        assert "only administrators of the organization" in refused.value["message"]


async def test_a_personal_key_cannot_revoke_a_privileged_key_with_the_same_name(
    hub: TestHub,
) -> None:
    privileged = await _create_key(await hub.key("mara", "api"), "deploy")
    created = await (await hub.key("vera", "api")).post("/api/keys", {"name": "deploy"})
    vera = Person(hub, "vera", created.value["secret"])
    assert (await vera.delete("/api/orgs/forest/keys/deploy")).status == 404
    assert (await privileged.get("/api/orgs/forest")).status == 200


async def test_a_permission_for_a_deleted_package_can_be_removed(hub: TestHub) -> None:
    mara, oak = await hub.key("mara", "api"), {"domain": "package", "resource": "forest/oak"}
    await _create_key(mara, "ci", permissions=[*FETCHING, oak])
    assert (await mara.delete("/api/repos/forest/packages/oak/releases/1.0.0")).status == 204
    await hub.hub.store.transact(keys.withdraw, OPERATOR, "org:forest", "ci", oak, hub.hub.now())
    assert (await mara.get("/api/orgs/forest/keys/ci")).value["permissions"] == FETCHING


async def test_an_organization_api_key_can_publish_but_not_administer(hub: TestHub) -> None:
    mara = await hub.key("mara", "api")
    key = await _create_key(mara, "ci")
    oak = "/api/repos/forest/packages/oak"
    publish = "/api/repos/forest/publish?replace=true"
    assert (await key.post(publish, data=package("oak", "1.1.0"))).status == 201
    assert (await key.post(publish, data=package("oak", "1.1.0", "again"))).status == 200
    assert (await key.post(f"{oak}/releases/1.1.0/docs", data=docs())).status == 201
    retired = await key.post(f"{oak}/releases/1.0.0/retire", {"reason": "renamed"})
    assert retired.status == 204
    assert (await key.delete(f"{oak}/releases/1.1.0")).status == 204

    requested = [
        ("POST", "/api/orgs/forest/members/vera", {"role": "admin"}),
        ("DELETE", "/api/orgs/forest/members/mara", None),
        ("POST", "/api/orgs/forest", {"seats": 9}),
        ("PUT", "/api/orgs/forest/policies/strict", {"visibility": "public"}),
        ("POST", "/api/orgs/forest/keys", {"name": "more", "permissions": FETCHING}),
        ("DELETE", "/api/orgs/forest/keys", None),
        ("PUT", f"{oak}/owners/vera", {"level": "full"}),
    ]
    for method, path, value in requested:
        response = await key.request(method, path, json=value)
        assert (response.status, "hexhub key grant" in response.value["message"]) == (403, True), (
            path
        )
    assert (await key.delete("/api/orgs/forest/keys/ci")).status == 200, "it may end itself"


async def test_changing_public_owners_requires_the_organization_permission(
    hub: TestHub,
) -> None:
    mara = await hub.key("mara", "api")
    key = await _create_key(mara, "ci")
    assert (await key.publish(package("acorn"))).status == 201
    refused = await key.put("/api/packages/acorn/owners/vera", {"level": "full"})
    assert refused.status == 403
    assert (await key.publish(package("acorn", "1.1.0"))).status == 201
    granted = await hub.key("forest", "api", "organization", organization=True)
    assert (await granted.put("/api/packages/acorn/owners/vera", {"level": "full"})).status == 204


async def test_the_organization_permission_is_granted_and_withdrawn(node: Node) -> None:
    hub, role = node.hub, "/api/orgs/forest/members/vera"
    key = await _create_key(await hub.key("mara", "api"), "ci")
    granted = await node("key", "grant", "ci", "--org", "forest", "organization")
    assert (granted.code, granted.out) == (0, "Permissions of ci: api organization:forest\n")
    assert (await key.post(role, {"role": "read"})).status == 200
    token = bearer(hub, "forest", await exchange(hub, key))
    assert (await token.post(role, {"role": "write"})).status == 200

    taken = await node("key", "grant", "ci", "--org", "forest", "organization", "--remove")
    assert taken.code == 0
    assert (await key.post(role, {"role": "admin"})).status == 403
    assert (await token.post(role, {"role": "admin"})).status == 401
    with hub.hub.store.view() as view:
        actions = [row.action for row in view.find(AuditRecord, "organization", "forest")]
        emails = [mail.template for mail in view.scan(Mail)]
    assert actions.count("key.grant") == actions.count("key.withdraw") == 1
    assert "key_granted" in emails


async def test_the_organization_permission_cannot_publish_or_fetch(hub: TestHub) -> None:
    key = await hub.key("forest", "organization", organization=True)
    assert (await key.post("/api/orgs/forest/members/vera", {"role": "read"})).status == 200
    assert (await key.publish(package("oak", "2.0.0"), repository="forest")).status == 401
    assert (await key.get("/repos/forest/packages/oak")).status == 404
    other = await (await hub.key("mara", "api")).post(
        "/api/keys",
        {"name": "x", "permissions": [{"domain": "organization", "resource": "forest"}]},
    )
    assert other.status == 422


async def test_removing_a_member_reports_the_keys_that_they_created(node: Node) -> None:
    hub = node.hub
    mara, vera = await hub.key("mara", "api"), await hub.key("vera", "api")
    await _create_key(vera, "vera's ci", permissions=FETCHING)
    await _create_key(mara, "other", permissions=FETCHING)
    gone = await node("org", "member", "remove", "forest", "vera")
    assert [line.partition("run: ")[2] for line in gone.err.splitlines()] == [
        """hexhub key revoke 'vera'"'"'s ci' --org forest""",
    ]
    with hub.hub.store.view() as view:
        (mail,) = [mail for mail in view.scan(Mail) if mail.template == "member_keys_left"]
    assert (mail.to, mail.values["name"]) == ("mara@example.org", 'key "vera\'s ci"')

    await node("org", "member", "add", "forest", "vera", "--role", "write")
    removed = await mara.delete("/api/orgs/forest/members/vera")
    assert removed.status == 204
    assert "vera's ci" in removed.headers["X-Hex-Message"]


async def test_backfill_records_key_creators_and_reports_lost_admin_access(
    node: Node, capsys: pytest.CaptureFixture[str]
) -> None:
    hub = node.hub
    mara, vera = await hub.key("mara", "api"), await hub.key("vera", "api")
    await _create_key(vera, "fetches", permissions=FETCHING)
    await _create_key(mara, "publishes")
    chief = await _create_key(mara, "my chief", permissions=[{"domain": "api"}, *FETCHING])
    await node("key", "grant", "my chief", "--org", "forest", "organization")
    assert (await chief.post("/api/orgs/forest/members/vera", {"role": "read"})).status == 200
    await _create_key(chief, "by chief", permissions=FETCHING)
    await hub.hub.store.transact(_as_in_the_first_release)

    now = hub.hub.now
    less = await key_backfill.backfill_history(hub.hub.store, now)
    assert [key.name for key in less] == ["my chief"]
    assert await key_backfill.backfill_history(hub.hub.store, now) == [], "once"
    with hub.hub.store.view() as view:
        makers = {key.name: key.made_by for key in keys.live(view, "org:forest", now())}
        limited = next(iter(view.find(AuditRecord, "organization", "forest", reverse=True)))
    assert makers == {
        "by chief": "user:mara",
        "fetches": "user:vera",
        "my chief": "user:mara",
        "publishes": "user:mara",
    }
    line = "hexhub key grant 'my chief' --org forest organization"
    assert (limited.action, limited.params["allow_again"]) == ("key.limit", line)
    startup_message.print_restricted_keys(less)
    assert line in capsys.readouterr().out
    found = json.loads((await node("doctor", "--json")).out)["findings"]
    assert [each["fix"] for each in found if line in each["fix"]] == [f"to restore access: {line}"]

    await node("key", "grant", "my chief", "--org", "forest", "organization")
    with hub.hub.store.view() as view:
        assert organization_keys.narrowed_keys(view, now()) == []


async def test_backfill_reports_keys_that_may_have_administered_through_a_token(node: Node) -> None:
    hub = node.hub
    mara = await hub.key("mara", "api")
    await _create_key(mara, "fetches", permissions=FETCHING)
    await _create_key(mara, "publishes")
    chief = await _create_key(mara, "chief")
    await node("key", "grant", "chief", "--org", "forest", "organization")
    token = bearer(hub, "forest", await exchange(hub, chief))
    assert (await token.post("/api/orgs/forest/members/vera", {"role": "read"})).status == 200
    await _create_key(mara, "newer")
    await hub.hub.store.transact(_as_in_the_first_release)

    less = await key_backfill.backfill_history(hub.hub.store, hub.hub.now)
    assert {key.name for key in less} == {"chief", "publishes"}
    found = json.loads((await node("doctor", "--json")).out)["findings"]
    assert sum("possibly through an access token" in each["message"] for each in found) == 2


async def test_backfill_ignores_old_administrative_use(node: Node) -> None:
    hub = node.hub
    key = await hub.key("forest", "api", "organization", organization=True)
    assert (await key.post("/api/orgs/forest/members/vera", {"role": "read"})).status == 200
    await hub.hub.store.transact(_as_in_the_first_release)
    later = hub.hub.now() + organization_keys.RECENT_USE + timedelta(days=1)
    assert await key_backfill.backfill_history(hub.hub.store, lambda: later) == []


def _as_in_the_first_release(tx: Transaction) -> None:
    """Keys without a maker, and without the permission that did not exist."""
    for key in list(tx.scan(Key)):
        left = tuple(each for each in key.permissions if each.domain != "organization")
        tx.put(msgspec.structs.replace(key, made_by=None, permissions=left))
