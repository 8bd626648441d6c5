"""The search filters, diff options and source sidebar work with the keyboard and without scripts."""

from __future__ import annotations

from playwright.sync_api import expect


def test_controls_work_without_javascript_on_mobile(window):
    page = window(java_script_enabled=False, viewport={"width": 360, "height": 740})
    page.goto("/packages")
    page.press(".search-filters summary", "Enter")
    page.fill("input[name=depends]", "decimal")
    page.press("input[name=depends]", "Enter")
    expect(page.locator("#search")).to_have_value("depends:decimal")
    page.click("main a.name >> text=lantern")
    page.press(".tab-menu summary", "Enter")
    page.click(".tab-menu a >> text=Versions")
    page.get_by_label("Diff from 1.0.0 to 1.1.0").press("Enter")
    page.get_by_label("Ignore whitespace").press("Space")
    page.get_by_label("Find a changed file").fill("lantern.ex")
    page.get_by_label("Find a changed file").press("Enter")
    expect(page.locator("details.file")).to_have_count(1)
    expect(page.get_by_label("Ignore whitespace")).to_be_checked()
    page.goto("/packages/lantern/1.0.0/files/lib/lantern.ex")
    page.press(".sidebar .sections > summary", "Enter")
    page.press(".sidebar >> text=README.md", "Enter")
    expect(page.locator(".file-head")).to_contain_text("README.md")


def test_the_sidebar_searches_while_typing_and_restores_its_tree(page):
    page.goto("/packages/lantern/1.0.0/files/lib/lantern.ex")
    page.get_by_label("Find a file").fill("readme")
    expect(page.locator(".sidebar [role=status]")).to_contain_text("1 file matching")
    page.get_by_label("Find a file").fill("")
    expect(page.locator(".sidebar [aria-current]")).to_have_text("lantern.ex")


def test_only_a_private_package_offers_an_organization_dependency(mara_page):
    mara_page.goto("/packages/acme/ledger")
    mara_page.click(".tools summary")
    lines = mara_page.locator(".tools pre").all_text_contents()
    assert '{:ledger, "~> 1.1", organization: "acme"}' in lines
    mara_page.goto("/packages/lantern")
    assert "organization:" not in mara_page.text_content(".install")
