"""Links that the previous release printed, as in installed alerts and sent email, still resolve."""

import re

from hexhub.sites.web.guides.manual import DIRECTORY
from tests.support.headings import anchors
from tests.upgrade import releases

LINK = re.compile(r"(?:/help/manual|docs)/([\w/-]+)(?:\.md)?#([\w-]+)")


def test_the_links_in_messages_and_alerts_resolve():
    folder = releases.check_out(releases.PREVIOUS)
    suffixes = ("py", "html", "yaml", "toml")
    files = [file for suffix in suffixes for file in folder.rglob(f"*.{suffix}")]
    links = {link for file in files for link in LINK.findall(file.read_text("utf-8"))}
    assert len(links) > 20
    assert [
        (page, anchor) for page, anchor in links if anchor not in anchors(DIRECTORY / f"{page}.md")
    ] == []


def test_the_pages_of_the_previous_manual_exist():
    docs = releases.check_out(releases.PREVIOUS) / "docs"
    pages = [file.relative_to(docs) for file in docs.rglob("*.md")]
    assert len(pages) > 50
    assert [page for page in pages if not (DIRECTORY / page).exists()] == []
