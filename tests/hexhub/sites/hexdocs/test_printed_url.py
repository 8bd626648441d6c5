"""The archive URL that mix prints opens the documentation in a browser."""

from tests.support.packages import docs_archive, tarball

BROWSER = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"
JAVA = "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2"


async def test_browsers_get_the_pages_and_clients_the_archive(hub, mara):
    await mara.publish(tarball("core", "1.0.0-rc.1", {"a": b"a"}))
    archive = docs_archive({"index.html": b"<p>core</p>"})
    published = await mara.post("/api/packages/core/releases/1.0.0-rc.1/docs", data=archive)
    path = published.headers["Location"].removeprefix(hub.hub.url)
    for accept in ("*/*", JAVA):
        assert (await hub.nobody.get(path, Accept=accept)).body == archive
    assert (await mara.get(path, Accept=BROWSER)).body == archive
    assert (await hub.nobody.get(f"/repo{path}", Accept=BROWSER)).body == archive
    redirect = await hub.nobody.get(path, Accept=BROWSER)
    assert redirect.headers["Location"] == f"{hub.hub.url}/docs/core/1.0.0-rc.1/"


async def test_redirect_does_not_reveal_whether_a_package_exists(hub, mara):
    await hub.organization("acme", mara)
    await mara.publish(tarball("core", "1.0.0", {"a": b"a"}), repository="acme")
    for base in ("/repos/acme/docs/core", "/repos/acme/docs/none", "/repos/none/docs/core"):
        redirect = await hub.nobody.get(f"{base}-1.0.0.tar.gz", Accept=BROWSER)
        assert redirect.headers["Location"] == f"{hub.hub.url}{base}/1.0.0/"
