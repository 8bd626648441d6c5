"""Snippets in pages and email. tests/end_to_end/client_setup/test_setup_snippets.py runs them."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from hexhub.services.mail import text
from hexhub.sites.web.common import setup_snippets
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.services.mail.template_values import VALUES
from tests.support import setup_page

URL = "https://hub.example"


async def page(hub: TestHub, path: str) -> str:
    response = await hub.nobody.get(path, Accept="text/html")
    assert response.status == 200
    return re.sub("<[^>]+>", "", response.body.decode())


async def commands(hub: TestHub, path: str) -> str:
    """The page's snippets. Its prose describes both open and closed hubs."""
    return "\n".join(setup_page.blocks((await Browser(hub).get(path)).text).values())


async def test_a_closed_hub_does_not_offer_a_mirror_that_finds_nothing(tmp_path: Path) -> None:
    """Mix shows the address in HEX_MIRROR no key."""
    async with hubs.running(tmp_path, anonymous_read="false") as hub:
        for path in (
            "/help/mirror",
            "/help/start?repository=hexpm",
            "/help/manual/clients?repository=hexpm",
        ):
            shown = await page(hub, path)
            for name in ("mirror", "mirror-rebar3", "mirror-docker"):
                assert setup_snippets.snippet(name, hub.hub).splitlines()[0] not in shown
            assert "escript hexhub-setup" in await commands(hub, path)
            assert "--public" not in await commands(hub, path)


async def test_an_open_hub_needs_no_key(hub: TestHub) -> None:
    shown = await commands(hub, "/help/start?repository=hexpm")
    shown += await commands(hub, "/help/manual/clients?repository=hexpm")
    assert "hexhub-setup --public" in shown
    assert "HUB_KEY" not in shown


@pytest.mark.parametrize("template", text.template_names())
def test_every_command_in_an_email_names_the_hub(template: str) -> None:
    for line in text.render_email(template, dict.fromkeys(VALUES, "acme"), URL).text.splitlines():
        assert "mix hex." not in line or line.startswith(f"HEX_API_URL={URL}/api "), line


async def signed_in(hub):
    """A user who can read `able` and publish to `zeta`."""
    user = await hub.user("mara", password="correct horse battery")
    await hub.organization("able", await hub.user("owner"), mara="read")
    await hub.organization("zeta", user)
    browser = Browser(hub)
    await browser.sign_in("mara", "correct horse battery")
    return browser


async def test_publish_commands_default_to_a_private_repository(hub):
    paths = ("/", "/help/publishing", "/help/docs")
    for browser, organization, pages in (
        (Browser(hub), "ORGANIZATION", paths),
        (await signed_in(hub), "zeta", (*paths, "/setup", "/orgs/zeta")),
    ):
        for path in pages:
            blocks = re.findall(r"<pre.*?</pre>", (await browser.get(path)).text, re.DOTALL)
            commands = re.findall(r"mix hex\.publish.*", re.sub("<[^>]+>", "", "\n".join(blocks)))
            assert commands, path
            assert all(f"--organization {organization}" in each for each in commands), path
    assert (await Browser(hub).get("/help/publishing?repository=zeta")).status == 404


@pytest.mark.parametrize(
    ("path", "covered"), [("/setup", {"able", "zeta"}), ("/setup?repository=zeta", {"zeta"})]
)
async def test_the_generated_key_reads_exactly_the_organizations_in_the_setup(hub, path, covered):
    shown = await (await signed_in(hub)).send(path, "/setup/key")
    setup = setup_page.block(shown.text, "mix, Laptop: Run once")
    assert set(re.findall(r"/repos/(\w+)", setup)) == covered
    reader = Person(hub, "mara", re.search(r"--auth-key (\w+)", setup)[1])
    for name in ("able", "zeta"):
        assert ((await reader.get(f"/repos/{name}/names")).status == 200) is (name in covered)


async def test_the_manual_has_the_same_setup_as_the_page(hub):
    browser = await signed_in(hub)
    setup = setup_page.block((await browser.get("/setup")).text, "mix, Laptop: Run once")
    assert setup_page.block((await browser.get("/help/start")).text, "Set up your laptop") == setup


@pytest.mark.parametrize(
    ("query", "selected"),
    [("tool=rebar3&place=ci", ["rebar3", "ci"]), ("tool=make&place=", ["mix", "laptop"])],
)
async def test_the_url_selects_the_tool_and_the_place(hub, query, selected):
    text = (await Browser(hub).get(f"/setup?{query}")).text
    assert re.findall(r'value="(\w+)"\s+checked', text) == selected
