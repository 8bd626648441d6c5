"""The hub searches the manual at /help."""

from __future__ import annotations

from urllib.parse import quote

import pytest

from hexhub.sites.web.guides import manual_search
from tests.hexhub.browser import Browser

SEARCH_TERMS = (
    *("SSO", "Helm", "Kubernetes", "high availability", "rate limit", "reverse proxy", "GitOps"),
    *("upgrade", "RBAC", "disaster recovery", "troubleshooting", "quick start", "retention"),
    *("secret scanning", "SBOM", "trusted publishing", "audit log", "air gap", "MCP"),
    "CLI reference",
)


@pytest.mark.parametrize("term", SEARCH_TERMS)
async def test_search_finds_a_heading(term):
    hits = await manual_search.search(term)
    assert any(term.lower() in hit.title.lower() for hit in hits[:3])


@pytest.mark.parametrize("topic", ["sso", "retention", "operations/backup"])
async def test_search_lists_the_topic_page_first(topic):
    hits = await manual_search.search(topic.rpartition("/")[2])
    assert hits[0].ref == f"/help/manual/{topic}"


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
