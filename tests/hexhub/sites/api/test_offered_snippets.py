"""The snippets that the hub offers for a README or a project never stop a publish."""

import html
import re

import pytest
from msgspec.structs import replace

from hexhub import snippets
from hexhub.domain.publishing import secret_scans
from hexhub.schema import (
    Package,
    Release,
    SecretFinding,
    SecretScan,
    StagedRelease,
    url_key_findings,
)
from hexhub.services.security_checks.secret_scans import LIVE_KEY
from hexhub.sites.web.common.setup_snippets import target_of
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.sites.api.example_secrets import PASSWORD
from tests.support.packages import docs_archive, tarball

RELEASE = "/api/repos/acme/packages/core/releases/{}"


@pytest.fixture
async def node(tmp_path):
    async with operated(tmp_path) as opened:
        yield opened


@pytest.fixture
async def mara(node):
    mara = await node.hub.user("mara", password=PASSWORD)
    await node.hub.organization("acme", mara)
    await mara.request("PATCH", "/api/orgs/acme/publishing", json={"secret_scan": "block"})
    assert (
        await mara.publish(tarball("core", "1.0.0", {"a": b"a"}), repository="acme")
    ).status == 201
    return mara


def blocks(page):
    found = re.findall("(?s)<pre.*?</pre>", page.text)
    assert found
    return [html.unescape(re.sub("<[^>]+>", "", each)) for each in found]


async def offered(node):
    """Return the text of each snippet that the package's pages offer."""
    browser = Browser(node.hub)
    await browser.sign_in("mara", PASSWORD)
    found = blocks(await browser.get("/packages/acme/core"))
    for kind in ("badge", "feed"):
        (text,) = blocks(await browser.send("/packages/acme/core", "/follow/acme/core", kind=kind))
        assert re.search("key=[0-9a-f]{32}", text)
        found.append(text)
    return found


async def test_every_offered_snippet_can_be_published(node, mara):
    texts = await offered(node)
    browser = Browser(node.hub)
    await browser.sign_in("mara", PASSWORD)
    texts += blocks(await browser.get("/projects"))
    texts += blocks(await browser.get("/setup?repository=acme"))
    files = {f"guides/{number}.md": text.encode() for number, text in enumerate(texts)}
    target = target_of(node.hub.hub, "acme")
    files |= {
        f"{name}/{snippet.file}": snippets.render(name, target).encode()
        for name, snippet in snippets.CATALOG.items()
        if snippet.in_project
    }
    published = await mara.publish(tarball("core", "1.1.0", files), repository="acme")
    assert published.status == 201, published.body
    docs = docs_archive({"index.html": b"<h1>Core</h1>"} | files)
    assert (await mara.post(RELEASE.format("1.1.0/docs"), data=docs)).status == 201
    assert (await node("package", "scan", "--all")).code == 0
    assert (await mara.get(RELEASE.format("1.1.0/secrets"))).value["state"] == "clean"
    assert "active key" not in (await node("doctor")).out


async def test_a_badge_hides_no_api_key_on_its_line(node, mara):
    key = (await mara.post("/api/keys", {"name": "laptop"})).value["secret"]
    readme = {"README.md": f"{(await offered(node))[-2]} {key}".encode()}
    refused = await mara.publish(tarball("core", "1.1.0", readme), repository="acme")
    assert "revoke user:mara/laptop." in refused.errors["files"]


async def test_only_the_stored_findings_of_badge_and_feed_keys_are_cleared(node, mara):
    await offered(node)
    await mara.post("/api/keys", {"name": "badge-of-mine"})
    hub, where = node.hub.hub, ("acme", "core", "1.0.0")
    names = ("badge-acme-core", "feed-acme-core", "badge-of-mine")
    found = [SecretFinding(file="README.md", kind=LIVE_KEY, key=f"user:mara/{e}") for e in names]
    found.append(SecretFinding(file="id_rsa", kind="private key"))

    def store_as_earlier_releases(tx):
        scan = replace(tx.get(SecretScan, *where), found=tuple(found), scanned_at=hub.now())
        tx.put(scan)
        release, meta = tx.get(Release, *where), tx.get(Package, *where[:2]).meta
        key = {"repository": "acme", "package": "core", "version": "1.0.0"}
        tx.put(
            StagedRelease(
                **key, release=release, meta=meta, needed=1, secrets=scan, staged_at=hub.now()
            )
        )

    await hub.store.transact(store_as_earlier_releases)
    with hub.store.view() as view:  # a dry run of the upgrade reads unmigrated rows
        assert [each["name"] for each in secret_scans.exposed_keys(view, hub.now())] == [names[2]]
    await hub.store.transact(url_key_findings.clear)
    with hub.store.view() as view:
        assert view.get(SecretScan, *where).found == tuple(found[2:])
        assert view.get(StagedRelease, *where).secrets.found == tuple(found[2:])
