"""Chat webhooks, private badges, invitations and email preferences in a browser."""

from __future__ import annotations

import json
import re
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.end_to_end.browser.conftest import PATIENCE_MS, sign_in
from tests.support.node import PASSWORD, RunningNode
from tests.support.packages import tarball
from tests.support.polling import until


@pytest.fixture(scope="module")
def settings() -> dict[str, str]:
    """The chat room of this test is on this machine."""
    return {"HEXHUB_HOOK_HOSTS": "127.0.0.1", "HEXHUB_README_PICTURES": "false"}


@pytest.fixture(scope="module")
def chat_room() -> Iterator[tuple[str, list[Any]]]:
    """The address of a chat room, and what was said there."""
    records: list[Any] = []

    class Room(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            records.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(200)
            self.send_header("Content-Length", "2")
            self.end_headers()
            self.wfile.write(b"ok")

        def log_message(self, format: str, *args: object) -> None:
            """Say nothing."""

    server = HTTPServer(("127.0.0.1", 0), Room)
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    yield f"http://127.0.0.1:{server.server_port}/services/T0/B0/secretx7Qf", records
    server.shutdown()
    thread.join()
    server.server_close()


@pytest.fixture(scope="module")
def page(node: RunningNode, chromium: Browser, mara: str) -> Iterator[Page]:
    """The window of mara, who administers acme."""
    node.create_organization("acme", "mara")
    node.must_publish(tarball("core", "2.0.0", {"src/core.erl": b"-module(core).\n"}), mara, "acme")
    context = chromium.new_context(base_url=node.url)
    context.set_default_timeout(PATIENCE_MS)
    opened = context.new_page()
    sign_in(opened, "mara")
    yield opened
    context.close()


def test_a_chat_webhook_is_created_from_the_page(
    node: RunningNode, page: Page, mara: str, chat_room: tuple[str, list[Any]]
) -> None:
    address, output = chat_room
    page.goto("/orgs/acme")
    page.click(".tabs >> text=Webhooks")
    page.fill("input[name=url]", address)
    page.select_option("select[name=format]", "slack")
    page.click("main form button:text-is('Add webhook')")
    page.click("a:text-is('Send a test event')")
    assert "secretx" not in page.content()
    page.click("button:text-is('Send test event')")
    until(lambda: output, "the test in the room")
    assert "sent a test" in output[0]["text"]

    node.must_publish(tarball("core", "2.1.0", {"src/core.erl": b"-module(core).\n"}), mara, "acme")

    until(lambda: len(output) == 2, "the publish in the room")
    assert output[1]["text"] == "mara published acme/core 2.1.0"
    assert f"{node.url}/packages/acme/core/2.1.0" in json.dumps(output[1])

    def delivered() -> bool:
        page.reload()
        return page.locator("td .badge.good").count() == 2

    until(delivered, "both deliveries on the page")


def status(page: Page, address: str) -> int:
    response = page.goto(address)
    assert response is not None
    return response.status


def test_a_readme_shows_the_badge_of_a_private_package(page: Page, chromium: Browser) -> None:
    page.goto("/packages/acme/core")
    page.click("text=Private feed and badge URLs")
    page.click("button:text-is('Create badge URL')")
    picture = page.locator("main img")
    expect(picture).to_be_visible()
    assert picture.evaluate("each => each.complete && each.naturalWidth > 20")
    address = picture.get_attribute("src")
    assert address is not None
    outside = chromium.new_context(base_url=page.url.partition("/follow")[0])
    try:
        reader = outside.new_page()
        assert status(reader, address) == 200
        page.click("text=your API keys")
        row = page.locator("tr", has_text="badge-acme-core")
        expect(row).to_be_visible()
        page.click("button[aria-label='Revoke badge-acme-core']")
        page.click(":popover-open button.danger")
        expect(row).to_have_count(0)
        assert status(reader, address) == 404
    finally:
        outside.close()


def test_a_user_joins_by_invitation_link_and_leaves(
    page: Page, chromium: Browser, node: RunningNode
) -> None:
    page.goto("/orgs/acme?show=members")
    page.click("text=invite them by email")
    page.fill("input[name=email]", "tomas@example.org")
    page.click("button:text-is('Invite members')")
    found = re.search(r"/invitation\?key=[\w-]+", page.content())
    assert found is not None
    context = chromium.new_context(base_url=node.url)
    context.set_default_timeout(PATIENCE_MS)
    try:
        tomas = context.new_page()
        tomas.goto(found[0])
        tomas.fill("input[name=username]", "tomas")
        tomas.fill("input[name=password]", PASSWORD)
        tomas.click("main form button")
        tomas.goto("/orgs/acme?show=members")
        tomas.click("button:text-is('Leave')")
        tomas.click(":popover-open button.danger")
        expect(tomas.locator("[role=status]")).to_have_text("You left acme.")
    finally:
        context.close()


def test_email_notifications_are_configured_on_one_page(page: Page) -> None:
    page.goto("/dashboard")
    page.click("nav[aria-label=Account] >> text=Notifications")
    page.uncheck("input[name='mail:advisory']")
    page.click("main form button:text-is('Save')")
    expect(page.locator("[role=status]")).to_have_text("Notifications saved.")
    expect(page.locator("input[name='mail:advisory']")).not_to_be_checked()
    expect(page.locator("input[name='mail:hook_off']")).to_be_checked()
