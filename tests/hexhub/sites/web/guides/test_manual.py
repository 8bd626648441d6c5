"""The hub serves the manual at /help."""

from __future__ import annotations

import re

from hexhub.sites.web.admin.pipeline import HELP_TOPICS, SECTIONS
from hexhub.sites.web.guides import manual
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
    assert {"/help/start", "/help/manual/sso", "/help/manual/monitoring/alerts.yaml"} <= seen
    names = {file.relative_to(manual.DIRECTORY) for file in manual.DIRECTORY.rglob("*.md")}
    unlinked = {f"/help/manual/{name.with_suffix('')}" for name in names} - seen
    assert unlinked <= {"/help/manual/README"}
    for name in ("..%2Fhex-api.yaml", "missing", "operations", "..%2FSECURITY"):
        assert (await browser.get(f"/help/manual/{name}")).status in (400, 404)


async def test_provenance_build_type_redirects_to_trusted_publishing(hub):
    response = await Browser(hub).get("/help/ci")
    assert response.status == 302
    assert response.location == "/help/manual/trusted-publishing"
