"""Search, package pages, documentation and themes in a browser, including malicious content."""

from __future__ import annotations

import pytest
from playwright.sync_api import Page, expect

from tests.end_to_end.browser.conftest import Window, decoded, sign_in
from tests.end_to_end.browser.content import Filled
from tests.support.packages import tarball


def test_a_package_is_found_while_typing_and_opened_by_keyboard(page: Page) -> None:
    page.goto("/")
    page.keyboard.press("/")
    expect(page.locator("#search")).to_be_focused()
    page.keyboard.type("lant")
    expect(page.locator("#hits [role=option]").first).to_contain_text("lantern")
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    page.wait_for_url("**/packages/lantern")
    expect(page.locator("h1")).to_have_text("lantern")


def test_a_publish_is_shown_live(page: Page, hub: Filled) -> None:
    page.goto("/")
    firefly = page.locator("main li", has_text="firefly").first
    expect(firefly).to_have_count(0)
    hub.node.must_publish(tarball("firefly", "0.1.0", {"a": b"a"}), hub.mara)
    page.evaluate("dispatchEvent(new Event('focus'))")
    expect(firefly).to_contain_text("0.1.0")
    expect(firefly).to_contain_text("by mara")


def test_a_link_to_a_manual_section_opens_it(page: Page) -> None:
    page.goto("/help/manual/archive/upgrade-notes#upgrade-to-070")
    expect(page.locator("h2:target")).to_have_text("Upgrade to 0.7.0")


def test_package_page_links_work(page: Page) -> None:
    page.goto("/packages/lantern")
    expect(page.locator("article.prose strong")).to_have_text("Elixir")
    page.click(".tools summary")
    expect(page.locator(".tools pre", has_text='{lantern, "1.1.0"}')).to_be_visible()
    page.keyboard.press("Escape")
    page.click(".tabs >> text=Dependencies")
    page.click("main >> text=decimal")
    page.click(".tabs >> text=Dependents")
    page.click("main .rows >> text=lantern")
    page.click("text=Changes since 1.0.0")
    expect(page.locator(".news")).to_contain_text("1.1.0")
    expect(page.locator("tr.added:visible", has_text="1.1.0").first).to_be_visible()
    page.click(".crumbs >> text=lantern")
    page.click(".tabs >> text=Files")
    page.fill("main input[name=find]", "lantern")
    page.click("#files >> text=lib/lantern.ex")
    expect(page.locator(".code .kd").first).to_have_text("defmodule")


def test_the_dependency_snippet_is_copied_to_the_clipboard(window: Window) -> None:
    page = window(permissions=["clipboard-read", "clipboard-write"])
    page.goto("/packages/lantern")
    button = page.locator(".install > .copy button")
    button.click()
    expect(button).to_have_text("Copied")
    assert page.evaluate("navigator.clipboard.readText()") == '{:lantern, "~> 1.1"}'


def test_a_malicious_readme_cannot_inject_scripts_or_styles(page: Page) -> None:
    page.goto("/packages/evil")
    expect(page.locator("article.prose")).to_contain_text("click me")
    page.click("article >> text=click me")
    assert page.evaluate("window.hacked") is None
    assert page.locator("article iframe, article form, article style, article svg").count() == 0
    assert (
        page.evaluate("getComputedStyle(document.querySelector('article p')).position") == "static"
    )


def test_malicious_documentation_cannot_access_the_session_or_hub_pages(mara_page: Page) -> None:
    mara_page.goto("/docs/evil/")
    expect(mara_page.locator("#out")).not_to_be_empty()
    assert decoded(mara_page.inner_text("#out")) == {
        "cookie": "refused",
        "origin": "null",
        "dashboard": "refused",
        "keys": "refused",
        "frame": "closed",
        "opened": "refused",
    }
    mara_page.evaluate("document.querySelector('#f').submit()")
    mara_page.wait_for_timeout(300)
    assert "/docs/evil/" in mara_page.url
    mara_page.goto("/dashboard")
    expect(mara_page.locator("details.menu summary")).to_have_text("mara")


@pytest.mark.parametrize("theme", ["light", "dark"])
def test_the_theme_follows_the_system_until_one_is_chosen(window: Window, theme: str) -> None:
    page = window(color_scheme=theme)
    page.goto("/")
    background = "getComputedStyle(document.body).backgroundColor"
    dark = page.evaluate(background) == "rgb(19, 17, 24)"
    assert dark == (theme == "dark")
    page.click(f"text={'Light' if dark else 'Dark'}")
    assert (page.evaluate(background) == "rgb(19, 17, 24)") != dark
    page.reload()
    assert (page.evaluate(background) == "rgb(19, 17, 24)") != dark


def test_pages_work_without_javascript(window: Window) -> None:
    page = window(java_script_enabled=False)
    page.goto("/")
    page.fill("#search", "lantern")
    page.press("#search", "Enter")
    page.click("main a.name >> nth=0")
    expect(page.locator("h1")).to_have_text("lantern")
    page.click(".tools summary")
    expect(page.locator(".tools pre", has_text="dep_lantern")).to_be_visible()
    page.click(".tools summary")
    page.click(".tabs >> text=Versions")
    page.click("text=Show changes")
    expect(page.locator("h1")).to_contain_text("1.0.0 → 1.1.0")
    page.click(".theme >> text=Dark")
    expect(page.locator("html")).to_have_attribute("data-theme", "dark")
    sign_in(page, "tomas")
    expect(page.locator("details.menu summary")).to_have_text("tomas")
