"""Branding, link previews, the docs index and landing pages."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import docs, package
from tests.hexhub.sites.web.sign_in.sign_in_links import link_for

PASSWORD = "a good password"
SVG = b'<svg xmlns="http://www.w3.org/2000/svg"><script>alert(1)</script></svg>'
PNG = b"\x89PNG\r\n\x1a\n" + b"\0" * 20


async def test_the_hub_title_and_logo_are_configurable(tmp_path: Path) -> None:
    logo = tmp_path / "logo"
    logo.write_bytes(PNG)
    settings = {"hexhub_title": "Acme & sons", "hexhub_logo": str(logo)}
    async with hubs.running(tmp_path, **settings) as hub:
        page = (await Browser(hub).get("/")).text
        assert "<title>Acme &amp; sons</title>" in page
        assert "<h1>Acme &amp; sons</h1>" in page
        (address,) = set(re.findall(r'<img src="(/assets/logo-[^"]+)"', page))
        assert f'property="og:image" content="{hub.hub.url}{address}"' in page
        response = await hub.nobody.get(address, Accept_Encoding="gzip")
        assert (response.body, response.headers["Content-Type"]) == (PNG, "image/png")
        assert "immutable" in response.headers["Cache-Control"]
        assert "· Acme &amp; sons</title>" in (await Browser(hub).get("/help")).text


async def test_an_svg_logo_is_sandboxed(tmp_path: Path) -> None:
    logo = tmp_path / "logo.txt"
    logo.write_bytes(SVG)
    async with hubs.running(tmp_path, hexhub_logo=str(logo)) as hub:
        assert hub.hub.branding.logo is not None
        response = await hub.nobody.get(hub.hub.branding.logo.address)
        assert response.headers["Content-Type"] == "image/svg+xml"
        assert response.headers["Content-Security-Policy"].startswith("sandbox; default-src 'none'")


@pytest.mark.parametrize("content", [None, b"a text", PNG + b"\0" * 300_000])
async def test_a_logo_that_cannot_be_shown_is_left_out(
    tmp_path: Path, content: bytes | None
) -> None:
    if content is not None:
        (tmp_path / "logo").write_bytes(content)
    async with hubs.running(tmp_path, hexhub_logo=str(tmp_path / "logo")) as hub:
        assert hub.hub.branding.logo is None
        assert (await Browser(hub).get("/")).status == 200


async def test_link_preview_bots_receive_a_title_and_description(
    hub: TestHub, mara: Person
) -> None:
    await mara.publish(package("lantern", description="Lights & <shadows>"))
    path = "/packages/lantern"
    registry = await hub.nobody.get(path, Accept="*/*")
    for agent in ("Slackbot-LinkExpanding 1.0", "Mozilla/5.0 (compatible; Discordbot/2.0)"):
        page = await hub.nobody.get(path, Accept="*/*", User_Agent=agent)
        assert page.headers["Content-Type"].startswith("text/html")
        assert b'<meta property="og:title" content="lantern' in page.body
        assert b'og:description" content="Lights &amp; &lt;shadows&gt;">' in page.body
    for agent in ("hex_core/0.19.0", "Renovate/41 (https://github.com/renovatebot/renovate)"):
        assert (await hub.nobody.get(path, Accept="*/*", User_Agent=agent)).body == registry.body


async def test_the_docs_index_lists_only_visible_documented_packages(
    hub: TestHub, mara: Person
) -> None:
    await hub.organization("acme", mara)
    for repository, name in ((None, "lantern"), (None, "bare"), ("acme", "ledger")):
        assert (await mara.publish(package(name), repository=repository)).status == 201
        if name != "bare":
            prefix = f"/repos/{repository}" if repository else ""
            path = f"/api{prefix}/packages/{name}/releases/1.0.0/docs"
            assert (await mara.post(path, data=docs())).status == 201
    page = (await Browser(hub).get("/docs")).text
    assert 'href="/docs/lantern/"' in page
    assert 'action="/search"' in page
    assert "bare" not in page
    assert "ledger" not in page


async def test_a_new_user_lands_on_the_setup_page(hub: TestHub) -> None:
    await hub.user("root", password=PASSWORD, admin=True)
    root, nadia = Browser(hub), Browser(hub)
    await root.sign_in("root", PASSWORD)
    created = await root.send(
        "/admin/users", "/admin/users/new", username="nadia", email="nadia@example.org"
    )
    (link,) = re.findall(r"(/password/new\?[^<\"\s]+)", created.text.replace("&amp;", "&"))
    arrived = await nadia.send(link, "/password/new", password=PASSWORD)
    assert (arrived.status, arrived.location) == (303, "/setup")
    assert "nadia" in (await nadia.get("/setup")).text
    created = await nadia.submit(await nadia.get("/setup?repository=hexpm"), "/logout")
    assert (await nadia.sign_in("nadia", PASSWORD)).location == "/setup"


async def test_the_first_administrator_arrives_at_the_checklist(hub: TestHub) -> None:
    await hub.user("root", admin=True)  # with an API key
    root = Browser(hub)
    arrived = await root.send(await link_for(hub, "root"), "/password/new", password=PASSWORD)
    assert arrived.location == "/admin"
    assert "First-day checklist" in (await root.get("/admin")).text


async def test_a_cross_site_password_form_creates_no_session(hub: TestHub) -> None:
    await hub.user("root", password=PASSWORD, admin=True)
    root, stranger = Browser(hub), Browser(hub)
    await root.sign_in("root", PASSWORD)
    created = await root.send(
        "/admin/users", "/admin/users/new", username="otto", email="o@example.org"
    )
    (key,) = re.findall(r"/password/new\?[^<\"\s]*key=([^<\"\s&]+)", created.text)
    sent = await stranger.post("/password/new", {"key": key, "password": PASSWORD})
    assert sent.status == 200
    assert "hexhub" not in stranger.cookies


async def test_the_theme_keeps_the_search(hub: TestHub) -> None:
    browser = Browser(hub)
    changed = await browser.send("/packages?search=lantern&sort=name", "/theme", theme="dark")
    assert changed.location == "/packages?search=lantern&sort=name"
