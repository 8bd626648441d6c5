"""No other page can read private documentation, with or without fetch metadata and `DOCS_HOST`.

Chromium sends `Sec-Fetch-*` to `*.localhost`, as it does over HTTPS, and omits it for `*.test`.
"""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from playwright.sync_api import expect

from tests.end_to_end.browser.conftest import PATIENCE_MS, sign_in
from tests.end_to_end.browser.content import Filled, ex_doc
from tests.support.node import PASSWORD, RunningNode
from tests.support.packages import tarball

PRIVATE = "/repos/acme/docs/ledger/"
PROBE = """<!doctype html><body><script type="module">
const hub = "%s", docs = hub + "/repos/acme/docs/ledger/";
const load = (tag, src) => new Promise((done) => {
  const element = Object.assign(document.createElement(tag), { src });
  element.onload = () => done(element);
  element.onerror = () => done(null);
  document.body.append(element);
});
const attempt = (read) => Promise.resolve().then(read).then(Boolean, () => false);
window.seen = {
  frame: await attempt(async () => (await load("iframe", docs)).contentDocument.title),
  versions: await attempt(async () => await load("script", docs + "docs_config.js") && versionNodes),
  search: await attempt(async () => await load("script", docs + "dist/search_data-AABBCCDD.js")),
  fetch: await attempt(() => fetch(docs, { credentials: "include", headers: { Accept: "text/html" } })),
  badge: await attempt(() => load("img", hub + "/packages/acme/ledger/badge.svg")),
  publicBadge: await attempt(() => load("img", hub + "/packages/widget/badge.svg")),
};
</script>"""
FRAMESET = b'<frameset cols="*"><frame name="main" src="Ledger.html"></frameset>'


@pytest.fixture(
    scope="module",
    params=[("corp.test", False), ("corp.test", True), ("corp.localhost", True)],
    ids=["plain HTTP", "plain HTTP with DOCS_HOST", "fetch metadata with DOCS_HOST"],
)
def site(request, tmp_path_factory):
    """The URL of a hub with private docs and the probe as public docs."""
    domain, separate = request.param
    settings = {"HEXHUB_URL": f"http://hub.{domain}:{{port}}"}
    settings |= {"DOCS_HOST": f"docs.{domain}:{{port}}"} if separate else {}
    node = RunningNode(tmp_path_factory.mktemp("isolation"), settings)
    try:
        url = f"http://hub.{domain}:{node.port}"
        node.create_user("mara")
        node.create_organization("acme", "mara")
        hub = Filled(node, node.create_key("mara", "api"), "")
        for version in ("1.0.0", "1.1.0"):
            node.must_publish(tarball("ledger", version, {"a": b"a"}), hub.mara, "acme")
            pages = ex_doc("ledger", version) | {"frames.html": FRAMESET}
            hub.publish_docs("ledger", version, pages, "acme")
        node.must_publish(tarball("widget", "1.0.0", {"a": b"a"}), hub.mara)
        hub.publish_docs("widget", "1.0.0", {"index.html": (PROBE % url).encode()})
        yield url
    finally:
        node.stop()


@pytest.fixture(scope="module")
def member(chromium, site):
    context = chromium.new_context(base_url=site)
    context.set_default_timeout(PATIENCE_MS)
    page = context.new_page()
    sign_in(page, "mara")
    yield page
    context.close()


@pytest.fixture
def sibling(site):
    """The URL of the probe on another host of the hub's domain."""

    class Probe(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            self.wfile.write((PROBE % site).encode())

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Probe) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        yield f"{site.replace('//hub.', '//pages.').rpartition(':')[0]}:{server.server_port}/"
        server.shutdown()
        thread.join()


def test_other_pages_read_nothing_private(member, sibling):
    for url in ("/docs/widget/", sibling):
        member.goto(url)
        seen = member.wait_for_function("() => window.seen").json_value()
        assert [how for how, loaded in seen.items() if loaded] == ["publicBadge"], url
        assert not any("~" in frame.url for frame in member.frames)


def test_links_search_and_the_version_menu_work(member):
    member.goto(f"{PRIVATE}Ledger.html?q=kindle#kindle/2")
    expect(member.locator("#out")).to_contain_text('"items":2')
    assert member.url.endswith("/Ledger.html?q=kindle#kindle/2")
    member.select_option("select", label="v1.0.0")
    member.wait_for_url("**/ledger/1.0.0/**/Ledger.html")
    expect(member.locator("h1")).to_have_text("Ledger v1.0.0")


def test_signing_in_returns_to_the_documentation(chromium, site):
    with chromium.new_context(base_url=site) as context:
        page = context.new_page()
        page.goto(f"{PRIVATE}Ledger.html", timeout=PATIENCE_MS)
        page.fill("input[name=username]", "mara")
        page.fill("input[name=password]", PASSWORD)
        page.click("main button", no_wait_after=True)
        expect(page.locator("h1")).to_have_text("Ledger v1.1.0")


def test_the_frames_of_edoc_work(member):
    member.goto(f"{PRIVATE}frames.html")
    expect(member.frame_locator("frame").locator("h1")).to_have_text("Ledger v1.1.0")


def test_the_tab_name_holds_preferences_but_no_content(member):
    member.goto(PRIVATE)
    expect(member.locator("#out")).to_contain_text("imported")
    member.evaluate("sessionStorage.setItem('idx', 'kindle '.repeat(100))")
    assert "kindle" in member.evaluate("sessionStorage.idx")
    name = member.evaluate("window.name")
    assert "night" in name
    assert "kindle" not in name
    assert "ledger" not in name
