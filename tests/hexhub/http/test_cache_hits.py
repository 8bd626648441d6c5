"""Which requests the response cache serves behind a load balancer, and which it must not."""

import re
from collections import Counter
from datetime import timedelta
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest
from aiohttp.web import BaseRequest

from hexhub.http import auth, dispatch
from hexhub.http.request_log import RequestLog
from hexhub.http.response_cache.lookup import CacheLookup
from hexhub.http.response_cache.request_matcher import BYPASS_HEADERS, CAPTURED_HEADERS
from hexhub.runtime.telemetry import tracing
from hexhub.sites import repo_mirror
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.mirrors import mirroring
from tests.hexhub.raw import wire
from tests.support.packages import docs_archive, tarball
from tests.support.polling import eventually

pytestmark = pytest.mark.extended

PATH = "/packages/acorn"
REQUEST = b"GET /packages/acorn HTTP/1.1\r\nHost: hub\r\nUser-Agent: x\r\n\r\n"


@pytest.fixture
def hits(monkeypatch):
    """The actor of each cache hit."""
    actors, record = [], CacheLookup.record

    def recording(self, hit):
        actors.append(hit[2] and hit[2].actor)
        record(self, hit)

    monkeypatch.setattr("hexhub.http.response_cache.lookup.RELEARN_AFTER", 1)
    monkeypatch.setattr(CacheLookup, "record", recording)
    return actors


@pytest.fixture
async def owner(tmp_path):
    async with hubs.running(tmp_path) as hub:
        mara = await hub.user("mara")
        await hub.organization("acme", mara)
        docs = docs_archive({"index.html": b"<p>Docs</p>" * 200, "app.css": b"p {}"})
        for name, prefix in (("acorn", ""), ("hidden", "/repos/acme")):
            await mara.request(
                "POST", f"/api{prefix}/publish", data=tarball(name, "1.0.0", {"a": b"x"})
            )
            await mara.request(
                "POST", f"/api{prefix}/packages/{name}/releases/1.0.0/docs", data=docs
            )
        yield mara
        assert not hub.faults


async def get(connection, path=PATH, /, **headers):
    connection.head("GET", path, **headers)
    return await connection.read_response()


async def test_unknown_headers_do_not_bypass_the_cache(owner, hits):
    shapes = [
        {"X_Amzn_Trace_Id": "Root=1-67891233", "Cookie": "AWSALB=abc"},
        {"X_Request_ID": "f" * 32, "X_Scheme": "https"},
        {"x_request_id": "short", "cf_ipcity": "Zürich"},
        {"traceparent": f"00-{'1' * 32}-{'2' * 16}-01"},
        {"Content_Type": "application/json", "Content_Length": "0", "te": ""},
    ]
    async with wire(owner.hub.url) as connection:
        first = await get(connection)
        for headers in shapes:
            assert (await get(connection, **headers)).body == first.body
    assert len(hits) == len(shapes)


async def test_only_a_sampled_trace_bypasses_the_cache(tmp_path, hits, monkeypatch):
    monkeypatch.setattr(tracing, "is_recording", lambda: True)
    async with hubs.running(tmp_path) as hub, wire(hub.url) as connection:
        for flags, expected in (("00", 0), ("00", 1), ("01", 1), ("03", 1), ("02", 2)):
            await get(connection, "/names", traceparent=f"00-{'1' * 32}-{'2' * 16}-{flags}")
            assert len(hits) == expected


@pytest.mark.parametrize("chunked", [False, True])
async def test_caching_resumes_after_a_body_and_never_inside_it(owner, hits, chunked):
    async with wire(owner.hub.url) as connection:
        await get(connection)
        if chunked:
            connection.head("POST", "/nothing", transfer_encoding="chunked")
            connection.send(b"%x\r\n" % len(REQUEST))
        else:
            connection.head("POST", "/nothing", content_length=str(len(REQUEST)))
        assert (await connection.read_response()).status == 404  # before the body arrives
        connection.send(REQUEST)
        assert await connection.silent()
        if chunked:
            connection.send(b"\r\n0\r\n\r\n")
            assert await connection.silent()
        assert hits == []
        connection.send(REQUEST)
        assert (await connection.read_response()).status == 200
        assert len(hits) == 1


async def test_a_request_id_cannot_alter_the_cached_response(owner, hits):
    async with wire(owner.hub.url) as connection:
        await get(connection, x_request_id="application/octet-stream")
        second = await get(connection)
    assert len(hits) == 1
    assert second.headers["Content-Type"] == "application/octet-stream"
    assert re.fullmatch("[0-9a-f]{32}", second.headers["X-Request-Id"])


async def test_keys_share_a_private_response_but_not_the_permission(owner, hits):
    hub, path = owner.hub, "/repos/acme/packages/hidden"
    nils = await hub.user("nils")
    await hub.organization("other", nils)
    await owner.get(path)
    assert (await nils.get("/repos/other/names")).status == 200
    for caller in (nils, hub.nobody):
        assert (await caller.get(path)).status == 404
    await owner.request("POST", "/api/orgs/acme/members", json={"name": "nils", "role": "read"})
    await owner.get(path)
    assert (await nils.get("/repos/acme/names")).status == 200
    hits.clear()
    assert (await nils.get(path)).status == 200
    assert hits == ["nils"]
    await owner.request("DELETE", "/api/orgs/acme/members/nils")
    await owner.get(path)
    assert (await nils.get(path)).status == 404


async def test_private_docs_are_cached_for_permitted_keys_only(owner, hits):
    path, stranger = "/repos/acme/docs/hidden/1.0.0/index.html", await owner.hub.user("nils")
    for _ in range(2):
        assert (await owner.get(path)).status == 200
        assert (await stranger.get(path)).status == 302
        assert (await owner.hub.nobody.get(path)).status == 302
    assert hits == ["mara"]


async def test_a_grant_expires(owner, hits):
    for _ in range(2):
        await owner.get("/repos/acme/packages/hidden")
    owner.hub.clock.ahead += timedelta(seconds=auth.GRANT_TTL_S)
    assert (await owner.get("/repos/acme/packages/hidden")).status == 200
    assert hits == ["mara"]


@pytest.mark.parametrize("credential", ["key", "docs token"])
async def test_private_responses_are_served_only_under_the_read_lease(
    owner, hits, monkeypatch, credential
):
    hub, caller, path = owner.hub, owner, "/repos/acme/docs/hidden/1.0.0/"
    if credential == "docs token":
        await hub.user("nils", password="a long test password")
        await owner.request("POST", "/api/orgs/acme/members", json={"name": "nils", "role": "read"})
        browser = Browser(hub)
        await browser.sign_in("nils", "a long test password")
        caller, path = hub.nobody, urlsplit((await browser.get(path)).location).path
    for _ in range(2):
        await caller.get(path)
    assert len(hits) == 1
    monkeypatch.setattr(type(hub.hub.store), "lease_valid", False)
    assert (await caller.get(path)).status == 200  # the handler checks again
    assert len(hits) == 1


async def test_a_request_inside_an_unfinished_head_is_not_served(owner, hits):
    async with wire(owner.hub.url) as connection:
        await get(connection)
        connection.send(b"GET /nothing HTTP/1.1\r\nX-Note: ")
        assert await connection.silent()
        connection.send(REQUEST)
        assert (await connection.read_response()).status == 404
    assert hits == []


def test_the_token_of_private_docs_is_not_logged():
    assert "secret" not in RequestLog.fields("GET", "", "/repos/a/docs/b/~1.secret/x.html", 200)


async def test_a_mirrored_file_is_cached_while_it_is_fresh(tmp_path, upstream_keys, hits):
    async with mirroring(tmp_path, upstream_keys, use_cache=True) as pair:
        await pair.publish("pine", "1.0.0")
        mirror = pair.hub.hub.mirror
        await pair.get("/packages/pine")
        await eventually(lambda: not mirror.cache.under_way)
        await mirror.index._flushing  # writing the row invalidates the cached response
        await pair.get("/packages/pine")
        hits.clear()
        pair.hub.clock.ahead += timedelta(seconds=20)
        assert int((await pair.get("/packages/pine")).headers["Age"]) >= 20
        assert len(hits) == 1
        mirror.cache.evict("packages/pine")
        assert (await pair.get("/packages/pine")).headers["X-Cache"] == "MISS"
        await pair.get("/packages/pine")
        pair.hub.clock.ahead += timedelta(seconds=61)
        assert (await pair.get("/packages/pine")).headers["X-Cache"] == "STALE"


async def test_publishing_a_name_invalidates_its_capitalized_upstream_namesake(owner):
    hub = owner.hub.hub
    mirror = SimpleNamespace(cached=SimpleNamespace(key=str))
    stamp = repo_mirror._stamp(SimpleNamespace(hub=hub), mirror, "Pine", "packages/Pine")
    assert hub.topics.is_current(stamp)
    package = tarball("pine", "1.0.0", {"a": b"x"})
    await owner.request("POST", "/api/repos/acme/publish", data=package)
    assert not hub.topics.is_current(stamp)


async def test_metrics_name_the_reason_of_each_bypass(owner):
    async def results():
        text = (await owner.hub.nobody.get("/metrics")).body.decode()
        found = re.findall(r'response_cache_requests_total\{result="(\w+)"\} (\d+)', text)
        return Counter({result: int(count) for result, count in found})

    before = await results()
    async with wire(owner.hub.url) as connection:
        for headers in ({}, {}, {"range": "bytes=0-"}, {"connection": "close"}):
            await get(connection, **headers)
    expected = Counter(miss=1, hit=1, header=1, no_keepalive=1, uncacheable=1)
    assert await results() - before == expected


class RecordedHeaders:
    """Supports lookups by name only, so a handler that iterates over all headers fails the test."""

    def __init__(self, headers, names):
        self.headers, self.names = headers, names

    def get(self, name, default=None):
        self.names.add(name.lower())
        return self.headers.get(name, default)

    def getall(self, name, default):
        self.names.add(name.lower())
        return self.headers.getall(name, default)

    def __contains__(self, name):
        return self.get(name) is not None


@pytest.mark.release
async def test_the_cache_accounts_for_every_header_that_cacheable_handlers_read(
    owner, tmp_path, upstream_keys, monkeypatch
):
    """Requests every GET route, so a handler that becomes cacheable is covered automatically."""
    read, cacheable, routes, handle = set(), set(), set(), dispatch.Dispatcher._dispatch

    def headers(request):
        return RecordedHeaders(request._headers, request._cache.setdefault("read", set()))

    async def recording(self, call):
        routes.update(route.pattern for route in self._router.routes if route.method == "GET")
        response = await handle(self, call)
        if call.cache_terms is not None:
            cacheable.add(call.route.pattern)
            read.update(call.request.headers.names)
        return response

    async with mirroring(tmp_path / "mirror", upstream_keys, use_cache=True) as pair:
        await pair.publish("pine", "1.0.0")
        monkeypatch.setattr(BaseRequest, "headers", property(headers))
        monkeypatch.setattr(dispatch.Dispatcher, "_dispatch", recording)
        for path in ["/packages/pine", "/repo/packages/pine", "/tarballs/pine-1.0.0.tar"] * 2:
            await pair.get(path)
    for pattern in sorted(routes):
        name, caller = (
            ("hidden", owner) if "{repository}" in pattern else ("acorn", owner.hub.nobody)
        )
        values = {"repository": "acme", "version": "1.0.0", "rest*": "index.html"}
        values["file"] = f"{name}-1.0.0.tar" + (".gz" if "/docs/" in pattern else "")
        parts = (values.get(p[1:-1], name) if p.startswith("{") else p for p in pattern.split("/"))
        await caller.get("/".join(parts) or "/")
    assert cacheable >= {"/api/packages/{name}", "/repos/{repository}/docs/{name}/{rest*}"}
    assert read >= {"authorization", "cookie", "range"}
    assert read <= {*CAPTURED_HEADERS, *BYPASS_HEADERS}
