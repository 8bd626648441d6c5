"""The hub serves the manual at /help."""

from __future__ import annotations

import html
import re

from hexhub.sites.web.admin.pipeline import HELP_TOPICS, SECTIONS
from hexhub.sites.web.guides import hub_snippets, manual
from tests.hexhub.browser import Browser


async def test_every_admin_page_has_a_topic():
    assert set(HELP_TOPICS) == {path for _, entries in SECTIONS for path, _ in entries}
    for topic in HELP_TOPICS.values():
        name, _, anchor = topic.partition("#")
        page = await manual.page(name)
        assert page, topic
        assert not anchor or anchor in dict(page.contents), topic


async def test_linked_pages_and_downloads_are_served(hub):
    browser = Browser(hub)
    pending, seen = {"/help"}, set()
    while pending:
        path = pending.pop()
        seen.add(path)
        response = await browser.get(path)
        assert response.status == 200, path
        assert not re.search(r'(href|src)="(?![/#]|\w+:)', response.text), path
        pending |= set(re.findall(r'href="(/help[^"#?]*)', response.text)) - seen
    assert {
        "/help/manual/developers",
        "/help/manual/sso",
        "/help/manual/monitoring/alerts.yaml",
    } <= seen
    names = {file.relative_to(manual.DIRECTORY) for file in manual.DIRECTORY.rglob("*.md")}
    unlinked = {f"/help/manual/{name.with_suffix('')}" for name in names} - seen
    assert {each for each in unlinked if "/contributing/" not in each} <= {"/help/manual/README"}
    for name in ("..%2Fhex-api.yaml", "missing", "operations", "..%2FSECURITY"):
        assert (await browser.get(f"/help/manual/{name}")).status in (400, 404)


async def test_provenance_build_type_redirects_to_trusted_publishing(hub):
    response = await Browser(hub).get("/help/ci")
    assert response.status == 302
    assert response.location == "/help/manual/trusted-publishing"


async def test_short_urls_serve_their_guides(hub):
    browser = Browser(hub)
    for guide in ("start", "publishing", "mirror", "docs", "api"):
        response = await browser.get(f"/help/{guide}")
        assert response.status == 200
        assert hub.hub.url in commands(response), guide
    response = await browser.get("/help/private")
    assert response.status == 200
    assert "hexhub key create ci --org ORGANIZATION" in commands(response)


def test_guides_are_short():
    """A longer subject has its conditions, formats and edge cases in docs/reference/."""
    sizes = {
        name: len(file.read_text("utf-8").split())
        for file in manual.DIRECTORY.rglob("*.md")
        if not (name := file.relative_to(manual.DIRECTORY).as_posix()).startswith(
            ("reference/", "contributing/", "archive/")
        )
    }
    assert {name: size for name, size in sizes.items() if size > 1550} == {}


async def test_the_api_page_lists_the_endpoints(hub):
    for path in ("/help/api", "/help/manual/reference/api"):
        assert "<code>/users/me</code>" in (await Browser(hub).get(path)).text


async def test_images_are_served_with_their_type_and_have_alt_text(hub):
    pages = await manual.run(manual.pages)
    markup = "".join(
        part for page in pages.values() for part in page.parts if isinstance(part, str)
    )
    images = re.findall(r'<img src="([^"]+)" alt="([^"]*)"', markup)
    assert len(images) == markup.count("<img") > 5
    for source, description in images:
        response = await hub.nobody.get(source)
        assert description, source
        assert response.status == 200, source
        expected = "image/svg+xml" if source.endswith(".svg") else "image/webp"
        assert response.headers["Content-Type"] == expected
        assert "default-src 'none'" in response.headers["Content-Security-Policy"]


def commands(response):
    blocks = re.findall(r"<pre.*?</pre>", response.text, re.DOTALL)
    return html.unescape(re.sub("<[^>]+>", "", "\n".join(blocks)))


async def test_snippets_show_each_reader_only_their_own_organization(hub):
    await hub.organization("zeta", await hub.user("mara", password="correct horse battery"))
    member, anonymous = Browser(hub), Browser(hub)
    await member.sign_in("mara", "correct horse battery")
    path = "/help/manual/developers"

    shown = await member.get(path)
    assert f"{hub.hub.url}/repos/zeta --fetch-public-key {hub.hub.keys.fingerprint}" in commands(
        shown
    )
    assert "hub.example.com" not in shown.text
    assert (await hub.nobody.get(path)).headers["Cache-Control"] == "no-store"

    path = "/help/manual/publishing"
    shown = await anonymous.get(path)
    assert "zeta" not in shown.text
    assert "--organization ORGANIZATION" in commands(shown)
    for name in ("zeta", "missing", "%3Cscript%3E"):
        assert (await anonymous.get(f"{path}?repository={name}")).status == 404

    public = commands(await member.get(f"{path}?repository=hexpm"))
    assert "--organization" not in public.replace("--revert 1.0.0 --organization hexpm", "")
    public = commands(await member.get("/help/manual/clients?repository=hexpm"))
    assert 'organization: "zeta"' in public
    assert re.findall(r'name => <<"(\w+)', public) == []
    assert re.findall(r"hex.repo add (\w+)", public) == ["zeta"]

    private = await member.get("/help/private?repository=hexpm")
    assert "hexhub key create ci --org zeta" in commands(private)
    assert "hexpm" not in commands(private)
    assert "for the public repository" not in private.text


async def test_the_mirror_page_reports_a_missing_upstream(hub):
    response = await Browser(hub).get("/help/mirror")
    assert hub_snippets.NO_UPSTREAM in response.text
    assert f"HEX_CDN={hub.hub.url}" not in commands(response)


def pages_matching(pattern):
    files = manual.DIRECTORY.rglob("*.md")
    return {each.name for each in files if re.search(pattern, each.read_text())}


def test_the_manual_has_one_placeholder_host_and_one_command_for_a_ci_key():
    assert pages_matching(r"https://(HUB|hub\.example(?!\.com))") == set()
    assert pages_matching(r"key create ci --org acme --permission repository") == set()


def test_only_the_limitations_name_what_is_untested():
    assert pages_matching(r"untested|not (been )?tested") == {"limitations.md"}
