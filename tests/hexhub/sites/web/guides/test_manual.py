"""The hub serves and searches the manual at /help."""

from __future__ import annotations

import re
from urllib.parse import quote

import pytest

from hexhub.sites.web.admin.pipeline import HELP_TOPICS, SECTIONS
from hexhub.sites.web.guides import manual
from tests.hexhub.browser import Browser

SEARCH_TERMS = (
    *("SSO", "Helm", "Kubernetes", "high availability", "rate limit", "reverse proxy", "GitOps"),
    *("upgrade", "RBAC", "disaster recovery", "troubleshooting", "quick start", "retention"),
    *("secret scanning", "SBOM", "trusted publishing", "audit log", "air gap", "MCP"),
    "CLI reference",
)


async def test_every_admin_page_has_a_topic():
    assert set(HELP_TOPICS) == {path for _, entries in SECTIONS for path, _ in entries}
    for topic in HELP_TOPICS.values():
        name, _, anchor = topic.partition("#")
        page = await manual.page(name)
        assert page, topic
        assert not anchor or anchor in dict(page.contents), topic


@pytest.mark.parametrize("term", SEARCH_TERMS)
async def test_search_finds_a_heading(term):
    hits = await manual.search(term)
    assert any(term.lower() in hit.title.lower() for hit in hits[:3])


@pytest.mark.parametrize("topic", ["sso", "retention", "operations/backup"])
async def test_search_lists_the_topic_page_first(topic):
    hits = await manual.search(topic.rpartition("/")[2])
    assert hits[0].ref == f"/help/manual/{topic}"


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


async def test_search_links_to_sections_and_escapes_the_query(hub):
    browser = Browser(hub)
    response = await browser.get("/help?q=disaster+recovery")
    assert 'href="/help/manual/operations/backup#disaster-recovery"' in response.text
    assert 'name="q" value="disaster recovery"' in response.text
    assert 'name="search" value=""' in response.text
    assert "No results" in (await browser.get("/help?q=zzzzqq")).text
    for query in ('"><blink>', "NEAR( * OR", "a " * 500):
        response = await browser.get(f"/help?q={quote(query)}")
        assert response.status == 200
        assert "<blink>" not in response.text


async def test_provenance_build_type_redirects_to_trusted_publishing(hub):
    response = await Browser(hub).get("/help/ci")
    assert response.status == 302
    assert response.location == "/help/manual/trusted-publishing"
