"""Organization administrators manage webhooks through the API."""

from __future__ import annotations

from typing import Any

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import package_moves, removals
from hexhub.schema import AuditRecord, Delivery, Hook
from tests.hexhub.governed import only_public, private_and_public
from tests.hexhub.hubs import Person, TestHub
from tests.support.packages import tarball

PATH = "/api/orgs/acme/hooks"
SLACK = "https://hooks.slack.com/services/T000/B000/abcdefghx7Qf"


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    mara = await hub.user("mara")
    await hub.user("tomas")
    await hub.organization("acme", mara, tomas="write")
    await hub.organization("other", mara)
    return mara


async def test_a_webhook_is_created_shown_updated_and_deleted(hub: TestHub, mara: Person) -> None:
    created = await mara.post(PATH, {"url": SLACK, "events": ["release.*"]})
    assert created.status == 201
    value = created.value
    assert value["format"] == "slack"
    assert value["secret"].startswith("whsec_")
    assert value["address"] == "hooks.slack.com/…x7Qf"
    one = created.headers["Location"]
    assert one == f"{PATH}/{value['id']}"

    shown = (await mara.get(one)).value
    assert shown == {name: each for name, each in value.items() if name != "secret"}
    assert (await mara.get(PATH)).value == [shown]

    changed = await mara.request("PATCH", one, json={"events": ["key.*"], "active": False})
    assert (changed.value["events"], changed.value["active"]) == (["key.*"], False)
    assert "secret" not in changed.value
    assert (await mara.post(f"{one}/test")).status == 422
    assert (await mara.request("PATCH", one, json={"active": True})).value["active"] is True
    assert (await mara.post(f"{one}/test")).status == 202
    (sent,) = (await mara.get(f"{one}/deliveries")).value
    assert (sent["event"], sent["state"], sent["attempts"]) == ("hook.test", "waiting", 0)

    assert (await mara.delete(one)).status == 204
    assert (await mara.get(one)).status == 404
    with hub.hub.store.view() as view:
        stored = str([row.params for row in view.scan(AuditRecord)]).encode()
    assert b"abcdefgh" not in stored
    assert value["secret"].encode() not in stored


async def test_webhook_urls_and_secrets_are_not_stored_in_plaintext(
    hub: TestHub, mara: Person
) -> None:
    secret = (await mara.post(PATH, {"url": SLACK})).value["secret"]
    with hub.hub.store.view() as view:
        (row,) = view.scan(Hook)
    assert b"abcdefgh" not in row.url
    assert secret not in repr(row)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("given", "field"),
    [
        ({}, "url"),
        ({"url": "ftp://example.org"}, "url"),
        ({"url": "https://"}, "url"),
        ({"url": "https://mara:secret@example.org/"}, "url"),
        ({"url": "https://example.org/\r\nX: y"}, "url"),
        ({"url": "https://[::1/"}, "url"),
        ({"url": "https://example.org/" + "x" * 2000}, "url"),
        ({"url": "https://example.org:99999/"}, "url"),
        ({"url": ["x"]}, "url"),
        ({"url": SLACK, "format": "irc"}, "format"),
        ({"url": SLACK, "format": ["slack"]}, "format"),
        ({"url": SLACK, "events": []}, "events"),
        ({"url": SLACK, "events": "release.*"}, "events"),
        ({"url": SLACK, "events": [1]}, "events"),
        ({"url": SLACK, "events": ["relaese.*"]}, "events"),
        ({"url": SLACK, "events": ["[" * 60]}, "events"),
    ],
)
async def test_an_invalid_webhook_is_422(mara: Person, given: dict[str, Any], field: str) -> None:
    response = await mara.post(PATH, given)
    assert (response.status, list(response.errors)) == (422, [field])


async def test_only_administrators_can_access_webhooks(hub: TestHub, mara: Person) -> None:
    one = (await mara.post(PATH, {"url": SLACK})).headers["Location"]
    tomas = await hub.key("tomas", "api")
    for who in (tomas, hub.nobody):
        for method, path in (
            ("GET", PATH),
            ("POST", PATH),
            ("GET", one),
            ("PATCH", one),
            ("DELETE", one),
            ("POST", f"{one}/test"),
            ("GET", f"{one}/deliveries"),
        ):
            response = await who.request(method, path, json={} if method != "GET" else None)
            assert response.status in (401, 403, 404), (method, path)


async def test_an_event_is_queued_only_for_its_organization(hub: TestHub, mara: Person) -> None:
    await mara.post(PATH, {"url": SLACK, "events": ["release.*"]})
    await mara.post("/api/orgs/other/hooks", {"url": SLACK})
    archive = tarball("core", "1.0.0", {"src/core.erl": b"-module(core).\n"})
    assert (await mara.publish(archive, repository="acme")).status == 201
    assert (await mara.publish(archive, repository="acme")).status in (200, 201)
    assert (await mara.publish(b"no archive", repository="acme")).status == 422

    with hub.hub.store.view() as view:
        queued = [(row.organization, row.event) for row in view.scan(Delivery)]
        records = [row for row in view.scan(AuditRecord) if row.action == "release.publish"]
    assert queued.count(("acme", "release.publish")) == len(records)
    assert ("other", "release.publish") not in queued


async def subscribe(mara):
    events = ["release.*", "owner.*", "package.*", "publish*"]
    for name in ("acme", "other"):
        assert (
            await mara.post(f"/api/orgs/{name}/hooks", {"url": SLACK, "events": events})
        ).status == 201


def received(hub, organization):
    """The events queued for an organization's webhook. Each is also in its audit log."""
    with hub.hub.store.view() as view:
        rows = list(view.scan(Delivery, organization))
        assert all(
            view.get(AuditRecord, r.moment, r.by, r.n).organization == organization for r in rows
        )
    return [row.event for row in rows]


@pytest.mark.extended
@private_and_public
async def test_an_organization_receives_the_events_of_its_package(hub, mara, core):
    await core.create(mara)
    await subscribe(mara)
    await core.publish(mara, tarball("core", "1.1.0", {"a": b"a"}))
    await mara.post(f"{core.api}/releases/1.1.0/retire", {"reason": "security"})
    await mara.delete(f"{core.api}/releases/1.1.0")
    await mara.put(f"{core.api}/owners/tomas", {})
    await mara.delete(f"{core.api}/owners/tomas")
    await mara.post(f"{core.api}/publishers", {"issuer": "github", "claims": {"repository": "a/b"}})
    await mara.request("PATCH", f"{core.api}/publishing", json={"secret_scan_ignore": ["a"]})
    await hub.hub.store.transact(
        removals.remove_package, OPERATOR, core.repository, "core", "leak", hub.hub.now()
    )
    assert received(hub, "acme") == [
        *("release.publish", "release.retire", "release.revert", "owner.add", "owner.remove"),
        *("publisher.add", "publishing.change", "package.remove"),
    ]
    assert received(hub, "other") == []


@only_public
async def test_a_change_of_organization_reaches_both_sides(hub, mara, core):
    await subscribe(mara)
    await core.create(mara)
    await mara.put(f"{core.api}/owners/other", {"transfer": True})
    await mara.put(f"{core.api}/owners/mara", {})
    await mara.delete(f"{core.api}/owners/other")
    await core.publish(mara, tarball("core", "1.1.0", {"a": b"a"}))
    assert received(hub, "acme") == ["owner.transfer"] * 2
    assert received(hub, "other") == ["owner.transfer", "owner.add", "owner.remove"]
    log = (await mara.get(f"{core.api}/audit-logs")).value
    assert [row["action"] for row in log].count("owner.transfer") == 2


@pytest.mark.extended
@only_public
@pytest.mark.parametrize("target", ["acme", "other"])
async def test_a_move_reaches_each_organization_once(hub, mara, core, target):
    await core.create(mara)
    await subscribe(mara)
    await hub.hub.store.transact(
        package_moves.move, OPERATOR, "hexpm", "core", target, hub.hub.now()
    )
    assert received(hub, "acme") == received(hub, target) == ["package.move"]
