"""Stale permissions on a node without a leader, and the warnings after a revocation."""

from __future__ import annotations

from collections.abc import Iterator
from unittest.mock import AsyncMock

import pytest

from cluster import Node, NoLeader
from hexhub.formats.repository.resource_path import KEY_LISTS
from hexhub.http import stale_permissions, stale_routes
from hexhub.node import app
from hexhub.schema import PublishingRules
from hexhub.sites import hexdocs, web
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.mirror.sources.world import with_source
from tests.hexhub.packages import package

pytestmark = pytest.mark.extended

PASSWORD = "a good password"
GUARDED = {
    "who is signed in",
    "who is signed in and gave the password lately",
    "the owner of the keys",
    "a person or organization",
    "who holds the link",
    "full owners",
    "owners, maintainers included",
}
UNKNOWN = "0123456789abcdef" * 2


def test_account_and_permission_routes_never_use_stale_permissions() -> None:
    routes = [route for route in app.router().routes if route.method == "GET"]
    read = {
        route.pattern: route.allow.name
        for route in routes
        if stale_permissions.may_read(route.pattern)
    }
    overview = {"/admin", "/admin/live", "/admin/cluster"}
    assert {pattern for pattern, name in read.items() if name in GUARDED} == overview
    overview |= {"/api/admin/cluster", "/api/admin/findings"}
    key_lists = {
        f"/{base}/{{repository}}/{path}" for base in ("repos", "upstreams") for path in KEY_LISTS
    }
    key_lists |= {f"/{path}" for path in KEY_LISTS}
    assert {each for each in read if "admin" in each or "keys" in each} == overview | key_lists
    fetched = [r.pattern for r in routes if r.allow.name == "who may fetch from the repository"]
    assert len(fetched) > 10
    assert set(fetched) <= set(read)


def test_the_list_names_existing_routes_and_every_page_of_the_docs_host():
    docs = {each.pattern for each in hexdocs.host_router(web.authenticate_session).routes}
    assert docs - stale_routes.PATTERNS == {"/robots.txt"}
    assert stale_routes.PATTERNS - docs <= {each.pattern for each in app.router().routes}


async def test_package_settings_are_refused_without_a_leader(hub, mara, monkeypatch):
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)

    async def statuses():
        paths = ("publishers", "publishing", "retention", "releases/1.0.0/secrets")
        responses = [await mara.get(f"/api/packages/decimal/{path}") for path in paths]
        return {
            each.status for each in (*responses, await browser.get("/packages/decimal?show=manage"))
        }

    assert await statuses() <= {200, 404}
    with monkeypatch.context() as patch:
        lose_leader(patch)
        patch.setattr(type(hub.hub.store), "barrier", AsyncMock(side_effect=NoLeader))
        assert await statuses() == {503}
        assert (await browser.get("/packages/decimal")).status == 200


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    person = await hub.user("mara", password=PASSWORD)
    await person.publish(package("decimal"))
    return person


@pytest.fixture
def lost(monkeypatch: pytest.MonkeyPatch, mara: Person) -> Iterator[None]:
    """No leader answers this node, which knew the rights a moment ago."""
    with monkeypatch.context() as patch:
        lose_leader(patch)
        yield


@pytest.mark.usefixtures("lost")
async def test_an_unknown_credential_is_503_without_a_leader(hub: TestHub, mara: Person) -> None:
    for path in ("/api/packages/decimal", "/repos/acme/names"):
        for secret in (UNKNOWN, f"Bearer {UNKNOWN}"):
            response = await hub.nobody.get(path, authorization=secret)
            assert (response.status, "Retry-After" in response.headers) == (503, True), path
    assert (await mara.get("/api/packages/decimal")).status == 200


async def test_a_revoked_key_stays_revoked(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    key = await hub.key("mara", "api")
    assert (await key.delete("/api/keys")).status == 200
    monkeypatch.setattr(Node, "lease_valid", lambda node: False)
    monkeypatch.setattr(Node, "allows_stale_reads", lambda node: True)
    assert (await key.get("/api/packages/decimal")).status == 401


async def test_administrators_see_the_state_of_the_nodes_without_a_quorum(
    hub: TestHub, monkeypatch: pytest.MonkeyPatch
) -> None:
    await hub.user("root", password=PASSWORD, admin=True)
    browser = Browser(hub)
    await browser.sign_in("root", PASSWORD)
    lose_leader(monkeypatch)
    page = await browser.get("/admin")
    assert (page.status, stale_permissions.READ_ONLY_NOTICE in page.text) == (200, True)


async def test_the_page_after_a_revocation_lists_unreachable_nodes(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    assert "may still apply" not in (await browser.get("/dashboard")).text
    await Browser(hub).sign_in("mara", PASSWORD)
    monkeypatch.setattr(
        Node, "stale_members", lambda node, index: {"hub.2": 600.0, "hub-3": 1200.0}
    )
    await browser.send("/dashboard/sessions", "/dashboard/sessions/revoke")
    shown = (await browser.get("/dashboard")).text
    assert "these unreachable nodes may still apply the old permissions: hub.2 (until 20" in shown
    assert "hub-3 (until 20" in shown


async def test_the_warning_does_not_replace_the_outcome_of_a_removal(
    hub: TestHub, monkeypatch: pytest.MonkeyPatch
) -> None:
    olaf = await hub.user("olaf")
    await hub.organization("beta", olaf)
    vera = await hub.user("vera")
    await olaf.post("/api/orgs/beta/members", {"name": "vera", "role": "admin"})
    await vera.post("/api/orgs/beta/keys", {"name": "deploy"})
    monkeypatch.setattr(Node, "stale_members", lambda node, index: {"hub2": 600.0})

    message = (await olaf.delete("/api/orgs/beta/members/vera")).headers["x-hex-message"]

    assert "may still apply the old permissions: hub2" in message
    assert message.endswith('hexhub key revoke deploy --org beta";level=warn')


@pytest.mark.parametrize(
    ("repository", "words"), [("hexpm", "until they reconnect: hub3"), ("acme", "hub3 (until 20")]
)
async def test_a_block_names_the_nodes_that_lack_it(hub, monkeypatch, repository, words):
    root = await hub.user("root", admin=True, permissions=("admin",))
    await hub.organization("acme", await hub.user("olaf"))
    monkeypatch.setattr(Node, "stale_members", lambda node, index, seconds=60: {"hub3": seconds})
    rule = {"kind": "deny", "pattern": "evil", "repository": repository}
    assert words in (await root.post("/api/admin/rules", rule)).headers["x-hex-message"]
    assert (
        "hub3 (until 20"
        in (await root.delete("/api/admin/keys/test?user=olaf")).headers["x-hex-message"]
    )


def lose_leader(monkeypatch):
    monkeypatch.setattr(Node, "lease_valid", lambda node: False)
    monkeypatch.setattr(Node, "allows_stale_reads", lambda node: True)
    monkeypatch.setattr(Node, "cut_off", True)


async def test_cached_sources_of_a_closed_hub_are_served_without_a_leader(tmp_path, monkeypatch):
    async with with_source(tmp_path, anonymous_read="false") as world:
        commit = world.origin.repository("acme/lib").commit({"a": b"1"})
        world.origin.files["/acme/tool"] = b"tool"
        mara, path = await world.hub.user("mara"), f"/sources/{world.origin.host}/acme/tool"
        url = world.url("acme/lib").replace("://", f"://mara:{mara.authorization}@")
        added = world.origin.repository("acme/new").commit({"a": b"2"})
        lock = f'%{{"new": {{:git, "{world.origin.url}/acme/new.git", "{added}", []}}}}'
        await world.git("ls-remote", url.replace("acme/lib", "acme/lib.git"))
        assert (await mara.get(path)).status == 200
        with monkeypatch.context() as patch:
            lose_leader(patch)
            for method in ("barrier", "transact"):
                patch.setattr(type(world.hub.hub.store), method, AsyncMock(side_effect=NoLeader))
            world.wait()
            assert (await mara.get(path)).body == b"tool"
            await world.git("clone", url, "clone")
            settings = (await mara.put("/sources/-/gitconfig", data=lock.encode())).body.decode()
        assert f"insteadOf = {world.origin.url}/acme/lib.git" in settings
        assert "acme/new.git is not mirrored: the cluster has no leader" in settings
        assert await world.git("-C", "clone", "rev-parse", "HEAD") == commit


async def test_pages_omit_staged_releases_without_a_leader(hub, mara, monkeypatch):
    await hub.organization("acme", mara)
    await hub.hub.store.transact(
        lambda tx: tx.put(PublishingRules(repository="acme", package="", approvals=1))
    )
    assert (await mara.publish(package("core", "8.8.8"), repository="acme")).status == 201
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    assert "8.8.8" in (await browser.get("/")).text
    lose_leader(monkeypatch)
    page = await browser.get("/")
    assert (page.status, "8.8.8" in page.text) == (200, False)
