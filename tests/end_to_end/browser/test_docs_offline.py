"""An air-gapped hub serves a project's documentation, and links from it to Elixir's."""

import pytest
from playwright.sync_api import expect

from tests.end_to_end.browser import real_docs
from tests.end_to_end.browser.content import Filled
from tests.end_to_end.support.mirror_settings import mirroring
from tests.support.elixir_docs import add_elixir
from tests.support.locks import mix_lock
from tests.support.node import RunningNode
from tests.support.packages import docs_archive, tarball
from tests.support.source_registry import PEM, Registry


@pytest.fixture(scope="module")
def hub(tmp_path_factory):
    """The upstream and the connected hub have stopped when this hub starts."""
    folder, upstream = tmp_path_factory.mktemp("transfer"), Registry("hexpm")
    for version in real_docs.VERSIONS:
        archive = docs_archive(real_docs.of_package("lantern", version))
        upstream.add(tarball("lantern", version, {"a": b"a"}), docs=archive)
    add_elixir(upstream, "1.18.4", pages=real_docs.of_elixir())
    key, lock, export = folder / "upstream.pem", folder / "mix.lock", str(folder / "mirror.tar")
    key.write_bytes(PEM)
    lock.write_bytes(mix_lock({"lantern": "1.0.0"}))
    with upstream.build().serve() as url:
        connected = RunningNode(tmp_path_factory.mktemp("connected"), mirroring(url, key))
        try:
            connected.command("mirror", "add", "--lock", str(lock), "--with-docs")
            connected.command("mirror", "export", export)
        finally:
            connected.stop()
    node = RunningNode(
        tmp_path_factory.mktemp("offline"), mirroring(url, key) | {"OFFLINE": "true"}
    )
    try:
        node.command("mirror", "import", export)
        node.create_user("mara")
        node.create_organization("acme", "mara")
        hub = Filled(node, node.create_key("mara", "api"), "")
        real_docs.publish(hub, "ledger", "acme")
        yield hub
    finally:
        node.stop()


@pytest.mark.parametrize("package", ["lantern", "acme/ledger"])
def test_a_packages_documentation_links_to_elixir(hub, mara_page, package):
    mara_page.goto(f"/packages/{package}")
    mara_page.locator("main").get_by_role("link", name="Documentation").first.click()
    mara_page.locator("#moduledoc").get_by_role("link", name="Enum.map/2").click()
    expect(mara_page).to_have_url(f"{hub.url}/docs/elixir/Enum.html#map/2")
    expect(mara_page.locator('[id="map/2"]')).to_be_in_viewport()


def test_an_uncached_version_offers_the_cached_one(page):
    assert page.goto("/docs/lantern/1.1.0/Lantern.html").status == 503
    page.get_by_role("link", name="1.0.0").click()
    real_docs.expect_page(page, "Lantern", "1.0.0")
    expect(page.locator(".sidebar-projectVersion option")).to_have_count(1)
