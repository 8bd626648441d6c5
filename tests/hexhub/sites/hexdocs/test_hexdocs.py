"""Serving, sandboxing and authorizing package documentation."""

from __future__ import annotations

import gzip
import json
from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.grants import bearer, exchange
from tests.hexhub.hubs import Person, Response, TestHub
from tests.support.packages import docs_archive, tarball

pytestmark = pytest.mark.extended

PASSWORD = "correct horse battery"
PAGES = {
    "index.html": b"<!DOCTYPE html><title>Home</title><p>hello",
    "sub/index.html": b"<p>sub",
    "dist/app-0123ABCD.js": b"console.log('hi')",
    "style.css": b"body { color: red }" * 50,
    "odd name?.txt": b"odd",
    "evil.svg": b"<svg xmlns='http://www.w3.org/2000/svg' onload='alert(1)'/>",
    "docs_config.js": b"the archive's own",
    "404.html": b"the archive's own",
}


async def publish(
    person: Person, name: str, version: str, repository: str | None = None, **more: bytes
) -> None:
    response = await person.publish(tarball(name, version, {"a": b"a"}), repository=repository)
    assert response.status == 201, response.body
    prefix = f"/repos/{repository}" if repository else ""
    pages = PAGES | {"version.txt": version.encode()} | more
    response = await person.post(
        f"/api{prefix}/packages/{name}/releases/{version}/docs", data=docs_archive(pages)
    )
    assert response.status == 201, response.body


@pytest.fixture
async def ecto(hub: TestHub, mara: Person) -> Person:
    for version in ("1.0.0", "1.1.0", "2.0.0-rc.1"):
        await publish(mara, "ecto", version)
    return hub.nobody


async def test_an_unversioned_url_serves_the_newest_stable_docs(ecto: Person) -> None:
    assert (await ecto.get("/docs/ecto/version.txt")).body == b"1.1.0"
    assert (await ecto.get("/docs/ecto/2.0.0-rc.1/version.txt")).body == b"2.0.0-rc.1"
    assert b"hello" in (await ecto.get("/docs/ecto/")).body
    assert b"hello" in (await ecto.get("/docs/ecto/1.0.0/")).body


@pytest.mark.parametrize(
    "path", ["/docs/ecto", "/docs/ecto/1.0.0", "/docs/ecto/sub", "/docs/ecto/1.0.0/sub"]
)
async def test_a_folder_without_its_slash_redirects(ecto: Person, path: str) -> None:
    response = await ecto.get(path)
    assert (response.status, response.headers["Location"]) == (302, f"{path}/")


async def test_a_sandboxed_page_follows_the_theme_of_the_hub(ecto: Person) -> None:
    seen = {}
    for theme in ("dark", "light", "</script>"):
        response = await ecto.get("/docs/ecto/1.0.0/", Cookie=f"theme={theme}")
        assert "Cookie" in response.headers["Vary"]
        seen[response.headers["ETag"]] = response.body.decode()
    (dark, light, neither) = seen.values()
    assert '\\"theme\\":\\"dark\\"' in dark
    assert '\\"theme\\":\\"light\\"' in light
    assert "theme" not in neither
    assert neither.startswith("<!doctype html><script>")


async def test_the_docs_archive_url_still_serves_the_archive(ecto: Person) -> None:
    response = await ecto.get("/docs/ecto-1.0.0.tar.gz")
    assert response.status == 200
    assert gzip.decompress(response.body)


async def test_the_version_menu_reflects_current_releases(ecto: Person, mara: Person) -> None:
    response = await ecto.get("/docs/ecto/1.0.0/docs_config.js")
    assert response.headers["Content-Type"] == "text/javascript; charset=utf-8"
    assert b'{"version":"v1.1.0","url":"/docs/ecto/1.1.0","latest":true}' in response.body
    await mara.post("/api/packages/ecto/releases/1.0.0/retire", {"reason": "invalid"})
    await mara.delete("/api/packages/ecto/releases/1.1.0/docs")
    response = await ecto.get("/docs/ecto/docs_config.js")
    assert b"1.1.0" not in response.body
    assert b'"url":"/docs/ecto/1.0.0","latest":true,"retired":true' in response.body


async def test_content_types_depend_only_on_the_file_name(ecto: Person) -> None:
    for path, wanted in {
        "style.css": "text/css; charset=utf-8",
        "dist/app-0123ABCD.js": "text/javascript; charset=utf-8",
        "evil.svg": "image/svg+xml; charset=utf-8",
        "odd%20name%3F.txt": "text/plain; charset=utf-8",
    }.items():
        response = await ecto.get(f"/docs/ecto/1.0.0/{path}")
        assert (response.status, response.headers["Content-Type"]) == (200, wanted)
        assert response.headers["X-Content-Type-Options"] == "nosniff"


async def test_docs_are_compressed_when_the_client_accepts_gzip(ecto: Person) -> None:
    plain = await ecto.get("/docs/ecto/style.css")
    small = await ecto.get("/docs/ecto/style.css", Accept_Encoding="gzip")
    assert small.headers["Content-Encoding"] == "gzip"
    assert gzip.decompress(small.body) == plain.body == PAGES["style.css"]


async def test_a_matching_docs_etag_returns_304(ecto: Person) -> None:
    for path in ("style.css", "", "docs_config.js"):
        first = await ecto.get(f"/docs/ecto/{path}")
        again = await ecto.get(f"/docs/ecto/{path}", If_None_Match=first.headers["ETag"])
        assert (again.status, again.body) == (304, b"")


async def test_hashed_assets_are_immutable_and_pages_are_cached_briefly(ecto: Person) -> None:
    asset = await ecto.get("/docs/ecto/1.0.0/dist/app-0123ABCD.js")
    assert "immutable" in asset.headers["Cache-Control"]
    page = await ecto.get("/docs/ecto/1.0.0/")
    assert page.headers["Cache-Control"] == "public, max-age=60"
    assert page.headers["Link"].endswith('/docs/ecto/>; rel="canonical"')


async def test_a_base_32_hash_is_immutable_only_in_dist(mara: Person) -> None:
    files = {"dist/html-GI4TVDKJ.js": True, "assets/my-SETTINGS.js": False}
    await publish(mara, "ecto", "1.0.0", **dict.fromkeys(files, b"0"))
    for name, is_hashed in files.items():
        response = await mara.get(f"/docs/ecto/{name}")
        assert ("immutable" in response.headers["Cache-Control"]) == is_hashed


async def test_an_unchecked_token_serves_no_public_file(hub: TestHub, ecto: Person) -> None:
    for base in ("/docs/ecto", "/repos/hexpm/docs/ecto"):
        response = await ecto.get(f"{base}/~guess/style.css")
        assert response.headers["Location"] == f"{hub.hub.url}/docs/ecto/style.css"


async def test_a_date_in_a_file_name_is_not_a_content_hash(mara: Person) -> None:
    files = {"notes-20260101.html": b"<p>notes", "diagram-20260101.png": b"png"}
    await publish(mara, "ecto", "1.0.0", **files)
    for name in files:
        response = await mara.get(f"/docs/ecto/{name}")
        assert response.headers["Cache-Control"] == "public, max-age=60"


async def test_a_page_that_is_missing_offers_other_versions(ecto: Person) -> None:
    response = await ecto.get("/docs/ecto/9.9.9/")
    assert response.status == 404
    for version in ("1.0.0", "1.1.0", "2.0.0-rc.1"):
        assert f"/docs/ecto/{version}/".encode() in response.body
    for path in ("/docs/nothing/", "/docs/ecto/1.0.0/none.html"):
        assert (await ecto.get(path)).status == 404


async def test_a_message_of_a_missing_page_is_escaped(ecto: Person) -> None:
    response = await ecto.get("/docs/ecto/1.0.0/%3Cscript%3Ealert(1)%3C/script%3E")
    assert b"<script" not in response.body
    response = await ecto.get("/docs/%3Cscript%3E/")
    assert b"<script" not in response.body


async def test_the_sitemap_omits_the_404_page(ecto: Person) -> None:
    response = await ecto.get("/docs/ecto/sitemap.xml")
    assert b"/docs/ecto/index.html</loc>" in response.body
    assert b"404.html" not in response.body


async def test_all_uploaded_docs_have_a_sandbox_policy(ecto: Person) -> None:
    for path in ("", "evil.svg", "dist/app-0123ABCD.js", "docs_config.js"):
        response = await ecto.get(f"/docs/ecto/1.0.0/{path}")
        policy = response.headers["Content-Security-Policy"]
        assert policy.startswith("sandbox ")
        assert "allow-same-origin" not in policy
        assert "allow-top-navigation" not in policy
        assert response.headers["Access-Control-Allow-Origin"] == "*"
        assert "Access-Control-Allow-Credentials" not in response.headers


@pytest.mark.parametrize(
    "path",
    [
        "..%2F..%2Fetc%2Fpasswd",
        "../../../etc/passwd",
        "%2e%2e/%2e%2e/x",
        "sub/..%2findex.html",
        "\\x",
    ],
)
async def test_no_path_leaves_the_archive(ecto: Person, path: str) -> None:
    assert (await ecto.get(f"/docs/ecto/1.0.0/{path}")).status in (400, 404)


async def test_a_nul_in_a_path_is_refused(ecto: Person) -> None:
    assert (await ecto.get("/docs/ecto/%00")).status == 400


@pytest.fixture
async def acme(hub: TestHub, mara: Person) -> TestHub:
    await hub.user("tomas", password=PASSWORD)
    await hub.user("eve", password=PASSWORD)
    await hub.organization("acme", mara, tomas="read")
    await publish(mara, "ledger", "1.0.0", "acme")
    return hub


async def signed_in(hub: TestHub, name: str) -> Browser:
    browser = Browser(hub)
    await browser.sign_in(name, PASSWORD)
    return browser


async def test_anonymous_requests_for_private_docs_redirect_to_sign_in(acme: TestHub) -> None:
    for path in ("/repos/acme/docs/ledger/", "/repos/acme/docs/nothing/", "/repos/none/docs/x/"):
        response = await acme.nobody.get(path)
        assert response.status == 302
        assert "/login?return=" in response.headers["Location"]


async def test_non_members_cannot_distinguish_private_from_missing_docs(acme: TestHub) -> None:
    eve = await signed_in(acme, "eve")
    existing = await eve.get("/repos/acme/docs/ledger/")
    missing = await eve.get("/repos/acme/docs/nothing/")
    assert existing.status == missing.status == 404
    assert existing.text.replace("ledger", "") == missing.text.replace("nothing", "")


async def test_private_docs_use_a_token_url_without_a_cookie(acme: TestHub) -> None:
    tomas = await signed_in(acme, "tomas")
    page = await tomas.get("/repos/acme/docs/ledger/1.0.0/")
    assert page.status == 302
    path = "/repos" + page.location.partition("/repos")[2]
    assert path.startswith("/repos/acme/docs/ledger/1.0.0/~")
    for file in ("", "style.css", "docs_config.js"):
        response = await acme.nobody.get(path + file)
        assert response.status == 200
        assert response.headers["X-Robots-Tag"] == "noindex, nofollow"
        assert response.headers["Cache-Control"].startswith("private")
        assert response.headers["Referrer-Policy"] == "no-referrer"


async def _with_cookie(hub: TestHub, name: str, path: str, **headers: str) -> Response:
    browser = await signed_in(hub, name)
    return await hub.nobody.get(path, Cookie=f"hexhub={browser.cookies['hexhub']}", **headers)


@pytest.mark.parametrize(
    "headers",
    [
        {"Accept": "*/*"},
        {"Accept": "image/*"},
        *(
            {"Accept": "text/html", "Sec_Fetch_Dest": each}
            for each in ("iframe", "script", "empty")
        ),
    ],
)
async def test_an_embedded_request_gets_no_token(acme: TestHub, headers: dict[str, str]) -> None:
    for name in ("tomas", "eve"):
        response = await _with_cookie(
            acme, name, "/repos/acme/docs/ledger/docs_config.js", **headers
        )
        assert response.status == 403
        assert "Location" not in response.headers


async def test_without_fetch_metadata_the_token_is_in_an_unframable_page(acme: TestHub) -> None:
    path = "/repos/acme/docs/ledger/?q=<b>"
    response = await _with_cookie(acme, "tomas", path, Accept="text/html")
    assert response.status == 200
    assert b"/repos/acme/docs/ledger/~" in response.body
    assert b"<b>" not in response.body
    assert "frame-ancestors 'none'" in response.headers["Content-Security-Policy"]
    assert "Access-Control-Allow-Origin" not in response.headers
    assert response.headers["Cache-Control"] == "no-store"
    assert _refused(await acme.nobody.get(path, Accept="text/html")), "it is not cached"


async def test_other_hosts_cannot_embed_what_the_cookie_authorizes(
    acme: TestHub, ecto: Person
) -> None:
    for path, policy in {
        "/packages/acme/ledger/badge.svg": "same-origin",
        "/packages/acme/missing/badge.svg": "same-origin",
        "/feeds/packages/acme/ledger.xml": "same-origin",
        "/packages/acme/ledger": "same-origin",
        "/packages/ecto/badge.svg": "cross-origin",
    }.items():
        response = await _with_cookie(acme, "tomas", path, Accept="text/html")
        assert response.headers["Cross-Origin-Resource-Policy"] == policy, path


async def _token(hub: TestHub) -> str:
    tomas = await signed_in(hub, "tomas")
    location = (await tomas.get("/repos/acme/docs/ledger/1.0.0/")).location
    return location.rstrip("/").rpartition("/")[2]


def _refused(response: Response) -> bool:
    return response.status == 302 and "~" not in response.headers["Location"]


async def test_a_docs_token_is_limited_to_one_release_and_expires(
    acme: TestHub, mara: Person
) -> None:
    await publish(mara, "other", "1.0.0", "acme")
    await publish(mara, "ledger", "1.1.0", "acme")
    token = await _token(acme)
    good = f"/repos/acme/docs/ledger/1.0.0/{token}/style.css"
    assert (await acme.nobody.get(good)).status == 200
    for place in ("ledger/1.1.0", "ledger", "other/1.0.0"):
        response = await acme.nobody.get(f"/repos/acme/docs/{place}/{token}/style.css")
        assert _refused(response)
    assert _refused(await acme.nobody.get(good.replace(token, token[:-1] + "x")))
    assert _refused(await acme.nobody.get(good.replace(token, "~zz.é.x")))
    acme.clock.ahead = timedelta(minutes=25)
    assert _refused(await acme.nobody.get(good))


async def test_version_menu_tokens_expire_with_the_original_token(
    acme: TestHub, mara: Person
) -> None:
    """ExDoc asks by `fetch` whether a page is in the other version."""
    await publish(mara, "ledger", "1.1.0", "acme")
    token = await _token(acme)
    acme.clock.ahead = timedelta(minutes=10)
    menu = f"/repos/acme/docs/ledger/1.0.0/{token}/docs_config.js"
    text = (await acme.nobody.get(menu)).body.decode()
    nodes = json.loads(text.partition("=")[2].rstrip(" ;\n"))
    assert [node["version"] for node in nodes] == ["v1.1.0", "v1.0.0"]
    assert nodes[1]["url"] == f"/repos/acme/docs/ledger/1.0.0/{token}"
    other = f"{nodes[0]['url']}/style.css"
    assert (await acme.nobody.get(other)).status == 200
    acme.clock.ahead = timedelta(minutes=25)
    assert _refused(await acme.nobody.get(other))
    assert b"~" not in (await acme.nobody.get(menu)).body


async def test_a_token_ends_when_its_reader_leaves(acme: TestHub, mara: Person) -> None:
    token = await _token(acme)
    path = f"/repos/acme/docs/ledger/1.0.0/{token}/style.css"
    assert (await acme.nobody.get(path)).status == 200
    from hexhub.schema import Membership

    await acme.hub.store.transact(
        lambda tx: tx.delete(Membership(organization="acme", username="tomas", role="read"))
    )
    assert _refused(await acme.nobody.get(path))


async def test_a_token_ends_when_its_reader_signs_out(acme: TestHub) -> None:
    tomas, other = await signed_in(acme, "tomas"), await _token(acme)
    location = (await tomas.get("/repos/acme/docs/ledger/1.0.0/")).location
    path = f"/repos{location.partition('/repos')[2]}style.css"
    assert (await acme.nobody.get(path)).status == 200
    await tomas.send("/dashboard", "/logout")
    assert _refused(await acme.nobody.get(path))
    still = await acme.nobody.get(f"/repos/acme/docs/ledger/1.0.0/{other}/style.css")
    assert still.status == 200, "of another browser"


async def test_an_access_token_reads_docs_only_with_a_scope_for_it(acme: TestHub) -> None:
    path = "/repos/acme/docs/ledger/1.0.0/style.css"
    key = await acme.key("tomas", "api", "repositories")
    docs_only = await acme.key("tomas", "docs:acme")
    for source, scope, status in (
        (key, "", 302),
        (key, "api:read", 302),
        (key, "api", 302),
        (key, "repositories", 200),
        (docs_only, "docs:acme", 200),
    ):
        token = bearer(acme, "tomas", await exchange(acme, source, scope))
        assert (await token.get(path)).status == status, scope


async def test_a_key_that_grants_docs_reads_them(acme: TestHub) -> None:
    path = "/repos/acme/docs/ledger/1.0.0/style.css"
    for permission, wanted in {"docs:acme": 200, "repositories": 200, "api": 302}.items():
        person = await acme.key("tomas", permission)
        assert (await person.get(path)).status == wanted


@pytest.fixture
async def elsewhere(tmp_path: Path) -> AsyncIterator[TestHub]:
    async with hubs.running(
        tmp_path, docs_host="docs.example.org", hexhub_url="http://hub.example.org"
    ) as hub:
        yield hub


def _docs(**more: str) -> dict[str, Any]:
    return {"headers": {"Host": "docs.example.org"} | more}


async def test_the_docs_host_sandboxes_pages_too(elsewhere: TestHub) -> None:
    mara = await elsewhere.user("mara")
    await publish(mara, "ecto", "1.0.0")
    nobody = elsewhere.nobody
    there = await nobody.get("/docs/ecto/1.0.0/sub/?q=1")
    assert there.headers["Location"] == "http://docs.example.org/ecto/1.0.0/sub/?q=1"
    page = await nobody.request("GET", "/ecto/1.0.0/", **_docs())
    assert page.status == 200
    assert page.body.endswith(PAGES["index.html"])
    assert page.headers["Content-Security-Policy"].startswith("sandbox ")
    assert "allow-same-origin" not in page.headers["Content-Security-Policy"]
    config = await nobody.request("GET", "/ecto/docs_config.js", **_docs())
    assert b'"url":"/ecto/1.0.0"' in config.body


async def test_the_docs_host_serves_no_other_routes(elsewhere: TestHub) -> None:
    for path in ("/login", "/api/packages", "/dashboard", "/names", "/health"):
        response = await elsewhere.nobody.request("GET", path, **_docs())
        assert response.status in (302, 404)
        assert "Set-Cookie" not in response.headers
        assert response.body == b"" or b"documentation" in response.body


async def test_the_docs_host_authorizes_private_docs_through_the_hub_session(
    elsewhere: TestHub,
) -> None:
    mara = await elsewhere.user("mara", password=PASSWORD)
    await elsewhere.organization("acme", mara)
    await publish(mara, "ledger", "1.0.0", "acme")
    response = await elsewhere.nobody.request("GET", "/repos/acme/ledger/1.0.0/", **_docs())
    assert response.headers["Location"] == "http://hub.example.org/repos/acme/docs/ledger/1.0.0/"
    browser = await signed_in(elsewhere, "mara")
    sent = await browser.get("/repos/acme/docs/ledger/1.0.0/")
    assert sent.location.startswith("http://docs.example.org/repos/acme/ledger/1.0.0/~")
    path = sent.location.removeprefix("http://docs.example.org")
    page = await elsewhere.nobody.request("GET", path, **_docs())
    assert page.body.endswith(PAGES["index.html"])


async def test_a_closed_hub_requires_sign_in_for_public_docs(tmp_path: Path) -> None:
    async with hubs.running(tmp_path, anonymous_read="false") as hub:
        mara = await hub.user("mara", password=PASSWORD)
        await publish(mara, "ecto", "1.0.0")
        assert "/login" in (await hub.nobody.get("/docs/ecto/")).headers["Location"]
        browser = await signed_in(hub, "mara")
        page = await browser.get("/docs/ecto/")
        assert "/docs/ecto/~" in page.location
