"""No other page can read private documentation, with or without fetch metadata and `DOCS_HOST`.

Chromium sends `Sec-Fetch-*` to `*.localhost`, as it does over HTTPS, and omits it for `*.test`.
"""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from playwright.sync_api import expect

from tests.end_to_end.browser import real_docs
from tests.end_to_end.browser.conftest import PATIENCE_MS, sign_in
from tests.end_to_end.browser.content import Filled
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
  search: await attempt(async () => await load("script", docs + "%s")),
  fetch: await attempt(() => fetch(docs, { credentials: "include", headers: { Accept: "text/html" } })),
  offers: await attempt(() => fetch(docs + "9.9.9/", { credentials: "include" })),
  image: await attempt(() => load("img", hub + "/packages/acme/ledger/1.1.0/raw/guides/logo.svg")),
  badge: await attempt(() => load("img", hub + "/packages/acme/ledger/badge.svg")),
  publicBadge: await attempt(() => load("img", hub + "/packages/widget/badge.svg")),
};
</script>"""
LOGO = b'<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"/>'
FRAMESET = b'<frameset cols="*"><frame name="main" src="Ledger.html"></frameset>'


def probe(hub_url):
    (index,) = (path for path in real_docs.of_package("ledger", "1.1.0") if "search_data" in path)
    return (PROBE % (hub_url, index)).encode()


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
        real_docs.publish(hub, "ledger", "acme", {"frames.html": FRAMESET, "logo.svg": LOGO})
        node.must_publish(tarball("widget", "1.0.0", {"a": b"a"}), hub.mara)
        hub.publish_docs("widget", "1.0.0", {"index.html": probe(url)})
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
            self.wfile.write(probe(site))

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Probe) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        yield f"{site.replace('//hub.', '//pages.').rpartition(':')[0]}:{server.server_port}/"
        server.shutdown()
        thread.join()


def test_other_pages_read_nothing_private(member, sibling):
    assert member.goto("/packages/acme/ledger/1.1.0/raw/guides/logo.svg").status == 200
    for url in ("/docs/widget/", sibling):
        member.goto(url)
        seen = member.wait_for_function("() => window.seen").json_value()
        assert [how for how, loaded in seen.items() if loaded] == ["publicBadge"], url
        assert not any("~" in frame.url for frame in member.frames)


def test_links_search_and_the_version_menu_work(member):
    member.goto(f"{PRIVATE}Ledger.html?q=kindle#kindle/2")
    real_docs.expect_page(member, "Ledger")
    assert member.url.endswith("/Ledger.html?q=kindle#kindle/2")
    real_docs.select_version(member, "1.0.0")
    real_docs.expect_page(member, "Ledger", "1.0.0")
    assert member.url.endswith("/Ledger.html#kindle/2")
    real_docs.search(member, "flame")
    expect(member.locator("#search .result")).to_contain_text("Ledger.kindle/2")


def test_no_link_or_request_gives_the_token_to_another_site(member):
    blocked = real_docs.block_livebook(member)
    member.goto(PRIVATE)
    real_docs.expect_page(member, "Ledger")
    member.evaluate("window.isFirstLoad = true")
    member.get_by_role("link", name="guided tour").click()
    real_docs.expect_page(member, "Tour")
    assert member.evaluate("window.isFirstLoad")
    # ExDoc builds the badge's link after a navigation, a change of its settings, and a full load.
    for step in (lambda: None, lambda: real_docs.choose_dark_theme(member), member.reload):
        step()
        with member.expect_download() as download:
            member.get_by_role("link", name="Download notebook").click()
        assert download.value.suggested_filename == "tour.livemd"
        assert download.value.path().read_text() == real_docs.NOTEBOOK
        links = "[...document.links].filter((a) => a.host != location.host).map((a) => a.href)"
        sent = [*member.evaluate(links), *(f"{each.url} {each.headers}" for each in blocked)]
        secret = member.url.split("/")[-2].rpartition(".")[2]
        assert not [each for each in sent if secret in each]


def test_signing_in_returns_to_the_documentation(chromium, site):
    with chromium.new_context(base_url=site) as context:
        page = context.new_page()
        page.goto(f"{PRIVATE}Ledger.html#kindle/2", timeout=PATIENCE_MS)
        page.fill("input[name=username]", "mara")
        page.fill("input[name=password]", PASSWORD)
        page.click("main button", no_wait_after=True)
        real_docs.expect_page(page, "Ledger")
        assert page.url.endswith("/Ledger.html#kindle/2")


def test_the_frames_of_edoc_work(member):
    member.goto(f"{PRIVATE}frames.html")
    expect(member.frame_locator("frame").locator("h1").first).to_contain_text("ledger v1.1.0")


def test_the_tab_name_holds_preferences_but_no_content(member):
    member.goto(PRIVATE)
    real_docs.expect_page(member, "Ledger")
    real_docs.choose_dark_theme(member)
    real_docs.search(member, "flame")
    expect(member.locator("#search .result")).to_contain_text("Ledger.kindle/2")
    member.evaluate("sessionStorage.setItem('idx', 'kindle '.repeat(100))")
    assert "kindle" in member.evaluate("sessionStorage.idx")
    name = member.evaluate("window.name")
    assert "dark" in name
    assert "kindle" not in name
    assert "ledger" not in name
