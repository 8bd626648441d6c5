"""The manual's exemptions for a sign-in gateway, which is Caddy with a check of its own cookie."""

import re

import pytest

from tests.end_to_end.browser import real_docs
from tests.end_to_end.browser.conftest import PATIENCE_MS, sign_in
from tests.end_to_end.browser.content import Filled
from tests.end_to_end.support import balancers
from tests.ports import free_port
from tests.support.node import ROOT, RunningNode

MANUAL = (ROOT / "docs/operations/reverse-proxy.md").read_text()
DOCS_PATHS, CLIENT_PATHS = re.findall(r"^ +(\^.*)", MANUAL, re.MULTILINE)
GATEWAY = """gateway {
	@stranger {
		not header Cookie *gateway=yes*
		not path_regexp %s
	}
	respond @stranger 418
	reverse_proxy 127.0.0.1:%d
}"""


@pytest.fixture(scope="module")
def port():
    return free_port()


@pytest.fixture(scope="module")
def hub(tmp_path_factory, port):
    settings = {"HEXHUB_URL": f"http://127.0.0.1:{port}", "ANONYMOUS_READ": "false"}
    node = RunningNode(tmp_path_factory.mktemp("gateway"), settings)
    try:
        node.create_user("mara")
        node.create_organization("acme", "mara")
        hub = Filled(node, node.create_key("mara", "api", "repositories"), "")
        real_docs.publish(hub, "lantern")
        real_docs.publish(hub, "ledger", "acme")
        yield hub
    finally:
        node.stop()


def exempting(paths, hub, port, folder):
    return balancers.running("caddy", GATEWAY % (paths, hub.node.port), folder / "caddy", port)


def test_documentation_works_if_token_urls_are_exempt(chromium, hub, port, tmp_path):
    url = f"http://127.0.0.1:{port}"
    with (
        exempting(DOCS_PATHS, hub, port, tmp_path) as gateway,
        chromium.new_context(base_url=url) as context,
    ):
        context.set_default_timeout(PATIENCE_MS)
        context.add_cookies([{"name": "gateway", "value": "yes", "url": url, "sameSite": "Lax"}])
        page, statuses = context.new_page(), set()
        page.on("response", lambda response: statuses.add(response.status))
        sign_in(page, "mara")
        for base, module in (("/docs/lantern/", "Lantern"), ("/repos/acme/docs/ledger/", "Ledger")):
            page.goto(base)
            real_docs.open_from_sidebar(page, f"{module}.Part1")
            real_docs.select_version(page, "1.0.0")
            real_docs.expect_page(page, module, "1.0.0")
            assert gateway.request("GET", f"{base}{module}.html").status == 418
            guessed = gateway.request("GET", f"{base}~guess/{module}.html")
            assert (guessed.status, guessed.body) == (302, b"")
        assert 418 not in statuses


def test_clients_pass_with_a_key_and_pages_stay_protected(hub, port, tmp_path):
    with exempting(CLIENT_PATHS, hub, port, tmp_path) as gateway:
        for path in (
            "/api/packages/lantern",
            "/repo/packages/lantern",
            "/repo/tarballs/lantern-1.0.0.tar",
            "/repos/acme/tarballs/ledger-1.0.0.tar",
            "/repos/acme/docs/ledger-1.0.0.tar.gz",
            "/git/acme/ledger/info/refs?service=git-upload-pack",
        ):
            assert gateway.request("GET", path, key=hub.mara).status == 200, path
            assert gateway.request("GET", path).status in (401, 403, 404), path
        for path in ("/hexhub-setup", "/public_key", "/health/ready"):
            assert gateway.request("GET", path).status == 200, path
        for path in ("/", "/login", "/setup", "/admin", "/docs/lantern/", "/search"):
            assert gateway.request("GET", path).status == 418, path
