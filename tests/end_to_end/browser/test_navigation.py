"""Menus, sidebars, search results, tabs on a phone, and the audit log's filter and download."""

import csv


def test_every_package_tab_is_visible_on_mobile(mara_page):
    mara_page.set_viewport_size({"width": 375, "height": 800})
    mara_page.goto("/packages/lantern")
    boxes = [tab.bounding_box() for tab in mara_page.locator(".tabs a").all()]
    assert len(boxes) == 9
    assert all(0 <= box["x"] <= 375 - box["width"] for box in boxes)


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
