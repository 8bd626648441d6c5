"""Links from earlier releases, as in installed alerts and sent email, still reach a section."""

import re

import pytest

from hexhub.sites.web.guides.manual import DIRECTORY
from hexhub.sites.web.guides.manual_urls import GUIDES, MOVED_PAGES, moved_sections
from tests.support.headings import anchors
from tests.upgrade import releases

LINK = re.compile(r"(?:/help/manual|docs)/([\w/-]+)(?:\.md)?#([\w-]+)")


def resolves(page, anchor):
    """A browser retains its anchor after a redirect, unless the redirect has its own."""
    page, _, section = MOVED_PAGES.get(page, page).partition("#")
    return (section or anchor) in {
        *anchors(DIRECTORY / f"{page}.md"),
        *moved_sections().get(page, ()),
    }


@releases.previous_and(releases.V0_8_0)
def test_every_heading_of_the_previous_release_resolves(release):
    docs = releases.check_out(release) / "docs"
    links = [
        (file.relative_to(docs).with_suffix("").as_posix(), anchor)
        for file in docs.rglob("*.md")
        if file != docs / "README.md"
        for anchor in anchors(file)
    ]
    assert len(links) > 500
    assert [link for link in links if not resolves(*link)] == []


def test_the_short_publishing_url_retains_the_anchors_of_the_page_that_it_served():
    page = releases.check_out(releases.V0_7_0) / "docs/developers.md"
    assert [each for each in anchors(page) if not resolves(GUIDES["publishing"], each)] == []


@pytest.mark.parametrize("release", releases.ALL[2:], ids=releases.label)
def test_the_links_in_messages_and_alerts_resolve(release):
    """0.1.0 did not serve the manual."""
    folder = releases.check_out(release)
    files = [file for suffix in ("py", "html", "yaml") for file in folder.rglob(f"*.{suffix}")]
    links = {link for file in files for link in LINK.findall(file.read_text("utf-8"))}
    assert links
    assert [link for link in links if not resolves(*link)] == []
