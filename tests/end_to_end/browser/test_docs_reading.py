"""Reading real ExDoc output in the sandbox: navigation, caching, preferences and expired tokens."""

import re
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import pytest
from playwright.sync_api import expect

from tests.end_to_end.browser import real_docs
from tests.end_to_end.browser.conftest import PATIENCE_MS, sign_in
from tests.end_to_end.browser.content import Filled
from tests.end_to_end.browser.real_docs import expect_page, open_from_sidebar, select_version
from tests.end_to_end.journey.projects import write
from tests.end_to_end.support import balancers
from tests.support.polling import until

PUBLIC, PRIVATE = "/docs/lantern/", "/repos/acme/docs/ledger/"
BOTH = pytest.mark.parametrize(
    ("base", "module"), [(PUBLIC, "Lantern"), (PRIVATE, "Ledger")], ids=["public", "private"]
)
STATIC_SITE = """server {
  listen 443 ssl;
  root %s;
  types { text/html html; text/css css; text/javascript js; font/woff2 woff2; }
  gzip on; gzip_comp_level 6; gzip_types text/css text/javascript;
}"""


@pytest.fixture(scope="module")
def hub(node):
    for name in ("mara", "eve"):
        node.create_user(name)
    node.create_organization("acme", "mara")
    hub = Filled(node, node.create_key("mara", "api"), "")
    real_docs.publish(hub, "lantern")
    real_docs.publish(hub, "ledger", "acme")
    return hub


class Traffic(NamedTuple):
    requests: int
    size: int
    full_loads: int
    failed: list[str]


def read_ten_pages(context, base, module):
    page, requests = context.new_page(), []
    page.on("request", lambda request: requests.append(request))
    page.goto(f"{base}{module}.html")
    expect_page(page, module)
    for part in real_docs.PARTS:
        open_from_sidebar(page, f"{module}.{part}")
    done = [each for each in requests if each.response() and each.response().status < 400]
    sizes = [each.sizes() for each in done]
    return Traffic(
        len(requests),
        sum(each["responseHeadersSize"] + each["responseBodySize"] for each in sizes),
        sum(each.is_navigation_request() and each.response().ok for each in done),
        [each.url for each in requests if each not in done],
    )


@BOTH
def test_ten_pages_take_one_load_and_little_more_traffic_than_nginx(
    hub, mara_page, window, tmp_path, base, module
):
    menu = {"docs_config.js": hub.node.request("GET", f"{PUBLIC}docs_config.js").body}
    with TemporaryDirectory(dir="/tmp") as root:  # nginx's worker cannot enter `tmp_path`
        Path(root).chmod(0o755)
        write(Path(root), real_docs.of_package(module.lower(), "1.1.0") | menu)
        with balancers.running("nginx", STATIC_SITE % root, tmp_path / "nginx") as server:
            nginx = read_ten_pages(window().context, f"http://127.0.0.1:{server.port}/", module)
    ours = read_ten_pages(mara_page.context, base, module)
    print(f"nginx: {nginx}\nhub: {ours}")
    assert (ours.full_loads, ours.failed) == (nginx.full_loads, nginx.failed) == (1, [])
    assert ours.requests <= 1.25 * nginx.requests
    assert ours.size <= 1.25 * nginx.size


@BOTH
def test_all_bundled_assets_are_immutable(mara_page, base, module):
    mara_page.goto(base)
    expect_page(mara_page, module)
    folder = mara_page.url.rpartition("/")[0]
    assets = [each for each in real_docs.of_package(module.lower(), "1.1.0") if "dist/" in each]
    found = {mara_page.request.get(f"{folder}/{each}").headers["cache-control"] for each in assets}
    scope = "public" if base == PUBLIC else "private"
    assert found == {f"{scope}, max-age=31536000, immutable"}


@BOTH
def test_back_and_the_version_menu_retain_the_page_and_anchor(mara_page, base, module):
    mara_page.goto(f"{base}{module}.html#kindle/2")
    open_from_sidebar(mara_page, f"{module}.Part1")
    mara_page.go_back()
    expect_page(mara_page, module)
    select_version(mara_page, "1.0.0")
    expect_page(mara_page, module, "1.0.0")
    assert mara_page.url.endswith(f"/{module}.html#kindle/2")


@BOTH
def test_the_version_menu_opens_the_main_page_if_the_page_is_missing(mara_page, base, module):
    mara_page.goto(f"{base}{module}.Part1.html")
    select_version(mara_page, "1.0.0")
    expect_page(mara_page, module, "1.0.0")


def test_a_tab_with_an_invalid_token_recovers_by_navigating(chromium, hub):
    """A new session invalidates the tab's tokens, with the same responses as their expiry."""
    with chromium.new_context(base_url=hub.url) as context:
        context.set_default_timeout(PATIENCE_MS)
        page, other = context.new_page(), context.new_page()

        def replace_session():
            other.click("summary:has-text('mara')")
            with other.expect_navigation():
                other.click("button:has-text('Sign out')")
            sign_in(other, "mara")
            renewal = "fetch('llms.txt', {cache: 'no-store'}).then((it) => it.url, () => null)"
            assert page.evaluate(renewal) is None

        sign_in(other, "mara")
        page.goto(f"{PRIVATE}Ledger.html#kindle/2")
        expect_page(page, "Ledger")
        replace_session()
        select_version(page, "1.0.0")
        expect_page(page, "Ledger", "1.0.0")
        assert page.url.endswith("/Ledger.html#kindle/2")
        replace_session()
        page.click(".sidebar-staleVersion a")
        expect_page(page, "Ledger")
        assert page.url.endswith("/Ledger.html#kindle/2")
        replace_session()
        open_from_sidebar(page, "Ledger.Part1")


def test_preferences_survive_a_page_load_and_stay_with_their_package(mara_page):
    page = mara_page
    page.goto(PUBLIC)
    expect_page(page, "Lantern")
    real_docs.choose_dark_theme(page)
    page.evaluate("localStorage.custom = 'night'")
    select_version(page, "1.0.0")
    expect_page(page, "Lantern", "1.0.0")
    real_docs.expect_dark_theme(page)
    assert ["custom", "night"] in page.evaluate("Object.entries(localStorage)")
    page.goto(PRIVATE)
    expect_page(page, "Ledger")
    assert "night" not in page.evaluate("window.name + JSON.stringify(localStorage)")


@BOTH
def test_scripts_can_import_modules(mara_page, base, module):
    mara_page.goto(f"{base}{module}.html")
    assert mara_page.evaluate("import(new URL('docs_config.js', location)).then(() => true)")


def test_documentation_starts_in_the_theme_of_the_hub(page):
    page.goto("/")
    page.click(".theme >> text=Dark")
    page.goto(f"{PUBLIC}Lantern.html")
    real_docs.expect_dark_theme(page)


def test_private_documentation_is_hidden_from_other_users(page):
    page.goto(PRIVATE)
    expect(page.locator("h1")).to_have_text("Sign in")
    sign_in(page, "eve")
    page.goto(PRIVATE)
    expect(page.locator("h1")).to_have_text("No such documentation")


def test_documentation_is_found_while_typing(page):
    page.goto("/")
    until(
        lambda: "Lantern.kindle/2" in page.request.get("/search.json?q=kindle").text(),
        "the documentation is indexed",
    )
    page.fill("#search", "kindle")
    page.locator("#hits [role=option]", has_text="Lantern.kindle/2").click()
    page.wait_for_url(re.compile("/docs/lantern/1.1.0/Lantern.html"))


def test_the_hexdocs_search_engine_searches_the_hub(hub, mara_page):
    until(
        lambda: "Ledger.kindle/2" in mara_page.request.get("/search.json?q=kindle").text(),
        "the documentation is indexed",
    )
    mara_page.goto(f"{PRIVATE}Ledger.html")
    mara_page.click(".engine-button")
    mara_page.click(".engine-option:has-text('Related packages')")
    real_docs.search(mara_page, "kindle")
    expect(mara_page).to_have_url(f"{hub.url}/search?packages=ledger%3Alatest&q=kindle")
    expect(mara_page.locator("main")).to_contain_text("Ledger.kindle/2")


def test_a_public_notebook_still_runs_in_livebook(page):
    tab = page.context.new_page()  # `page` fails the test if it requests another host
    real_docs.block_livebook(tab)
    tab.goto(f"{PUBLIC}tour.html")
    link = re.compile(r"^https://livebook\.dev/run\?url=.*tour\.livemd$")
    expect(tab.locator(".livebook-badge")).to_have_attribute("href", link)
