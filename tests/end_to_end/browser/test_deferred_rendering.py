"""Content that is slow to render appears after the page loads, without a reload."""

from __future__ import annotations

from playwright.sync_api import Page, expect

from tests.end_to_end.browser.content import Filled
from tests.support.packages import tarball


def test_a_slow_readme_is_rendered_without_a_reload(page: Page, hub: Filled) -> None:
    slow = b"*drawn*\n\n" + b"![" * 9_000
    hub.node.must_publish(tarball("sundial", "0.1.0", {"README.md": slow}), hub.mara)
    page.goto("/packages/sundial")
    expect(page.locator("article.prose")).to_contain_text("drawn")
    expect(page.locator("article.prose em")).to_have_text("drawn")
