"""The Manage tab blocks releases and shows patterns, and the forms accept patterns."""

import pytest

from hexhub.schema import AuditRecord, Rule
from hexhub.sites.web.common import targets
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import serving
from tests.hexhub.packages import package

PASSWORD, TAB, MANAGE = "a good password", "/packages/acme/core?show=manage", "/manage/acme/core"
TARBALL = "/repos/acme/tarballs/core-1.0.0.tar"


@pytest.fixture
async def ada(hub):
    person = await hub.user("ada", password=PASSWORD)
    await hub.user("olaf", password=PASSWORD)
    await hub.organization("acme", person, olaf="read")
    for repository in ("acme", None):
        await person.publish(package("core" if repository else "open"), repository=repository)
    await person.put("/api/repos/acme/packages/core/owners/olaf", {"level": "full"})
    browser = Browser(hub)
    browser.api = person
    await browser.sign_in("ada", PASSWORD)
    return browser


async def as_owner(hub):
    browser = Browser(hub)
    await browser.sign_in("olaf", PASSWORD)
    return await browser.get(TAB)


async def test_an_administrator_blocks_and_unblocks_a_release(hub, ada):
    await ada.send(TAB, f"{MANAGE}/block", release="1.0.0", why="<b>Broken</b>")
    assert (await ada.api.get(TARBALL)).status == 403
    assert "&lt;b&gt;Broken" in (await ada.get(TAB)).text
    assert "Block a release" not in (await as_owner(hub)).text
    await ada.send(TAB, f"{MANAGE}/unblock")
    assert (await ada.api.get(TARBALL)).status == 200
    assert "Block a release" not in (await ada.get("/packages/open?show=manage")).text


async def test_a_block_from_an_older_tab_leaves_the_rule_unchanged(hub, ada):
    older = await ada.get(TAB)
    await ada.send(TAB, f"{MANAGE}/block", release="1.0.0", why="Leaks a token")
    refused = await ada.submit(older, f"{MANAGE}/block", release="1.0.0", why="Slow")
    shown = await ada.open(refused.location) if refused.status == 303 else refused
    assert targets.CHANGED in shown.text
    with hub.hub.store.view() as view:
        assert [rule.reason for rule in view.scan(Rule)] == ["Leaks a token"]
        assert [row.action for row in view.scan(AuditRecord)].count("rule.add") == 1


async def test_a_rule_of_the_hub_has_no_button(hub, ada):
    async with serving(hub) as node:
        await node("rules", "deny", "acme/core", "--version", "== 1.0.0")
    page = await ada.get(TAB)
    assert "Only a hub administrator can remove this rule." in page.text
    assert f"{MANAGE}/unblock" not in page.text
    refused = await ada.submit(page, f"{MANAGE}/block", release="1.0.0")
    assert (refused.status, "is in effect" in refused.text) == (422, True)


@pytest.mark.parametrize("pattern", ["*", "co*", "acme/co*"])
async def test_a_pattern_is_added_on_the_organizations_page(hub, ada, pattern):
    path = "/orgs/acme/publishers"
    await ada.send(path, path, issuer="github", package=pattern, sources="acme/libraries")
    for page in (await ada.get(TAB), await as_owner(hub)):
        assert f"Covers acme/{pattern.removeprefix('acme/')}" in page.text
        assert f"{MANAGE}/unpublisher" not in page.text
    await ada.send(path, path)
    assert "Covers acme/" not in (await ada.get(TAB)).text


async def test_a_key_for_all_projects_is_created_on_the_keys_tab(ada):
    await ada.send(
        "/orgs/acme?show=keys", "/orgs/acme/keys", key="locks", preset="project", project="*"
    )
    (key,) = (await ada.api.get("/api/orgs/acme/keys")).value
    assert key["permissions"] == [{"domain": "project", "resource": "acme/*"}]
