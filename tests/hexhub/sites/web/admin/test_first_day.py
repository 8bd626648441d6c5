"""A new hub's administration overview."""

from __future__ import annotations

import re

import pytest

from hexhub.domain.accounts import first_run_tokens
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.packages import docs, package
from tests.support.polling import eventually

PASSWORD = "a good password"
URL = "http://hub.example.com"


async def administrator(hub):
    await hub.user("root", password=PASSWORD, admin=True)
    browser = Browser(hub)
    await browser.sign_in("root", PASSWORD)
    return browser


async def steps(browser):
    page = (await browser.get("/admin")).text
    checklist = page.partition("First-day checklist")[2].partition("</ol>")[0]
    return re.findall(r"<li>[^<]*<(?:a|code)[^>]*>\s*([^<]+)", checklist)


async def test_a_single_node_shows_no_raft_terms(hub):
    page = (await (await administrator(hub)).get("/admin")).text
    assert re.findall(r"\b(?:Term|voters?|leader|log entries|Lag)\b", page) == []
    assert "This hub runs on one node" in page


async def test_a_new_hub_lists_its_setup_steps(hub):
    assert await steps(await administrator(hub)) == [
        "Create an organization",
        "Set up your tools",
        "Invite your team",
        "HEXHUB_URL",
        "HEXHUB_BACKUP_DIR",
    ]


@pytest.mark.parametrize("proxy", ["", "127.0.0.1"])
async def test_only_an_untrusted_proxy_is_a_step(tmp_path, proxy):
    async with hubs.running(tmp_path, hexhub_behind_proxy=proxy) as hub:
        cookie = f"hexhub={(await administrator(hub)).cookies['hexhub']}"
        page = await hub.nobody.get("/admin", Cookie=cookie, X_Forwarded_For="192.0.2.7")
        assert (page.status, b"HEXHUB_BEHIND_PROXY" in page.body) == (200, not proxy)


async def test_backups_without_a_passphrase_are_a_step(tmp_path):
    async with hubs.running(tmp_path, hexhub_backup_dir=str(tmp_path / "backups")) as hub:
        assert "HEXHUB_BACKUP_PASSPHRASE_FILE" in await steps(await administrator(hub))


async def test_the_checklist_disappears_with_its_last_step(tmp_path):
    async with hubs.running(
        tmp_path,
        hexhub_url=URL,
        hexhub_backup_dir=str(tmp_path / "backups"),
        hexhub_backup_passphrase="a long enough passphrase",
    ) as hub:
        root = await administrator(hub)
        await hub.organization("acme", mara := await hub.user("mara"))
        await mara.publish(package("oak"), repository="acme")
        assert await steps(root) == ["Create the first backup"]
        await root.send("/admin/backups", "/admin/backups/new")

        async def is_hidden():
            return "First-day checklist" not in (await root.get("/admin")).text

        await eventually(is_hidden, "the first backup")


async def test_the_cache_limit_has_a_unit(hub):
    root, path = await administrator(hub), "/admin/upstream"
    for typed, shown in (("20 GiB", "20G"), ("1048576", "1M"), ("1500", "1500"), ("0", "0")):
        await root.send(path, path, quota=typed)
        assert (await root.get(path)).form(path).fields["quota"] == shown
    assert (await root.send(path, path, wait="1K")).status == 422


@pytest.mark.parametrize("has_fields", [True, False])
async def test_the_first_run_form_creates_a_private_organization(new_hub, has_fields):
    hub = new_hub
    token = first_run_tokens.issue(
        hub.hub.keys.hashing_key, hub.hub.node.status().cluster, hub.hub.now()
    )
    root, account = (
        Browser(hub),
        {"username": "root", "email": "r@example.org", "password": PASSWORD},
    )
    if has_fields:
        link = f"/first-run?token={token}"
        refused = await root.send(link, "/first-run", **account, organization="root")
        assert (refused.status, "name is taken" in refused.text) == (422, True)
        await root.submit(refused, "/first-run", password=PASSWORD, organization=" Acme ")
    else:
        await root.post("/first-run", account | {"token": token, "public_packages": "on"})

    assert ("Create an organization" in await steps(root)) != has_fields
    assert ("/orgs/acme/invitations" in (await root.get("/admin")).text) == has_fields
    published = await (await hub.user("mara")).publish(package("oak"))
    assert published.status == (422 if has_fields else 201)


async def test_pages_count_todays_downloads_and_the_size_of_docs(hub, mara):
    root, archive = await administrator(hub), docs()
    await mara.publish(package("oak"))
    await mara.post("/api/packages/oak/releases/1.0.0/docs", data=archive)
    for count in (2, 4):
        for _ in range(2):
            await hub.nobody.get("/tarballs/oak-1.0.0.tar")
        await hub.hub.counters.flush()
        assert f"{count} downloads" in (await root.get("/packages")).text
        assert f'"number">{count}<' in (await root.get("/admin/packages")).text
        page = (await root.get("/packages/oak")).text
        assert (page.count(f"<dd>{count}</dd>"), ">public</span>" in page) == (3, True)
    assert (await mara.get("/api/packages/oak")).value["downloads"] == {}
    assert f">{len(archive)} bytes<" in (await root.get("/admin/storage")).text
    assert "No cache savings or refusals in this period." in (await root.get("/admin")).text
    hub.clock.advance(86_400)
    assert "4 downloads" in (await root.get("/packages")).text
