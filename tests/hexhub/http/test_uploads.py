"""Uploads: size limits, `Expect`, encodings and timeouts."""

from __future__ import annotations

import asyncio
import gzip
import random
from pathlib import Path

import pytest
import pytest_asyncio

from hexhub.http import bodies
from tests.hexhub import hubs
from tests.hexhub.hubs import ERLANG, Person, TestHub
from tests.hexhub.packages import docs, package
from tests.hexhub.raw import Wire, wire
from tests.hexhub.shared_hub import hub as hub, mara as mara
from tests.support.packages import tarball
from tests.support.polling import eventually

pytestmark = pytest.mark.asyncio(loop_scope="module")

OCTETS = "application/octet-stream"
NAMED = "/api/packages/acorn/releases"
UNNAMED = "/api/publish"
DOCS = "/api/packages/acorn/releases/1.0.0/docs"
MIB = 1024 * 1024
TOO_BIG = "too big: at most 16 MB (HEXHUB_PACKAGE_SIZE of the hub)"
REBAR3_AGENT = "hex_core/0.12.1 rebar3/3.24.0 (httpc) (OTP/27) (erts/15.0)"


@pytest_asyncio.fixture(scope="module", loop_scope="module", autouse=True)
async def acorn(mara: Person) -> None:
    """A package."""
    assert (await mara.publish(package("acorn"))).status == 201


def _send_upload_headers(
    connection: Wire, path: str, caller: Person | None, **headers: str
) -> None:
    sent = {"expect": "100-continue", "content_type": OCTETS} | headers
    if caller is not None:
        sent["authorization"] = caller.authorization or ""
    connection.head("POST", path, **sent)


@pytest.mark.parametrize(
    ("path", "body", "status"),
    [
        (f"{NAMED}?replace=true", package("acorn"), 200),
        (UNNAMED, package("acorn", "1.1.0"), 201),
        (DOCS, docs(), 201),
    ],
)
async def test_expect_continue_receives_100_before_the_upload(
    hub: TestHub, mara: Person, path: str, body: bytes, status: int
) -> None:
    async with wire(hub.url) as connection:
        _send_upload_headers(connection, path, mara, content_length=str(len(body)))
        assert (await connection.read_response()).status == 100
        connection.send(body)
        assert (await connection.read_response()).status == status


@pytest.mark.extended
@pytest.mark.parametrize(
    ("path", "who", "status"),
    [
        (NAMED, "nobody", 401),
        (NAMED, "wrong", 401),
        (NAMED, "reader", 401),
        (NAMED, "stranger", 403),
        (NAMED, "unverified", 403),
        (DOCS, "nobody", 403),
        (DOCS, "reader", 401),
        (DOCS, "stranger", 403),
        ("/api/packages/acorn/releases/9.9.9/docs", "mara", 404),
        ("/api/packages/unknown/releases/1.0.0/docs", "mara", 404),
        ("/api/packages/acorn/releases/nine/docs", "mara", 400),
        (UNNAMED, "wrong", 401),
        ("/api/nothing", "mara", 404),
    ],
)
async def test_an_unauthorized_upload_is_rejected_before_its_body(
    hub: TestHub, mara: Person, path: str, who: str, status: int
) -> None:
    callers = {
        "nobody": None,
        "mara": mara,
        "wrong": Person(hub, None, "0" * 32),
        "reader": await hub.key("mara", "api:read"),
        "stranger": await _person(hub, "otto"),
        "unverified": await _person(hub, "lena", verified=False),
    }
    async with wire(hub.url) as connection:
        _send_upload_headers(connection, path, callers[who], content_length="1000", accept=ERLANG)
        response = await connection.read_response()
        assert response.status == status
        assert response.value["status"] == status
        assert response.headers["Connection"] == "close"
        assert await connection.closed()


async def _person(hub: TestHub, name: str, *, verified: bool = True) -> Person:
    if (await hub.nobody.get(f"/api/users/{name}")).status == 404:
        return await hub.user(name, verified=verified)
    return await hub.key(name, "api")


async def test_expect_continue_without_content_length_is_411(hub: TestHub, mara: Person) -> None:
    async with wire(hub.url) as connection:
        _send_upload_headers(connection, NAMED, mara, transfer_encoding="chunked")
        response = await connection.read_response()
        assert (response.status, response.value) == (411, {"status": 411, "message": None})
        assert await connection.closed()


async def test_an_announced_length_above_16_mib_is_refused_unread(
    hub: TestHub, mara: Person
) -> None:
    async with wire(hub.url) as connection:
        _send_upload_headers(connection, NAMED, mara, content_length=str(16 * MIB + 1))
        response = await connection.read_response()
        assert (response.status, response.errors) == (422, {"tar": TOO_BIG})
        assert await connection.closed()


@pytest.mark.parametrize("value", ["100-Continue", "something"])
async def test_other_expect_values_are_ignored(hub: TestHub, mara: Person, value: str) -> None:
    body = package("acorn")
    async with wire(hub.url) as connection:
        _send_upload_headers(
            connection, f"{NAMED}?replace=true", mara, content_length=str(len(body)), expect=value
        )
        connection.send(body)
        assert (await connection.read_response()).status == 200


CADDY = {"x_forwarded_for": "127.0.0.1", "accept_encoding": "gzip"}


@pytest.mark.parametrize(
    ("headers", "statuses"), [(CADDY, [200]), ({"x_forwarded_for": "127.0.0.1"}, [100, 200])]
)
async def test_100_continue_is_omitted_only_for_a_proxy_that_sends_its_own(
    hub, mara, headers, statuses
):
    body, path = package("acorn"), f"{NAMED}?replace=true"
    async with wire(hub.url) as connection:
        _send_upload_headers(connection, path, mara, content_length=str(len(body)), **headers)
        connection.send(body)
        assert [(await connection.read_response()).status for _ in statuses] == statuses


@pytest.mark.release
async def test_a_proxy_that_withholds_the_body_still_receives_100_continue(hub, mara):
    body, path = package("acorn"), f"{NAMED}?replace=true"
    async with wire(hub.url) as connection:
        _send_upload_headers(connection, path, mara, content_length=str(len(body)), **CADDY)
        assert (await connection.read_response()).status == 100
        connection.send(body)
        assert (await connection.read_response()).status == 200


async def test_a_refusal_does_not_directly_follow_a_proxys_100_continue(hub):
    async with wire(hub.url) as connection:
        connection.head("POST", NAMED, content_length="1000", x_forwarded_for="127.0.0.1")
        assert await connection.silent()
        connection.send(b"x")
        assert (await connection.read_response()).status == 401


async def test_no_100_continue_is_sent_without_expect(hub: TestHub, mara: Person) -> None:
    body = package("acorn")
    async with wire(hub.url) as connection:
        connection.head(
            "POST",
            f"{NAMED}?replace=true",
            authorization=mara.authorization or "",
            content_length=str(len(body)),
        )
        assert await connection.silent()
        connection.send(body)
        assert (await connection.read_response()).status == 200


async def test_the_duplicate_content_type_from_gleam_is_accepted(
    hub: TestHub, mara: Person
) -> None:
    """As it sends a release and its documentation, one after the other."""
    async with wire(hub.url) as connection:
        for path, body in ((UNNAMED, package("acorn", "1.2.0")), (DOCS, docs())):
            connection.head(
                "POST",
                path,
                authorization=mara.authorization or "",
                Content_type="application/json",
                content_type="application/x-tar",
                content_length=str(len(body)),
            )
            connection.send(body)
            assert (await connection.read_response()).status == 201


@pytest.mark.parametrize("path", [NAMED, UNNAMED, DOCS])
async def test_more_than_20_mib_is_a_validation_error(mara: Person, path: str) -> None:
    """Not a 413, which rebar3's plugin prints as success."""
    response = await mara.post(path, data=bytes(20 * MIB + 1))
    assert (response.status, response.errors) == (422, {"tar": TOO_BIG})


async def test_a_body_in_chunks_is_bounded_while_it_is_read(hub: TestHub, mara: Person) -> None:
    async with wire(hub.url) as connection:
        connection.head(
            "POST", NAMED, authorization=mara.authorization or "", transfer_encoding="chunked"
        )
        chunk = bytes(MIB)
        for _ in range(21):
            connection.send(f"{len(chunk):x}\r\n".encode() + chunk + b"\r\n")
        response = await connection.read_response()
        assert (response.status, response.errors) == (422, {"tar": TOO_BIG})


async def test_a_tarball_above_16_mib_is_refused(mara: Person) -> None:
    response = await mara.post(NAMED, data=bytes(16 * MIB + 1))
    assert (response.status, response.errors) == (422, {"tar": TOO_BIG})


@pytest.mark.extended
async def test_the_package_size_limit_is_configurable(tmp_path: Path) -> None:
    """For packages and their documentation, in both directions."""
    async with hubs.running(tmp_path, hexhub_package_size="17M") as hub:
        mara = await hub.user("mara")
        noise = random.Random(7).randbytes(16 * MIB + 1000)
        big = tarball("acorn", "1.0.0", {"mix.exs": b"", "priv/noise": noise})
        assert len(big) > 16 * MIB
        assert (await mara.post(NAMED, data=big)).status == 201
        assert (await hub.nobody.get("/tarballs/acorn-1.0.0.tar")).body == big
        response = await mara.post(NAMED, data=bytes(17 * MIB + 1))
        assert response.errors == {"tar": TOO_BIG.replace("16", "17")}


@pytest.mark.parametrize("encoding", ["gzip", "x-gzip", "deflate", "br", "identity"])
async def test_uploads_are_stored_unchanged_regardless_of_content_encoding(
    mara: Person, encoding: str
) -> None:
    body = docs(encoding)
    headers = {"Content-Encoding": encoding, "Content-Type": "application/x-tar"}
    response = await mara.post(DOCS, data=body, headers=headers)
    assert (response.status, response.body) == (201, b"")
    assert "Content-Type" not in response.headers
    assert (await mara.get("/docs/acorn-1.0.0.tar.gz")).body == body
    assert gzip.decompress(body)


@pytest.mark.parametrize(
    "content_type", ["application/x-tar", "text/plain", "application/gzip", ""]
)
async def test_uploads_may_have_any_content_type(mara: Person, content_type: str) -> None:
    response = await mara.post(
        f"{NAMED}?replace=true", data=package("acorn"), headers={"Content-Type": content_type}
    )
    assert response.status == 200


@pytest.mark.parametrize(
    "content_type", ["application/json", "application/vnd.hex+erlang", "application/vnd.api+json"]
)
async def test_a_tarball_with_a_structured_content_type_is_400(
    mara: Person, content_type: str
) -> None:
    response = await mara.post(NAMED, data=package("acorn"), headers={"Content-Type": content_type})
    assert response.status == 400


@pytest.fixture
def short_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Stalls that a test can wait for."""
    monkeypatch.setattr(bodies, "STALL_S", 0.1)


@pytest.mark.usefixtures("short_waits")
@pytest.mark.parametrize(
    ("path", "content_type"), [(NAMED, OCTETS), (DOCS, OCTETS), ("/api/keys", "application/json")]
)
async def test_a_client_that_stops_sending_gets_408(
    hub: TestHub, mara: Person, path: str, content_type: str
) -> None:
    async with wire(hub.url) as connection:
        connection.head(
            "POST",
            path,
            authorization=mara.authorization or "",
            content_type=content_type,
            content_length="1000",
        )
        connection.send(b"{" + bytes(10))
        response = await connection.read_response()
        assert (response.status, response.value["message"]) == (408, "Request timeout")
    assert _spooled(hub) == []


async def test_a_slow_upload_exceeds_the_total_body_timeout(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each wait is short enough, the whole is not."""
    monkeypatch.setattr(bodies, "BODY_S", 0.3)
    async with wire(hub.url) as connection:
        connection.head(
            "POST", NAMED, authorization=mara.authorization or "", content_length="1000"
        )
        for _ in range(100):
            connection.send(b"x")
            if not await connection.silent(0.02):
                break
        else:
            pytest.fail("the hub went on reading")
    assert _spooled(hub) == []


def _spooled(hub: TestHub) -> list[Path]:
    return list(hub.folder.glob("data/spool/*"))


@pytest.mark.usefixtures("short_waits")
async def test_an_upload_timeout_is_500_for_rebar3(hub: TestHub, mara: Person) -> None:
    async with wire(hub.url) as connection:
        connection.head(
            "POST",
            NAMED,
            authorization=mara.authorization or "",
            content_length="10",
            user_agent=REBAR3_AGENT,
        )
        response = await connection.read_response()
    assert (response.status, response.value) == (500, {"status": 408, "message": "Request timeout"})


@pytest.mark.parametrize(
    ("method", "path", "headers", "meant"),
    [
        ("POST", NAMED, {"Accept": "text/html"}, 406),
        ("POST", UNNAMED, {"Accept": "text/html"}, 406),
        ("POST", NAMED, {"Content-Type": "application/json"}, 400),
        ("DELETE", "/api/packages/acorn/releases/nine", {}, 400),
        ("PUT", "/api/packages/acorn/owners/mara", {"Content-Type": "application/json"}, 400),
        ("POST", f"{NAMED}/1.0.0/retire", {"Content-Type": "application/json"}, 400),
    ],
)
async def test_rebar3_gets_500_where_it_would_print_success(
    mara: Person, method: str, path: str, headers: dict[str, str], meant: int
) -> None:
    sent = {"User-Agent": REBAR3_AGENT} | headers
    body = b"{" if "Content-Type" in headers else None
    response = await mara.request(method, path, data=body, headers=sent)
    other = await mara.request(method, path, data=body, headers=headers)
    assert (response.status, response.value["status"]) == (500, meant)
    assert other.status == meant
    assert response.value == other.value


@pytest.mark.parametrize(
    ("method", "path", "headers", "status"),
    [
        ("GET", "/api/packages/acorn/releases/nine", {}, 400),
        ("GET", "/api/packages", {"Accept": "text/html"}, 406),
        ("POST", "/api/keys", {"Content-Type": "application/json"}, 400),
        ("POST", "/api/keys", {"Accept": "text/html"}, 406),
        ("POST", f"{NAMED}/1.0.0/retire", {}, 422),
    ],
)
async def test_rebar3_gets_the_plain_status_everywhere_else(
    mara: Person, method: str, path: str, headers: dict[str, str], status: int
) -> None:
    sent = {"User-Agent": REBAR3_AGENT} | headers
    body = b"{" if "Content-Type" in headers else None
    response = await mara.request(method, path, data=body, headers=sent)
    assert response.status == status


async def test_an_aborted_upload_leaves_no_spool_file(hub: TestHub, mara: Person) -> None:
    for path in (NAMED, DOCS, UNNAMED):
        async with wire(hub.url) as connection:
            connection.head(
                "POST", path, authorization=mara.authorization or "", content_length="5000000"
            )
            connection.send(bytes(3_000_000))
            await connection.writer.drain()
            connection.writer.transport.abort()
    assert (await mara.get("/api")).status == 200
    await eventually(lambda: _spooled(hub) == [])


async def test_a_waiting_upload_holds_one_read_and_is_then_published(hub, mara, monkeypatch):
    requests, turn, stream = [], asyncio.Event(), bodies.stream

    async def stream_later(request):
        requests.append(request)
        await turn.wait()
        async for chunk in stream(request):
            yield chunk

    monkeypatch.setattr(bodies, "stream", stream_later)
    body = tarball("beech", "1.0.0", {"mix.exs": b"# mix", "data": random.Random(1).randbytes(MIB)})
    publishing = asyncio.create_task(mara.publish(body))
    await eventually(lambda: requests and not requests[0].transport.is_reading())
    held = requests[0].content.total_bytes
    turn.set()

    assert (await publishing).status == 201
    assert held < 300_000


@pytest.mark.parametrize("pause_s", [0.0, 0.02], ids=["at once", "while it is read"])
async def test_a_malformed_chunk_is_400(hub: TestHub, mara: Person, pause_s: float) -> None:
    async with wire(hub.url) as connection:
        connection.head(
            "POST", NAMED, authorization=mara.authorization or "", transfer_encoding="chunked"
        )
        await asyncio.sleep(pause_s)
        connection.send(b"5\r\nhello\r\nzz\r\n")
        assert (await connection.read_response()).status == 400
    await eventually(lambda: _spooled(hub) == [])


@pytest.mark.parametrize("size", [2_000, 2_000_000])
async def test_a_form_encoded_upload_error_names_the_correct_content_type(
    mara: Person, size: int
) -> None:
    """As `curl --data-binary @acorn.tar` does without a header."""
    form = {"Content-Type": "application/x-www-form-urlencoded"}
    response = await mara.post("/api/publish", data=b"\xff" * size, headers=form)
    assert response.status in (400, 413)
    assert "Content-Type: application/octet-stream" in response.value["message"]
