"""Menus, sidebars, search results, tabs on a phone, and the audit log's filter and download."""

import csv

import pytest


@pytest.mark.parametrize("width", [320, 390])
def test_package_tabs_are_a_menu_on_mobile(mara_page, width):
    mara_page.goto("/packages/lantern")
    links = mara_page.locator(":is(.tabs, .tab-menu) a:visible")
    menu = mara_page.locator(".tab-menu summary")
    assert (links.count(), menu.is_visible()) == (9, False)
    mara_page.set_viewport_size({"width": width, "height": 800})
    assert links.count() == 0
    menu.click()
    boxes = [link.bounding_box() for link in links.all()]
    assert len(boxes) == 9
    assert all(0 <= box["x"] <= width - box["width"] and box["height"] >= 44 for box in boxes)
    assert mara_page.evaluate("document.documentElement.scrollWidth") == width
    links.filter(has_text="Versions").click()
    mara_page.wait_for_url("**/lantern?show=versions")
    assert "Versions" in menu.inner_text()


@pytest.mark.parametrize("width", [320, 375])
def test_organization_tabs_are_the_same_menu_on_mobile(mara_page, width):
    mara_page.set_viewport_size({"width": width, "height": 800})
    mara_page.goto("/orgs/acme")
    mara_page.click(".tab-menu summary >> text=Packages")
    assert mara_page.locator(":is(.tabs, .tab-menu) a:visible").count() == 9
    assert mara_page.evaluate("document.documentElement.scrollWidth") == width


@pytest.mark.parametrize(
    ("path", "menu"), [("/packages", "header .menu"), ("/packages/lantern", ".tools")]
)
def test_escape_closes_a_menu(mara_page, path, menu):
    mara_page.goto(path)
    mara_page.click(f"{menu} summary")
    mara_page.keyboard.press("Tab")
    mara_page.keyboard.press("Escape")
    assert mara_page.locator(f"{menu}:not([open]) summary:focus").count() == 1


def test_sidebar_commands_are_distinct_and_not_clipped(page):
    command = f"curl https://{'hub.' * 20}example.com/a&b"
    # The test supplies the sidebar, because clipping needs a longer URL than this hub's.
    sidebar = f'<aside class="side"><div class="copy"><pre>{command}\nmix deps.get</pre></div>'

    def add_sidebar(route):
        response = route.fetch()
        route.fulfill(response=response, body=response.text().replace("</main>", sidebar))

    page.route("**/login", add_sidebar)
    page.goto("/login")
    pre = page.locator(".side pre")
    assert pre.evaluate("pre => pre.scrollWidth <= pre.clientWidth")
    assert pre.locator(".command").all_text_contents() == [f"{command}\n", "mix deps.get"]


def test_audit_export_uses_the_filter_form(mara_page):
    mara_page.goto("/orgs/acme?show=audit")
    mara_page.select_option("select[name=action]", "organization.create")
    with mara_page.expect_download() as download:
        mara_page.click("text=Export CSV")
    rows = csv.DictReader(download.value.path().read_text("utf-8-sig").splitlines())
    assert [(row["action"], row["target"]) for row in rows] == [("organization.create", "acme")]


def test_documentation_is_the_main_result_when_no_package_matches(page):
    page.goto("/packages?search=kindle")
    assert page.locator("main .rows .name").all_inner_texts() == ["Lantern.kindle/2"]
    assert page.locator("main .empty").count() == 0
    assert "kindle" not in page.inner_text("aside")
    page.goto("/packages?search=lantern")
    assert "In the documentation" in page.inner_text("aside")
