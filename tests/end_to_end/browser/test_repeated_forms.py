"""Double clicks, reloads, second tabs and errors on three nodes, with 200 ms of latency."""

import itertools
import re
import threading
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

import pyotp
import pytest
from playwright.sync_api import expect

from tests.end_to_end.browser.conftest import PATIENCE_MS, sign_in
from tests.support import members
from tests.support.node import PASSWORD

LATENCY = {"offline": False, "latency": 200, "downloadThroughput": -1, "uploadThroughput": -1}
DOUBLE_CLICK_MS = 130
RECOVERY_CODE = r"\b[a-z2-7]{4}-[a-z2-7]{4}-[a-z2-7]{4}\b"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    started = members.start(tmp_path_factory.mktemp("forms"), 3)
    try:
        started.wait_until_healthy()
        yield started
    finally:
        started.stop()


@pytest.fixture
def balancer(nodes):
    """Sends each request to the next node."""
    with round_robin([urlsplit(each.url).port for each in nodes]) as url:
        yield url


@contextmanager
def round_robin(ports):
    turns = {method: itertools.cycle(ports) for method in ("GET", "POST")}

    class Relay(BaseHTTPRequestHandler):
        def relay(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            # Forms have their own turns, so that a repeat always reaches another node.
            port = next(turns[self.command])
            with closing(HTTPConnection("127.0.0.1", port)) as node, suppress(OSError):
                node.request(self.command, self.path, body, dict(self.headers))
                response = node.getresponse()
                content = response.read()
                self.send_response_only(response.status)
                for name, value in response.getheaders():
                    if name.lower() != "transfer-encoding":
                        self.send_header(name, value)
                self.end_headers()
                self.wfile.write(content)

        do_GET = do_POST = relay

    with ThreadingHTTPServer(("127.0.0.1", 0), Relay) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@contextmanager
def administrator(chromium, nodes, url, name, **options):
    nodes.leader.operator(
        "POST", "/users", name=name, email=f"{name}@example.org", admin=True, password=PASSWORD
    )
    with chromium.new_context(base_url=url, **options) as context:
        context.set_default_timeout(PATIENCE_MS)
        page = context.new_page()
        sign_in(page, name)
        network = context.new_cdp_session(page)
        network.send("Network.enable")
        network.send("Network.emulateNetworkConditions", LATENCY)
        yield page


def double_click(page, selector):
    button = page.locator(selector)
    button.scroll_into_view_if_needed()
    box = button.bounding_box()
    page.mouse.click(box["x"] + 9, box["y"] + 9)
    page.wait_for_timeout(DOUBLE_CLICK_MS)
    page.mouse.click(box["x"] + 9, box["y"] + 9)


@pytest.mark.parametrize("has_scripts", [True, False])
def test_a_double_click_and_a_reload_show_the_same_secret(chromium, nodes, balancer, has_scripts):
    name = f"ada_{has_scripts}".lower()
    with administrator(chromium, nodes, balancer, name, java_script_enabled=has_scripts) as page:
        page.goto("/dashboard/security")
        page.click("text=Set up authenticator app")
        secret = page.locator("main code").first.inner_text().replace(" ", "")
        page.fill("[name=code]", " ".join(pyotp.TOTP(secret).now()))
        double_click(page, "main form button")
        expect(page.locator("main")).to_contain_text(re.compile(RECOVERY_CODE))
        codes = re.findall(RECOVERY_CODE, page.inner_text("main"))
        for _ in nodes:
            page.reload()
            assert re.findall(RECOVERY_CODE, page.inner_text("main")) == codes

        page.goto("/orgs")
        page.fill("main [name=name]", f"team_{name}")
        double_click(page, "main form[action='/orgs'] button")
        expect(page.locator(".flash")).to_contain_text("Organization created.")

        page.goto("/dashboard/security")
        page.fill("[name=code]", codes[0])
        double_click(page, "button:text-is('Disable')")
        expect(page.locator(".flash")).to_contain_text("is disabled")


@pytest.mark.parametrize("has_scripts", [True, False])
def test_an_error_is_focused_and_in_view(chromium, nodes, balancer, has_scripts):
    options = {"java_script_enabled": has_scripts, "viewport": {"width": 360, "height": 400}}
    with administrator(chromium, nodes, balancer, f"eva_{has_scripts}".lower(), **options) as page:
        page.goto("/admin/upstream")
        page.check("[name=paused]")
        page.fill("[name=quota]", "big")
        page.click("text=Save settings")
        expect(page.locator("[name=quota][aria-invalid]")).to_be_focused()
        expect(page.locator("[name=quota]")).to_be_in_viewport()
        expect(page.locator("[name=paused]")).to_be_checked()


def open_tab(page, path):
    tab = page.context.new_page()
    tab.goto(path)
    return tab


def sign_out(page):
    page.click("header summary")
    page.click("text=Sign out")
    expect(page.locator("header")).to_contain_text("Sign in")


def confirm(page, text):
    page.get_by_role("button", name=text).first.click()
    with page.expect_navigation():
        page.click("[popover]:popover-open button.danger")


def test_an_older_tab_signs_out_and_loses_no_input(chromium, nodes, balancer):
    with administrator(chromium, nodes, balancer, "uma") as page:
        page.goto("/orgs")
        page.fill("main [name=name]", "team_uma")
        oldest, other = open_tab(page, "/dashboard"), open_tab(page, "/dashboard")
        sign_out(other)
        sign_in(other, "uma")

        page.click("main form[action='/orgs'] button")
        page.click(".interrupted button")
        expect(page.locator(".flash")).to_contain_text("Organization created.")

        sign_out(oldest)
        for _ in nodes:
            other.goto("/dashboard")
            expect(other).to_have_url(re.compile("/login"))
        sign_out(page)


def test_an_older_tab_neither_revokes_a_newer_key_nor_shows_a_revoked_one(
    chromium, nodes, balancer
):
    def create_key(tab):
        tab.fill("main .key-form [name=name]", "laptop")
        tab.select_option("[name=preset]", "custom")
        tab.check("[name=api][value=read]")
        tab.click("button:text-is('Create API key')")
        return tab.inner_text(".banner pre").strip()

    def works(secret):
        return [node.request("GET", "/api/users/me", key=secret).status == 200 for node in nodes]

    with administrator(chromium, nodes, balancer, "kim") as page:
        page.goto("/dashboard/keys")
        old = create_key(page)
        older, other = open_tab(page, "/dashboard/keys"), open_tab(page, "/dashboard/keys")
        confirm(other, "Revoke laptop")
        new = create_key(other)

        confirm(older, "Revoke laptop")
        expect(older.locator("main")).to_contain_text("Nothing was changed")
        assert (works(old), works(new)) == ([False] * 3, [True] * 3)
        page.reload()
        expect(page.locator("main")).to_contain_text("is no longer shown")
        assert old not in page.content()


def test_a_reload_does_not_show_replaced_recovery_codes(chromium, nodes, balancer):
    with administrator(chromium, nodes, balancer, "rio") as page:
        page.goto("/dashboard/security")
        page.click("text=Set up authenticator app")
        secret = page.locator("main code").first.inner_text().replace(" ", "")
        page.fill("[name=code]", pyotp.TOTP(secret).now())
        page.click("main form button")
        expect(page.locator("main")).to_contain_text(re.compile(RECOVERY_CODE))
        older, other = open_tab(page, "/dashboard/security"), open_tab(page, "/dashboard/security")
        expect(other.locator("[popover]")).to_contain_text("10 unused recovery codes")
        confirm(other, "Regenerate recovery codes")
        codes = re.findall(RECOVERY_CODE, other.inner_text("main"))

        page.reload()
        expect(page.locator("main")).to_contain_text("is no longer shown")
        assert not re.search(RECOVERY_CODE, page.inner_text("main"))
        confirm(older, "Regenerate recovery codes")
        expect(older.locator("main")).to_contain_text("Nothing was changed")
        for _ in nodes:
            other.reload()
            assert (len(codes), re.findall(RECOVERY_CODE, other.inner_text("main"))) == (10, codes)


def test_the_overview_is_not_green_without_its_node(chromium, nodes):
    node = nodes.others(nodes.leader)[0]
    with administrator(chromium, nodes, node.url, "ida") as page:
        page.goto("/admin")
        expect(page.locator("#outdated")).to_be_hidden()
        node.kill()
        expect(page.locator("#outdated")).to_be_visible()
        expect(page.locator("[data-live] .good[data-number]")).to_have_count(0)
        node.start()
        expect(page.locator("#outdated")).to_be_hidden()
        nodes.wait_until_healthy()


def test_the_overview_leads_to_the_sign_in_after_its_session_has_ended(chromium, nodes):
    with administrator(chromium, nodes, nodes.leader.url, "ole") as page:
        page.goto("/admin")
        nodes.leader.command("user", "suspend", "ole")
        expect(page.locator("[name=password]")).to_be_visible()
