"""The searches of the administration pages understand what users type."""

import re
from functools import partial

import pytest

from hexhub.sites.web.admin import mirror_cache
from tests.hexhub.browser import Browser
from tests.hexhub.mirror.release_checks import add_rules, open_world, settle
from tests.support.polling import eventually

PASSWORD = "a good password"
EVICT = "/admin/cached-packages/evict"


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        world.node = await world.start("hub")
        world.mara = await world.node.hub.user("mara", password=PASSWORD, admin=True)
        world.browser = Browser(world.node.hub)
        await world.browser.sign_in("mara", PASSWORD)
        yield world


async def count_records(world, action, text):
    export = await world.browser.get(f"/admin/audit?export=jsonl&action={action}&q={text}")
    return len(export.text.splitlines())


async def test_a_rule_is_found_by_its_kind_package_and_version(world):
    await add_rules(
        world.node, "deny initials == 1.0.0", "deny pine < 2.0.0", "license deny GPL-3.0-only"
    )
    expected = {
        "license": 1,
        "initials 1.0.0": 1,
        "initials 1.0.1": 0,
        "hexpm/pine 1.4.0": 1,
        "acme/pine": 0,
    }
    assert {text: await count_records(world, "rule.add", text) for text in expected} == expected


async def test_a_bulk_eviction_removes_the_confirmed_packages_and_records_each(world, monkeypatch):
    monkeypatch.setattr(mirror_cache, "EVICTION_BATCH_SIZE", 30)
    names, hub = [f"library_{number}" for number in range(40)], world.node.hub.hub
    for name in (*names, "later"):
        world.upstream.publish(name, "1.0.0")

    async def cache(*wanted):
        for name in wanted:
            assert (await world.mara.get(f"/repo/packages/{name}")).status == 200
        await settle(world.node)

    await cache(*names)
    listed = (await world.browser.get("/admin/cached-packages")).form(
        "/admin/cached-packages/refresh"
    )
    question = await world.browser.post(EVICT, listed.fields | {"all": "on"})
    assert (question.status, "Remove 40 packages" in question.text) == (422, True)
    await cache("later")
    job = await world.browser.submit(question, EVICT)
    await eventually(lambda: hub.jobs.progress_of(job.location.rpartition("/")[2]).job.ended_at)

    assert [name for name in (*names, "later") if hub.mirror.cached.of_package(name)] == ["later"]
    for name in names:
        assert await count_records(world, "mirror.evict", name), name
    assert not await count_records(world, "mirror.evict", "later")


async def test_the_rule_form_ignores_a_hidden_version_and_finds_another_spelling(world):
    add = partial(world.browser.send, "/admin/rules", "/admin/rules/new")
    assert (await add(kind="cooldown", requirement="none >")).status == 303
    assert (await add(kind="deny", pattern="pine", requirement="1.0.0")).status == 303
    again = await add(kind="deny", pattern="pine", requirement="== 1.0.0")
    assert "already has the rule “deny pine 1.0.0”" in again.text


async def test_the_keys_of_a_user_omit_those_of_a_longer_name(world):
    await world.node.hub.user("marathon")
    link = re.search(
        r'href="(/admin/keys[^"]*=mara)"', (await world.browser.get("/admin/users")).text
    )
    assert "marathon" not in (await world.browser.get(link[1].replace("&amp;", "&"))).text
    assert (await world.node("user", "suspend", "marathon")).code == 0
    assert ">suspended<" in (await world.browser.get("/admin/keys?owner=marathon")).text
