"""Project pages: findings, dependency search and downloads."""

from __future__ import annotations

import pytest
from aiohttp import FormData

from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.advisories import osv
from hexhub.schema import Key
from tests.hexhub.browser import Browser
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.hubs import TestHub
from tests.support.locks import mix_lock
from tests.support.packages import tarball

PASSWORD = "correct horse battery"
BASE = "/orgs/acme/projects"


@pytest.fixture
async def browser(hub: TestHub) -> Browser:
    """Mara, whose project `shop` uses an affected release."""
    mara = await hub.user("mara", password=PASSWORD)
    await hub.user("sam", password=PASSWORD)
    await hub.organization("acme", mara)
    for version in ("1.0.0", "1.2.0"):
        await mara.publish(tarball("acorn", version, {"src/a.erl": b"-module(a).\n"}))
    entry = osv.read(advisory(summary="Leaks <secrets>"))
    await hub.hub.store.transact(advisories.put, OPERATOR, [entry], hub.hub.now())
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    assert "No projects yet" in (await browser.get("/projects")).text
    lock = mix_lock({"acorn": "1.0.0"})
    assert (await mara.put(f"/api{BASE}/shop/lock", data=lock)).status == 200
    assert (await mara.put(f"/api{BASE}/shop/lock?ref=next/2", data=lock)).status == 200
    return browser


async def test_a_project_page_shows_findings_and_suggested_updates(browser: Browser) -> None:
    for path in ("/projects", BASE):
        listed = (await browser.get(path)).text
        assert f'href="{BASE}/shop"' in listed
        assert "1 high" in listed
    shown = (await browser.get(f"{BASE}/shop?ref=next%2F2")).text
    assert "update to 1.2.0" in shown
    assert "Leaks &lt;secrets&gt;" in shown
    assert (await browser.get(f"{BASE}/shop/lock")).text == mix_lock({"acorn": "1.0.0"}).decode()
    assert '"CycloneDX"' in (await browser.get(f"{BASE}/shop/sbom")).text


async def test_projects_are_searchable_by_package_and_version(browser: Browser) -> None:
    found = (await browser.get("/projects?package=acorn&versions=%3C+1.1")).text
    assert "2 branches with acorn &lt; 1.1" in found
    assert "No matching dependencies" in (await browser.get("/projects?package=birch")).text
    invalid = (await browser.get("/projects?package=acorn&versions=old")).text
    assert "such as &lt; 2.1 or ~&gt; 1.4" in invalid


async def test_a_project_is_hidden_from_non_members_and_can_be_removed(
    hub: TestHub, browser: Browser
) -> None:
    sam = Browser(hub)
    await sam.sign_in("sam", PASSWORD)
    for path in (BASE, f"{BASE}/shop", f"{BASE}/shop/sbom", f"{BASE}/shop/lock"):
        assert (await sam.get(path)).status == 404
    assert "shop" not in (await sam.get("/projects?package=acorn")).text
    gone = await browser.send(f"{BASE}/shop", f"{BASE}/shop", act="remove")
    assert gone.location == BASE
    assert (await browser.get(f"{BASE}/shop")).status == 404


async def test_a_package_names_the_projects_of_its_reader(hub: TestHub, browser: Browser) -> None:
    shown = (await browser.get("/packages/acorn?show=dependants")).text
    assert "Used by your projects" in shown
    assert f'<a href="{BASE}/shop?ref=next%2F2">acme/shop</a>' in shown
    sam = Browser(hub)
    await sam.sign_in("sam", PASSWORD)
    for stranger in (sam, Browser(hub)):
        assert "shop" not in (await stranger.get("/packages/acorn?show=dependants")).text


async def upload(browser, lock, **changed):
    fields = (await browser.get(BASE)).form(BASE).fields | {"project": "blog"} | changed
    form = FormData({name: value for name, value in fields.items() if name != "lock"})
    form.add_field("lock", lock, filename="mix.lock")
    body, cookies = form(), "; ".join(map("=".join, browser.cookies.items()))
    headers = {"Cookie": cookies, "Content-Type": body.content_type, "Accept": "text/html"}
    response = await browser.hub.nobody.post(BASE, data=await body.as_bytes(), headers=headers)
    browser._keep(response)
    return response


async def test_an_upload_creates_a_project_and_lists_its_dependencies(browser):
    lock = mix_lock({"acorn": "1.2.0"}, '"<fork>": {:git, "https://example.org/f", "0123abc", []}')
    assert (await upload(browser, lock, csrf="wrong")).status == 403
    invalid = await upload(browser, b"no lock file")
    assert invalid.status == 422
    assert b"not a complete mix.lock" in invalid.body
    empty = await upload(browser, lock, ref=" ")
    assert (empty.status, b"is empty" in empty.body.lower()) == (422, True)
    uploaded = await upload(browser, lock.decode().encode("utf-16"))
    page = (await browser.get(uploaded.headers["Location"])).text
    for text in (
        "Stored mix.lock for the branch main",
        "/packages/acorn/1.2.0",
        "&lt;fork&gt;",
        "SBOM",
    ):
        assert text in page


async def test_an_advisory_is_accepted_and_revoked(hub, browser):
    shop = f"{BASE}/shop"
    terms = {
        "act": "accept",
        "advisory": "CVE-2026-0001",
        "reason": "<unused>",
        "scope": "organization",
    }
    assert (await browser.send(shop, shop, **terms, expires_on="2001-01-01")).status == 422
    terms["expires_on"] = "2999-01-01"
    revoke = {"act": "revoke", "advisory": "CVE-2026-0001", "project": ""}
    await browser.send(shop, shop, **terms)
    page = (await browser.get(shop)).text
    assert "&lt;unused&gt;" in page
    assert "update to 1.2.0" not in page

    await browser.send("/orgs/acme?show=members", "/orgs/acme/members", who="sam", role="write")
    writer = Browser(hub)
    await writer.sign_in("sam", PASSWORD)
    for fields in (terms, revoke):
        assert (await writer.send(shop, shop, **fields)).status == 404

    await browser.send(BASE, BASE, **revoke)
    assert "update to 1.2.0" in (await browser.get(shop)).text


async def test_both_key_forms_offer_the_project_permission(hub, browser):
    team = ("/orgs/acme?show=keys", "/orgs/acme/keys")
    assert (await browser.send(*team, key="gate", may="project", project="")).status == 422
    assert (await browser.send(*team, key="gate", may="write", project="shop")).status == 422
    await browser.send(*team, key="gate", may="project", project="Shop")
    own = "/dashboard/keys"
    await browser.send(own, own, name="gate", project_organization="acme", project="acme/shop")
    with hub.hub.store.view() as view:
        granted = [
            (p.domain, p.resource)
            for key in view.scan(Key)
            if key.name == "gate"
            for p in key.permissions
        ]
    assert granted == [("project", "acme/shop")] * 2


async def test_removing_a_project_spares_a_lock_file_that_its_question_did_not_count(hub, browser):
    shop = f"{BASE}/shop"
    page = await browser.get(shop)
    assert 'name="count" value="2"' in page.text
    lock = mix_lock({"acorn": "1.0.0"})
    await (await hub.key("mara", "api")).put(f"/api{shop}/lock?ref=v1", data=lock)
    await browser.submit(page, shop, act="remove", count="2")
    assert (await browser.get(f"{shop}?ref=v1")).status == 200
    assert (await browser.send(shop, shop, act="remove", count="3")).location == BASE
