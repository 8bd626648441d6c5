"""A package page's links lead to the hub, and its README can use the docs archive."""

import pytest

from tests.hexhub.browser import Browser
from tests.support.packages import docs_archive, tarball

PASSWORD = "correct horse battery"
TEXT = b"""## 1.1.0

[Guide](https://hexdocs.pm/ledger/intro.html#start "Title")
<a title="x" href='https://hex.pm/packages/ledger'>Package</a>
`<a href="https://hexdocs.pm/ledger/sample.html">`
"""
DOCS = {
    "index.html": b"<script>alert(1)</script>",
    "readme.html": b"<p>top",
    "getting-started.html": b"<p>guide",
    "images/flow.svg": b"<svg/>",
    "assets/logo.png": b"logo",
    "both.png": b"from the docs",
}
RELEASE, PAGES = "/packages/acme/ledger/1.0.0", "/repos/acme/docs/ledger/"


@pytest.fixture
async def browser(hub):
    """Only 1.0.0 has documentation."""
    mara = await hub.user("mara", password=PASSWORD)
    await hub.organization("acme", mara)
    links = {"Manual": "https://ledger.hexdocs.pm/manual.html?a=1#b"}
    for version, files in {
        "1.0.0": {"both.png": b"from the package"},
        "1.1.0": {"README.md": TEXT, "CHANGELOG.md": TEXT},
    }.items():
        await mara.publish(tarball("ledger", version, files, pages=links), repository="acme")
    await mara.post("/api/repos/acme/packages/ledger/releases/1.0.0/docs", data=docs_archive(DOCS))
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


@pytest.mark.extended
async def test_readmes_changelogs_and_the_link_list_stay_on_the_hub(hub, browser):
    package, url = "/packages/acme/ledger", hub.hub.url
    for path in ("/diff/acme/ledger/1.0.0..1.1.0", f"{package}?show=changelog", package):
        text = (await browser.get(path)).text
        assert f'href="{url}{PAGES}intro.html#start"' in text, path
        assert f'<a title="x" href="{url}{package}"' in text, path
        assert '&lt;a href="https://hexdocs.pm/ledger/sample.html"' in text, path
    assert f'href="{url}{PAGES}manual.html?a=1#b"' in text


async def test_the_documentation_button_appears_if_any_release_has_docs(browser):
    assert f'class="button" href="{PAGES}"' in (await browser.get("/packages/acme/ledger")).text
    assert f'class="button" href="{PAGES}1.0.0/"' in (await browser.get(RELEASE)).text


async def test_an_image_falls_back_to_the_docs_archive(hub, browser):
    for path, content in {
        "guides/images/flow.svg": "<svg/>",
        "priv/logo.png": "logo",
        "both.png": "from the package",
    }.items():
        image = await browser.get(f"{RELEASE}/raw/{path}")
        assert image.text == content
        assert image.answer.headers["Content-Security-Policy"].endswith("sandbox")
        assert image.answer.headers["Cache-Control"].startswith("private")
        assert (await Browser(hub).get(f"{RELEASE}/raw/{path}")).status == 404
    for path in ("index.html", "none.png"):
        assert (await browser.get(f"{RELEASE}/raw/{path}")).status == 404


async def test_a_guide_redirects_to_its_documentation_page(hub, browser):
    guide = f"{RELEASE}/files/guides/Getting%20Started.md"
    assert (await browser.get(guide)).location == f"{PAGES}1.0.0/getting-started.html"
    assert (await Browser(hub).get(guide)).status == 404
    for path in ("guides/none.md", "examples/README.md"):
        assert (await browser.get(f"{RELEASE}/files/{path}")).status == 404
