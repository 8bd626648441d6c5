"""Feeds and badges agree with the package's page."""

from tests.support.packages import tarball

FILES = {"src/a.erl": b"-module(a).\n"}


async def test_the_badge_counts_the_downloads_of_today(hub, mara):
    await mara.publish(tarball("acorn", "1.0.0", FILES))
    for _ in range(8):
        await mara.get("/tarballs/acorn-1.0.0.tar")
    await hub.hub.counters.flush()

    assert b">8<" in (await mara.get("/packages/acorn/badge.svg?show=downloads")).body


async def test_each_feed_entry_has_the_description_of_its_release(mara):
    for version in ("1.0.0", "2.0.0"):
        await mara.publish(tarball("acorn", version, FILES, description=f"About {version}"))

    for path in ("/feeds/packages/acorn.xml", "/feeds/releases.xml"):
        feed = (await mara.get(path)).body
        assert (feed.count(b"About 1.0.0"), feed.count(b"About 2.0.0")) == (1, 1)


async def test_only_a_hosted_package_advertises_a_feed(pair):
    await (await pair.upstream.user("olaf")).publish(tarball("mirrored", "1.0.0", FILES))

    for hub, is_hosted in ((pair.upstream, True), (pair.hub, False)):
        page = await hub.nobody.get("/packages/mirrored", Accept="text/html")
        assert (page.status, b"/feeds/packages/" in page.body) == (200, is_hosted)
