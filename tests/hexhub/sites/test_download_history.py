"""Which requests the download history records, for which credential, and who sees them."""

import csv
import io

import pytest

from hexhub.domain.accounts import viewers
from hexhub.domain.auth import keys
from hexhub.domain.catalog import download_history_search
from hexhub.domain.catalog.download_history_search import Filter, search
from hexhub.domain.lifecycle import removals
from hexhub.formats.repository.download_events import DownloadedRelease, Downloader
from tests.hexhub import hubs, mirrors
from tests.hexhub.browser import Browser
from tests.hexhub.grants import authorize_device, bearer, exchange
from tests.hexhub.hubs import Person
from tests.hexhub.packages import package
from tests.hexhub.sites.api.ci_jobs import ci, operate
from tests.hexhub.sites.api.trusted_publishers import add_publisher
from tests.support.polling import eventually

__all__ = ["ci"]
PASSWORD = "a long password"
CORE, ACORN = "/repos/acme/tarballs/core-1.0.0.tar", "/tarballs/acorn-1.0.0.tar"
PAGE, ADMIN_PAGE = "/dashboard/downloads", "/admin/downloads"


async def history(hub, *fields):
    await hub.hub.download_history.flush()
    with hub.hub.store.view() as view:
        entries = search(view, viewers.UNRESTRICTED, Filter(), days=90).entries
    return sorted(" ".join(getattr(entry, field) for field in fields) for entry in entries)


async def download(person, *paths):
    for path in paths:
        assert (await person.get(path)).status == 200, path


async def sign_in(hub, name):
    browser = Browser(hub)
    await browser.sign_in(name, PASSWORD)
    return browser


async def export(browser, query="", path=PAGE):
    page = await browser.get(f"{path}?export=csv&{query}")
    assert page.status == 200
    return list(csv.DictReader(io.StringIO(page.answer.body.decode("utf-8-sig"))))


async def test_each_role_sees_only_its_downloads_with_every_filter(hub, monkeypatch):
    monkeypatch.setattr(download_history_search, "SCANNED_MAX", 2)
    mara, nils, vera = [
        await hub.user(name, password=PASSWORD) for name in ("mara", "nils", "vera")
    ]
    await hub.user("olaf", password=PASSWORD, admin=True)
    await hub.organization("acme", mara, nils="write")
    await hub.organization("zenith", vera, nils="read")
    acme = await hub.key("acme", "api", "repositories", organization=True)
    await mara.publish(package("core"), repository="acme")
    await vera.publish(package("core"), repository="zenith")
    await vera.publish(package("acorn"))
    await acme.publish(package("oak"))
    await download(nils, CORE, CORE.replace("acme", "zenith"), ACORN, "/tarballs/oak-1.0.0.tar")
    await download(acme, CORE, ACORN)
    await download(mara, CORE)
    # Neither a revocation nor a new owner changes who sees the earlier downloads.
    await operate(hub, keys.revoke_all, "org:acme")
    assert (await vera.put("/api/packages/acorn/owners/zenith", {"transfer": True})).status == 204
    await download(mara, ACORN)
    await operate(hub, removals.remove_release, "acme", "core", "1.0.0", "malicious")
    await hub.hub.download_history.flush()
    seen_by = {
        "user:nils acme/core": "nils mara",
        "user:nils zenith/core": "nils vera",
        "user:nils hexpm/acorn": "nils",
        "user:nils hexpm/oak": "nils mara",
        "org:acme acme/core": "mara",
        "org:acme hexpm/acorn": "mara",
        "user:mara acme/core": "mara",
        "user:mara hexpm/acorn": "mara vera",
    }
    filters = {
        "": "",
        "key=test": "",
        "key=other": "no row",
        "user=nils": "user:nils",
        "user=Nils&key=test": "user:nils",
        "org=acme": "org:acme",
        "org=acme&key=test&package=acorn": "org:acme hexpm/acorn",
        "package=core": "/core",
        "package=zenith/core&version=1.0.0": "zenith/core",
        "package=core&version=1.0": "no row",
    }
    for name in ("mara", "nils", "vera", "olaf"):
        browser = await sign_in(hub, name)
        visible = sorted(row for row, names in seen_by.items() if name in f"{names} olaf")
        for query, part in filters.items():
            rows = await export(browser, query, ADMIN_PAGE if name == "olaf" else PAGE)
            found = sorted("{owner} {repository}/{package}".format_map(row) for row in rows)
            assert found == [row for row in visible if part in row], (name, query)
    assert await export(await sign_in(hub, "olaf")) == []


async def test_every_route_records_a_download_and_other_requests_do_not(hub, mara):
    for minor in range(7):
        await mara.publish(package("acorn", f"1.{minor}.0"))
    await download(mara, f"/repo{ACORN}", "/api/packages/acorn/releases/1.1.0/download")
    assert (await mara.get("/tarballs/acorn-1.2.0.tar", **{"If-None-Match": "*"})).status == 304
    assert (await mara.get("/tarballs/acorn-1.3.0.tar", Range="bytes=1-")).status == 206
    refs = (await mara.get("/git/hexpm/acorn/info/refs?service=git-upload-pack")).body
    (commit,) = {line[4:44] for line in refs.splitlines() if line.endswith(b"1.4.0")}
    await mara.post(
        "/git/hexpm/acorn/git-upload-pack", data=b"0032want %s\n00000009done\n" % commit
    )
    await download(hub.basic("anyone", mara.authorization), "/tarballs/acorn-1.5.0.tar")
    for _ in range(2):
        assert (await mara.head("/tarballs/acorn-1.6.0.tar")).status == 200
        assert (await mara.get("/tarballs/acorn-2.0.0.tar")).status == 404
        for header in (None, "wrong", "Bearer a.b.c", "Basic !"):
            await download(Person(hub, None, header), "/tarballs/acorn-1.6.0.tar")
    assert await history(hub, "owner", "version") == [f"user:mara 1.{n}.0" for n in range(6)]


@pytest.mark.extended
@pytest.mark.parametrize("anonymous_read", ["true", "mirror", "false"])
async def test_cache_hits_are_attributed_to_their_sender(tmp_path, upstream_keys, anonymous_read):
    settings = {"use_cache": True, "anonymous_read": anonymous_read}
    async with mirrors.mirroring(tmp_path, upstream_keys, **settings) as pair:
        hub, mara, plug = pair.hub, pair.mara, "/tarballs/plug-1.0.0.tar"
        nils = await hub.user("nils")
        await pair.publish("plug", "1.0.0")
        await mara.publish(package("acorn"))
        await download(mara, plug)
        await eventually(lambda: not hub.hub.mirror.cache.under_way)
        await hub.hub.mirror.flush()  # writing the file's row invalidates its cached response
        await download(mara, plug, ACORN)
        await download(nils, ACORN, plug)
        (take_hits,) = hub.hub.download_history.sources
        hits, _ = take_hits()
        assert ("user:nils", "plug") in [(who.owner, what.package) for who, what, _ in hits]
        hub.hub.download_history.add(hits)
        assert await history(hub, "owner", "package", "source", "last_ip") == [
            f"user:{name} {release} 127.0.0.1"
            for name in ("mara", "nils")
            for release in ("acorn hosted", "plug mirrored")
        ]


async def test_short_lived_credentials_count_as_their_source(hub, mara, ci):
    await mara.publish(package("core"), repository="acme")
    for run in ("1", "2"):
        job = await ci.key(run_id=run)
        for key in (mara, job):
            await download(key, CORE)
            await download(bearer(hub, "token", await exchange(hub, key, "repositories")), CORE)
    await download(
        bearer(hub, "mara", await authorize_device(hub, "mara", "repositories")), CORE, CORE
    )
    found = await history(hub, "owner", "credential_type")
    assert found == ["org:acme publisher", "user:mara key", "user:mara oauth"]


async def test_naming_a_job_in_a_publisher_does_not_reveal_its_downloads(hub, mara, ci):
    await mara.publish(package("core"), repository="acme")
    await mara.publish(package("acorn"))
    vera = await hub.user("vera")
    await hub.organization("abc", vera)
    await add_publisher(vera, "abc/tool")
    await download(await ci.key(), CORE, CORE, ACORN, ACORN)
    assert await history(hub, "package", "owner") == ["acorn ", "core org:acme"]


async def test_nothing_is_recorded_while_the_history_is_off(tmp_path):
    async with hubs.running(tmp_path, hexhub_download_history_days="0") as hub:
        mara = await hub.user("mara", password=PASSWORD)
        await mara.publish(package("acorn"))
        await download(mara, ACORN, ACORN)
        assert await history(hub, "owner") == []
        assert "is turned off" in (await (await sign_in(hub, "mara")).get(PAGE)).text


async def test_pages_link_to_the_history_and_show_user_text_as_text(hub):
    mara = await hub.user("mara", password=PASSWORD, admin=True)
    await hub.organization("acme", mara)
    await hub.key("acme", "repositories", organization=True)
    await mara.publish(package("acorn"))
    key = Downloader("user:mara", "key", "1", "=1+<b>")
    hub.hub.download_history.add(
        [(key, DownloadedRelease("hexpm", "acorn", "1.0.0", False, ""), "")]
    )
    await hub.hub.download_history.flush()
    browser = await sign_in(hub, "mara")
    for path, link in {
        "/packages/acorn": f"{ADMIN_PAGE}?package=hexpm%2Facorn&amp;version=1.0.0",
        "/dashboard/keys": f"{PAGE}?user=mara&amp;key=test",
        "/orgs/acme?show=keys": f"{PAGE}?org=acme&amp;key=test",
        "/admin/keys": f"{ADMIN_PAGE}?org=acme&amp;key=test",
    }.items():
        assert link in (await browser.get(path)).text, path
    text = (await browser.get(PAGE)).text
    assert "=1+&lt;b&gt;" in text
    assert "Anonymous downloads" in text
    assert [row["credential_name"] for row in await export(browser)] == ["'=1+<b>"]
    for query in ("after=x", "user=mara&org=acme", "user=acme", f"org={'a' * 600}"):
        assert (await browser.get(f"{ADMIN_PAGE}?{query}")).status == 422


async def test_a_filter_that_cannot_match_is_refused(hub):
    await hub.user("mara", password=PASSWORD)
    browser = await sign_in(hub, "mara")
    for query in (
        *(f"version={text}" for text in ("%3D%3D+1.4.0", "~>+1.4", "v1.4.0")),
        *(f"package={text}" for text in ("acme:core", "hexpm:acme/core", "acme/", "core@1.4.0")),
    ):
        assert (await browser.get(f"{PAGE}?{query}")).status == 422, query
    assert (await browser.get(f"{PAGE}?package=a-b.c/Core&version=1.0.0-rc.1%2Bx")).status == 200


async def test_a_result_for_one_repository_states_that_it_omits_a_move(hub):
    mara = await hub.user("mara", password=PASSWORD)
    await mara.publish(package("acorn"))
    await download(mara, ACORN)
    await hub.hub.download_history.flush()
    browser = await sign_in(hub, "mara")
    assert "was moved" in (await browser.get(f"{PAGE}?package=acme/acorn")).text
    for complete in ("acorn", "hexpm/acorn"):
        assert "was moved" not in (await browser.get(f"{PAGE}?package={complete}")).text


@pytest.mark.release
async def test_a_reader_process_reports_its_hits(tmp_path):
    async with hubs.running(tmp_path, serving_mode=hubs.SERVING_MODES[-1]) as hub:
        mara, nils = await hub.user("mara"), await hub.user("nils")
        for name in ("acorn", "oak"):
            await mara.publish(package(name))
        await download(mara, ACORN, "/tarballs/oak-1.0.0.tar")
        await download(nils, ACORN)
        hub.hub.download_history.sources.clear()  # ignores the hits of the main process

        async def is_listed():
            await download(nils, "/tarballs/oak-1.0.0.tar")
            await hub.counted()
            return "user:nils oak" in await history(hub, "owner", "package")

        await eventually(is_listed, "a reader reports the download")
