"""The manual has no broken links, and the hub serves and searches it at /help."""

from __future__ import annotations

import re
from functools import cache
from urllib.parse import quote

import pytest

from hexhub.rendering import markdown
from hexhub.sites.web import manual
from hexhub.sites.web.admin.gate import HELP_TOPICS, SECTIONS
from tests.hexhub.browser import Browser
from tests.support.node import ROOT

SEARCH_TERMS = (
    *("SSO", "Helm", "Kubernetes", "high availability", "rate limit", "reverse proxy", "GitOps"),
    *("upgrade", "RBAC", "disaster recovery", "troubleshooting", "quick start", "retention"),
    *("secret scanning", "SBOM", "trusted publishing", "audit log", "air gap", "MCP"),
    "CLI reference",
)


@cache
def rendered(path):
    return markdown.parser(lambda *_: "").render(path.read_text("utf-8"))


def resolves(path, anchor):
    return path.exists() and (not anchor or f'id="{anchor}"' in rendered(path.resolve()))


def test_markdown_links_resolve():
    files = [*ROOT.glob("*.md"), *ROOT.glob("*/DESIGN.md"), *ROOT.glob("docs/**/*.md")]
    broken = [
        f"{file.relative_to(ROOT)}: {path}#{anchor}"
        for file in files
        for path, anchor in re.findall(r'(?:href|src)="([^":#]*)(?:#([^"]*))?"', rendered(file))
        if not resolves(file.parent / path if path else file, anchor)
    ]
    assert not broken, "\n".join(broken)


def test_references_from_source_and_charts_resolve():
    reference = re.compile(r"(?<![\w/])(docs/[\w/-]+\.md)(?:#([\w-]+))?")
    broken = [
        f"{file.relative_to(ROOT)}: {path}#{anchor}"
        for folder in ("hexhub", "cluster", "k8s", "scripts", "docs")
        for file in (ROOT / folder).rglob("*")
        if file.suffix in (".py", ".html", ".yaml", ".txt", ".tpl", ".sh")
        for path, anchor in reference.findall(file.read_text("utf-8"))
        if not resolves(ROOT / path, anchor)
    ]
    assert not broken, "\n".join(broken)


def test_every_page_is_in_an_index():
    pages = manual.load().pages
    indexes = "".join(pages[name].html for name in ("README", "protocol/README"))
    assert set(pages) - set(re.findall(r'"/help/manual/([^"#]+)', indexes)) == {"README"}


def test_every_admin_page_has_a_topic():
    assert set(HELP_TOPICS) == {path for _, entries in SECTIONS for path, _ in entries}
    for topic in HELP_TOPICS.values():
        name, _, anchor = topic.partition("#")
        assert resolves(ROOT / f"docs/{name}.md", anchor), topic


@pytest.mark.parametrize("term", SEARCH_TERMS)
def test_search_finds_a_heading(term):
    assert any(term.lower() in hit.title.lower() for hit in manual.search(term)[:3])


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
    for name in ("missing", "operations", "..%2FSECURITY"):
        assert (await browser.get(f"/help/manual/{name}")).status in (400, 404)


async def test_search_links_to_sections_and_escapes_the_query(hub):
    browser = Browser(hub)
    response = await browser.get("/help?q=disaster+recovery")
    assert 'href="/help/manual/operations/backup#disaster-recovery"' in response.text
    assert "No results" in (await browser.get("/help?q=zzzzqq")).text
    for query in ('"><blink>', "NEAR( * OR", "a " * 500):
        response = await browser.get(f"/help?q={quote(query)}")
        assert response.status == 200
        assert "<blink>" not in response.text
