"""Sign-in, two-factor authentication, OAuth and API keys in a browser that enforces the CSP."""

from __future__ import annotations

import base64
import hashlib
import json
import re
import socket
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qs, urlencode, urlsplit

import pyotp
import pytest
from playwright.sync_api import Browser, Page, expect

from tests.end_to_end.browser import real_docs
from tests.end_to_end.browser.conftest import PATIENCE_MS
from tests.end_to_end.browser.content import Filled
from tests.support.node import PASSWORD, RunningNode

VERIFIER = "v" * 64
MIX = "78ea6566-89fd-481e-a1d6-7d9d78eacca8"


class _Application(BaseHTTPRequestHandler):
    """A web application that only says thank you."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        self.end_headers()
        self.wfile.write(b"thank you")

    def log_message(self, format: str, *args: object) -> None:
        """Say nothing."""


class _IPv6Server(HTTPServer):
    address_family = socket.AF_INET6


@pytest.fixture(params=["127.0.0.1", "[::1]"])
def application(request) -> Iterator[str]:
    """The address of a web application on another origin."""
    if request.param == "127.0.0.1":
        server = HTTPServer(("127.0.0.1", 0), _Application)
    else:
        try:
            server = _IPv6Server(("::1", 0), _Application)
        except OSError:
            pytest.skip("IPv6 is disabled")
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    yield f"http://{request.param}:{server.server_port}/back"
    server.shutdown()
    thread.join()
    server.server_close()


@pytest.fixture(scope="module")
def settings() -> dict[str, str]:
    """Documentation on a host of its own: the same port under another name."""
    return {"DOCS_HOST": "localhost:{port}"}


@pytest.fixture(scope="module")
def secrets() -> dict[str, str]:
    """What mara's authenticator knows."""
    return {}


@pytest.fixture(scope="module")
def page(node: RunningNode, chromium: Browser, secrets: dict[str, str]) -> Iterator[Page]:
    """Mara's window, signed in, with two-factor authentication on."""
    node.create_user("mara")
    context = chromium.new_context(base_url=node.url)
    context.set_default_timeout(PATIENCE_MS)
    page = context.new_page()
    page.goto("/dashboard/security")
    page.fill("main input[name=username]", "mara")
    page.fill("main input[name=password]", PASSWORD)
    page.click("main form button")
    page.wait_for_url("**/dashboard/security")
    page.click("button:has-text('Set up')")
    secret = page.locator("li code").first.inner_text().replace(" ", "")
    secrets["mara"] = secret
    assert page.locator("figure svg").bounding_box()
    page.fill("input[name=code]", pyotp.TOTP(secret).now())
    page.click("button:has-text('Enable')")
    assert "is enabled" in page.locator("h1").inner_text()
    secrets["recovery code"] = page.locator("main pre, main li code").first.inner_text().split()[0]
    yield page
    context.close()


def test_a_device_is_authorized_with_two_clicks(node: RunningNode, page: Page) -> None:
    authorization = _post(node, "device_authorization", client_id=MIX, scope="api repositories")
    page.goto(authorization["verification_uri_complete"])
    page.click("button[value=approve]")
    assert page.locator("h1").inner_text() == "Device authorized"


def test_an_external_oauth_client_receives_its_authorization_code(
    node: RunningNode, page: Page, application: str
) -> None:
    """The policy of the page must allow the form to lead there, and nowhere else."""
    created = node.command(
        "client", "create", "Build server", "--redirect-uri", application, "--scope", "api:read"
    )
    digest = hashlib.sha256(VERIFIER.encode()).digest()
    query = {
        "client_id": created.split()[1],
        "redirect_uri": application,
        "response_type": "code",
        "scope": "api:read",
        "state": "a state",
        "code_challenge": base64.urlsafe_b64encode(digest).rstrip(b"=").decode(),
        "code_challenge_method": "S256",
    }
    page.goto(f"/oauth/authorize?{urlencode(query)}")
    page.click("button[value=approve]")
    page.wait_for_url(lambda url: url.startswith(f"{application}?"))
    assert page.locator("body").inner_text() == "thank you"
    found = parse_qs(urlsplit(page.url).query)
    tokens = _post(
        node,
        "token",
        grant_type="authorization_code",
        client_id=query["client_id"],
        code=found["code"][0],
        redirect_uri=application,
        code_verifier=VERIFIER,
    )
    response = node.request("GET", "/api/users/me", key=f"Bearer {tokens['access_token']}")
    assert response.json()["username"] == "mara"


def test_a_new_api_key_is_shown_only_once(node: RunningNode, page: Page) -> None:
    page.goto("/dashboard/keys")
    page.fill("input[name=name]", "laptop")
    expect(page.locator("input[name=api][value=write]")).to_be_hidden()
    page.select_option("select[name=preset]", "custom")
    page.check("input[name=api][value=write]")
    page.click("button:has-text('Create API key')")
    (secret,) = set(re.findall(r"\b[0-9a-f]{32}\b", page.content()))
    assert node.request("GET", "/api/keys/laptop", key=secret).status == 200
    page.goto("/dashboard/keys")
    assert secret not in page.content()


def test_documentation_on_a_separate_host_is_sandboxed_and_keeps_preferences(
    node: RunningNode, page: Page
) -> None:
    """It is sandboxed there too, because all packages share that host."""
    hub = Filled(node, node.create_key("mara", "api", name="docs"), "")
    node.create_organization("acme", "mara")
    real_docs.publish(hub, "ledger", "acme")
    page.goto("/repos/acme/docs/ledger/")
    real_docs.expect_page(page, "Ledger")
    assert page.url.startswith(f"http://localhost:{node.port}/repos/acme/ledger/~")
    assert page.evaluate("origin") == "null"
    real_docs.choose_dark_theme(page)
    page.reload()
    real_docs.expect_dark_theme(page)


def test_an_anchor_survives_a_sign_in_with_a_second_factor(
    node: RunningNode, page: Page, chromium: Browser, secrets: dict[str, str]
) -> None:
    with chromium.new_context(base_url=node.url) as context:
        context.set_default_timeout(PATIENCE_MS)
        tab = context.new_page()
        tab.goto("/dashboard/keys#valid?/1")
        tab.fill("main input[name=username]", "mara")
        tab.fill("main input[name=password]", PASSWORD)
        tab.click("main form button")
        tab.fill("input[name=code]", secrets["recovery code"])
        tab.click("main form button")
        expect(tab).to_have_url(f"{node.url}/dashboard/keys#valid?/1")


def test_signing_out_by_the_menu_ends_the_session(page: Page) -> None:
    page.goto("/dashboard")
    page.click("summary:has-text('mara')")
    page.click("button:has-text('Sign out')")
    page.goto("/dashboard")
    assert "/login" in page.url


def test_sign_in_requires_the_password_and_a_two_factor_code(
    page: Page, secrets: dict[str, str]
) -> None:
    page.context.clear_cookies()
    page.goto("/login?return=/dashboard/keys")
    page.fill("main input[name=username]", "mara")
    page.fill("main input[name=password]", PASSWORD)
    page.click("main form button")
    page.fill("input[name=code]", "000000")
    page.click("main form button")
    expect(page.locator(".wrong")).to_be_visible()
    page.goto("/dashboard/keys")
    assert "/login" in page.url, "a password alone is not enough"
    page.fill("main input[name=username]", "mara")
    page.fill("main input[name=password]", PASSWORD)
    page.click("main form button")
    # The enrollment may have consumed the current code.
    page.fill("input[name=code]", pyotp.TOTP(secrets["mara"]).at(time.time(), counter_offset=1))
    page.click("main form button")
    page.wait_for_url("**/dashboard/keys")


def test_a_password_link_lets_the_user_set_a_password_and_sign_in(
    node: RunningNode, chromium: Browser
) -> None:
    created = node.command("user", "create", "nadia", "--email", "nadia@example.org")
    (link,) = re.findall(r"http\S+/password/new\S+", created)
    context = chromium.new_context(base_url=node.url)
    context.set_default_timeout(PATIENCE_MS)
    page = context.new_page()
    page.goto(link)
    page.fill("input[name=password]", "short")
    page.click("main form button")
    expect(page.locator(".wrong")).to_be_visible()
    page.fill("input[name=password]", "a long enough one")
    page.click("main form button")
    page.wait_for_url("**/setup")
    expect(page.locator("details.menu summary")).to_have_text("nadia")
    page.goto(link)
    expect(page.locator("input[name=password]")).to_have_count(0)
    context.close()


def _post(node: RunningNode, path: str, **fields: str) -> dict[str, str]:
    headers = {"content-type": "application/json", "accept": "application/json"}
    body = json.dumps(fields).encode()
    response = node.request("POST", f"/api/oauth/{path}", body=body, headers=headers)
    assert response.status == 200, response.body
    found: dict[str, str] = response.json()
    return found
