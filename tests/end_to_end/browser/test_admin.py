"""The administration in a real browser: a setting changed, numbers that move, work in the background."""

from __future__ import annotations

import re

from playwright.sync_api import Page, expect

from tests.end_to_end.browser.conftest import Window, sign_in


def test_changed_settings_apply_to_all_users_immediately(mara_page: Page, window: Window) -> None:
    mara_page.goto("/admin/upstream")
    mara_page.check("input[name=paused]")
    mara_page.fill("input[name=wait]", "70000")
    mara_page.click("text=Save settings")
    expect(mara_page.locator(".wrong")).to_have_text(
        "must be 0 to 60,000 ms, such as 500ms or 30s (a bare number is in milliseconds)"
    )
    mara_page.fill("input[name=wait]", "1500")
    mara_page.check("input[name=paused]")
    mara_page.click("text=Save settings")
    expect(mara_page.locator(".banner.warn >> nth=0")).to_contain_text("Paused")
    expect(mara_page.locator("input[name=wait]")).to_have_value("1500")
    mara_page.goto("/admin/announcement")
    mara_page.fill("input[name=text]", "Down on Sunday")
    mara_page.click("button:text-is('Publish announcement')")
    stranger = window()
    stranger.goto("/")
    expect(stranger.locator(".notice")).to_contain_text("Down on Sunday")
    mara_page.click("main button:text-is('Remove announcement')")
    mara_page.goto("/admin/audit")
    for action in ("mirror.settings", "notice.set", "notice.clear"):
        expect(mara_page.locator(f"td code:text-is('{action}') >> nth=0")).to_be_visible()


def test_overview_statistics_update_live(mara_page: Page) -> None:
    mara_page.goto("/admin")
    moving = ("requests", "errors", "stored", "disk", "upstream", "findings")
    mara_page.evaluate(
        "for (const each of document.querySelectorAll('[data-number]')) each.textContent = 'old'"
    )
    for name in moving:
        expect(mara_page.locator(f"[data-number='{name}']")).not_to_have_text("old")
    expect(mara_page.locator("[data-number='findings']")).to_contain_text("problem")


def test_background_job_result_appears_automatically(mara_page: Page) -> None:
    mara_page.goto("/admin/backups")
    mara_page.click("button:text-is('Create backup')")
    expect(mara_page.locator("[role=status]")).to_contain_text("Verify it")
    mara_page.goto("/admin/backups")
    mara_page.click("main button:text-is('Manage') >> nth=0")
    mara_page.click("main button:text-is('Verify') >> nth=0")
    expect(mara_page.locator("[role=status]")).to_contain_text("Backup verified:")


def test_background_jobs_work_without_javascript(window: Window) -> None:
    page = window(java_script_enabled=False)
    sign_in(page, "mara")
    page.goto("/admin/storage")
    page.click("text=Test storage")
    expect(page.locator("[role=status]")).to_contain_text("Storage test passed")
    page.click("text=Count objects")
    while page.locator("text=Refresh").count():
        page.click("text=Refresh")
    expect(page.locator("[role=status]")).to_have_text(re.compile(r"\d+ objects, "))
