"""A browser for these modules, a window for each test, and a node with something to read."""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable, Iterator

import pytest
from playwright.sync_api import Browser, BrowserContext, Page, expect, sync_playwright

from tests.end_to_end.browser import content
from tests.programs import not_installed
from tests.support.node import PASSWORD, RunningNode

CHROMIUM = shutil.which("chromium-headless-shell") or shutil.which("chromium")
"""Both have the same engine. The full browser's windows and tabs triple the CPU time of a test."""
FLAGS = [
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--host-resolver-rules=MAP *.test 127.0.0.1",
]
PATIENCE_MS = 120_000
"""A wait ends when its condition holds, so a long timeout only tolerates a busy machine."""
expect.set_options(timeout=PATIENCE_MS)


# Not session-scoped: while Playwright is open, no other event loop can run in this thread.
@pytest.fixture(scope="package")
def chromium() -> Iterator[Browser]:
    """The browser. Without one, the tests are skipped, or fail when CI=true."""
    if CHROMIUM is None:
        not_installed("chromium-headless-shell")
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS)
        yield browser
        browser.close()


@pytest.fixture(scope="package")
def hub(tmp_path_factory: pytest.TempPathFactory) -> Iterator[content.Filled]:
    """A node with users, packages and documentation, shared by the modules that only read."""
    folder = tmp_path_factory.mktemp("hub")
    settings = {
        "UPSTREAM_ENABLED": "true",
        "OFFLINE": "true",  # the mirror's pages exist, but nothing is requested from the upstream
        "HEXHUB_BACKUP_DIR": str(folder / "backups"),
        "HEXHUB_BACKUP_PASSPHRASE": "a passphrase for backups",
    }
    running = RunningNode(folder, settings)
    try:
        yield content.fill(running)
    finally:
        code = running.stop()
    log = running.log_text()
    assert code == 0, f"the node ended with {code}:\n{log[-4000:]}"
    assert "Traceback" not in log, log[-8000:]


Window = Callable[..., Page]


@pytest.fixture
def window(chromium: Browser, hub: content.Filled) -> Iterator[Window]:
    """Opens windows with separate cookies. An error in any window fails the test."""
    contexts: list[BrowserContext] = []
    faults: list[str] = []

    def open_window(**options: object) -> Page:
        context = chromium.new_context(base_url=hub.url, **options)  # type: ignore[arg-type]
        context.set_default_timeout(PATIENCE_MS)
        contexts.append(context)
        page = context.new_page()
        page.on("pageerror", lambda error: faults.append(str(error)))
        page.on("request", lambda request: faults.extend(_elsewhere(hub.url, request.url)))
        return page

    yield open_window
    for context in contexts:
        context.close()
    assert not faults, faults


def _elsewhere(base: str, address: str) -> list[str]:
    """A page never sends a request to another host."""
    if address.startswith((base, "data:", "blob:", "about:")):
        return []
    return [f"asked {address}"]


@pytest.fixture
def page(window: Window) -> Page:
    """A window of an anonymous visitor."""
    return window()


@pytest.fixture
def mara_page(window: Window) -> Page:
    """A window in which mara, an administrator, is signed in."""
    opened = window()
    sign_in(opened, "mara")
    return opened


def sign_in(page: Page, name: str) -> None:
    """Sign in through the form."""
    page.goto("/login")
    page.fill("input[name=username]", name)
    page.fill("input[name=password]", PASSWORD)
    page.click("main button")
    page.wait_for_url(lambda address: "/login" not in address)


def decoded(text: str) -> object:
    """Return the values that a page recorded for the test."""
    return json.loads(text)
