"""Pages have no axe violations, no horizontal overflow on mobile, and no script errors."""

from __future__ import annotations

from typing import Any

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Page

from tests.end_to_end.browser.conftest import Window, sign_in

OPEN = (
    "/",
    "/packages",
    "/packages?search=lantern",
    "/packages?search=nothinglikeit",
    "/packages/lantern",
    "/packages/lantern/1.0.0",
    "/packages/lantern?show=versions",
    "/packages/lantern?show=changelog",
    "/packages/lantern?show=dependencies",
    "/packages/lantern?show=advisories",
    "/packages/decimal?show=dependants",
    "/packages/evil",
    "/packages/lantern/1.0.0/files",
    "/packages/lantern/1.0.0/files?find=ex",
    "/packages/lantern/1.0.0/files/lib/lantern.ex",
    "/diff/lantern/1.0.0..1.1.0",
    "/docs",
    "/search?q=kindle",
    "/search",
    "/users/mara",
    "/setup",
    "/help",
    "/help?q=backup",
    "/help/manual/operations/cluster",
    "/help/start",
    "/help/publishing",
    "/help/private",
    "/help/mirror",
    "/help/docs",
    "/help/api",
    "/login",
    "/nothing/here",
    "/docs/lantern/9.9.9/",
)
MEMBER = (
    "/packages/acme/ledger",
    "/setup?repository=acme",
    "/setup/plain",
    "/dashboard",
    "/dashboard/emails",
    "/dashboard/password",
    "/dashboard/security",
    "/dashboard/sessions",
    "/dashboard/keys",
    "/dashboard/audit",
    "/dashboard/downloads",
    "/dashboard/notifications",
    "/dashboard/delete",
    "/oauth/device",
    "/orgs",
    "/orgs/acme",
    "/orgs/acme?show=members",
    "/orgs/acme?show=keys",
    "/orgs/acme?show=policies",
    "/orgs/acme?show=audit",
    "/orgs/acme/invitations",
    "/orgs/acme/projects",
    "/orgs/acme/projects/shop",
    "/orgs/acme/publishers",
    "/orgs/acme/publishing",
    "/orgs/acme/webhooks",
    "/projects?package=decimal",
    "/staged",
    "/staged/acme/ledger/1.2.0",
    "/packages/lantern?show=audit",
    "/packages/lantern?show=manage",
)
ADMINISTRATOR = (
    "/admin",
    "/admin/users",
    "/admin/users/mara/access",
    "/admin/organizations",
    "/admin/keys",
    "/admin/sso",
    "/admin/repositories",
    "/admin/packages",
    "/admin/packages/hexpm/lantern",
    "/admin/names",
    "/admin/secrets",
    "/admin/webhooks",
    "/admin/upstream",
    "/admin/cached-packages",
    "/admin/rules",
    "/admin/cluster",
    "/admin/storage",
    "/admin/backups",
    "/admin/jobs",
    "/admin/announcement",
    "/admin/outgoing-email",
    "/admin/audit",
    "/admin/downloads",
)
EVERY_RULE = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"]
RULES_OF_LOOK = {"type": "rule", "values": ["color-contrast", "target-size"]}
"""What can be otherwise where the same page is narrow and dark."""
LOOKS = frozenset(
    {
        "/",
        "/packages/lantern",
        "/packages/lantern/1.0.0/files/lib/lantern.ex",
        "/diff/lantern/1.0.0..1.1.0",
        "/search?q=kindle",
        "/setup",
        "/nothing/here",
        "/docs/lantern/9.9.9/",
        "/dashboard/keys",
        "/packages/lantern?show=manage",
        "/orgs/acme/publishing",
        "/orgs/acme/projects",
        "/orgs/acme/projects/shop",
        "/staged/acme/ledger/1.2.0",
        "/admin",
        "/admin/users",
        "/admin/jobs",
        "/admin/rules",
    }
)
"""Pages that have between them every part there is."""


def _barriers(page: Page, path: str, rules: object) -> list[str]:
    # Without `resultTypes` most of the time goes into telling of every element that is well.
    options = {"runOnly": rules, "resultTypes": ["violations"]}
    found: Any = Axe().run(page, options=options).response["violations"]
    return [
        f"{path}: {each['id']}: {node['html'][:160]}" for each in found for node in each["nodes"]
    ]


def _too_wide(page: Page, path: str) -> list[str]:
    wide = page.evaluate("document.documentElement.scrollWidth - innerWidth")
    return [f"{path}: {wide} pixels too wide"] if wide > 0 else []


def _faults(page: Page, paths: tuple[str, ...], rules: object, drawn: frozenset[str]) -> list[str]:
    faults = []
    for path in paths:
        page.goto(path, wait_until="domcontentloaded")
        faults += _too_wide(page, path)
        if path in drawn:
            faults += _barriers(page, path, rules)
    return faults


who = pytest.mark.parametrize(
    ("who", "paths"),
    [(None, OPEN), ("mara", MEMBER), ("mara", ADMINISTRATOR)],
    ids=["visitor", "member", "administrator"],
)


@who
def test_pages_have_no_horizontal_overflow_on_mobile_and_are_legible_in_dark_mode(
    window: Window, who: str | None, paths: tuple[str, ...]
) -> None:
    page = window(viewport={"width": 360, "height": 800}, color_scheme="dark")
    if who is not None:
        sign_in(page, who)
    faults = _faults(page, paths, RULES_OF_LOOK, LOOKS)
    assert not faults, "\n".join(faults)


@pytest.mark.parametrize(
    "whole",
    [pytest.param(False, id="parts"), pytest.param(True, id="whole", marks=pytest.mark.long)],
)
@who
def test_pages_have_no_accessibility_violations(
    window: Window, who: str | None, paths: tuple[str, ...], whole: bool
) -> None:
    """Every part of a page in each run, every page in a long one."""
    page = window(viewport={"width": 1280, "height": 800}, color_scheme="light")
    if who is not None:
        sign_in(page, who)
    chosen = tuple(path for path in paths if whole or path in LOOKS)
    faults = _faults(page, chosen, EVERY_RULE, frozenset(chosen))
    assert not faults, "\n".join(faults)
