"""The proxy for external README images, and its SSRF protection."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta

import pytest
from aiohttp import web

from hexhub.errors import NotFound
from hexhub.runtime.outbound.http_client import is_public
from hexhub.services.repositories import image_proxy
from hexhub.services.repositories.image_proxy import ImageProxy

PNG = b"\x89PNG\r\n\x1a\n" + bytes(100)
SVG = b'<svg xmlns="http://www.w3.org/2000/svg"><text>passing</text></svg>'


class ImageHost:
    """A web server of somebody else, on loopback."""

    def __init__(self) -> None:
        self.asked: Counter[str] = Counter()
        self.answers = {
            "/a.png": (PNG, "image/png"),
            "/badge.svg": (SVG, "image/svg+xml; charset=utf-8"),
            "/page": (b"<h1>Secret</h1>", "text/html"),
            "/lies.png": (b"<h1>Secret</h1>", "image/png"),
            "/large.png": (PNG + bytes(image_proxy.SIZE_MAX), "image/png"),
            "/script.svg": (SVG.replace(b"<text", b"<script>1</script><text"), "image/svg+xml"),
            "/handler.svg": (SVG.replace(b"<text", b"<text onload='1'"), "image/svg+xml"),
        }
        self.redirects: dict[str, str] = {"/moved.png": "/a.png", "/round.png": "/round.png"}
        self.headers: dict[str, str] = {}
        self.port = 0

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    async def answer(self, request: web.BaseRequest) -> web.StreamResponse:
        self.asked[request.path] += 1
        self.headers = dict(request.headers)
        if request.path in self.redirects:
            return web.Response(status=302, headers={"Location": self.redirects[request.path]})
        if request.path not in self.answers:
            return web.Response(status=404)
        body, content_type = self.answers[request.path]
        return web.Response(body=body, headers={"Content-Type": content_type})


@pytest.fixture
async def image_host(aiohttp_raw_server) -> ImageHost:
    instance = ImageHost()
    instance.port = (await aiohttp_raw_server(instance.answer)).port
    return instance


class Clock:
    ahead = timedelta()

    def __call__(self) -> datetime:
        return datetime(2026, 5, 4, tzinfo=UTC) + self.ahead


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
async def fetcher(image_host: ImageHost, clock: Clock) -> AsyncIterator[ImageProxy]:
    """One for which loopback is a public network."""
    instance = ImageProxy(
        clock,
        enabled=True,
        user_agent="test",
        allowed=lambda address: address == "127.0.0.1",
        ports=(image_host.port, 80),
    )
    yield instance
    await instance.close()


async def test_an_image_is_fetched_once_and_cached(
    fetcher: ImageProxy, image_host: ImageHost
) -> None:
    found = await asyncio.gather(*(fetcher.get(f"{image_host.url}/a.png") for _ in range(5)))
    assert {each.body for each in found} == {PNG}
    assert found[0].content_type == "image/png"
    await fetcher.get(f"{image_host.url}/a.png")
    assert image_host.asked["/a.png"] == 1
    assert (await fetcher.get(f"{image_host.url}/badge.svg")).content_type == "image/svg+xml"
    assert (await fetcher.get(f"{image_host.url}/moved.png")).body == PNG
    assert not {"Cookie", "Authorization", "Referer"} & set(image_host.headers)


@pytest.mark.parametrize(
    "path",
    [
        "/page",
        "/lies.png",
        "/large.png",
        "/script.svg",
        "/handler.svg",
        "/round.png",
        "/missing.png",
    ],
)
async def test_an_invalid_image_is_rejected_and_the_failure_is_cached(
    fetcher: ImageProxy, image_host: ImageHost, path: str
) -> None:
    with pytest.raises(NotFound):
        await fetcher.get(image_host.url + path)
    request_count = image_host.asked[path]
    assert request_count >= 1
    with pytest.raises(NotFound):
        await fetcher.get(image_host.url + path)
    assert image_host.asked[path] == request_count


async def test_a_cached_image_is_served_after_its_origin_deletes_it(
    fetcher: ImageProxy, image_host: ImageHost, clock: Clock
) -> None:
    await fetcher.get(f"{image_host.url}/a.png")
    del image_host.answers["/a.png"]
    clock.ahead = timedelta(hours=2)
    assert (await fetcher.get(f"{image_host.url}/a.png")).body == PNG
    assert image_host.asked["/a.png"] == 2


@pytest.fixture
def little_memory(monkeypatch):
    monkeypatch.setattr(image_proxy, "MEMORY_MAX", 1500)


@pytest.mark.usefixtures("little_memory")
async def test_the_image_cache_evicts_its_oldest_entries(
    fetcher: ImageProxy, image_host: ImageHost
) -> None:
    for number in range(4):
        await fetcher.get(f"{image_host.url}/a.png?{number}")
    await fetcher.get(f"{image_host.url}/a.png?3")
    assert image_host.asked["/a.png"] == 4
    await fetcher.get(f"{image_host.url}/a.png?0")
    assert image_host.asked["/a.png"] == 5


@pytest.mark.extended
@pytest.mark.parametrize(
    "address",
    [
        "http://{host}:1/a.png",
        "http://me:secret@{here}/a.png",
        "ftp://{here}/a.png",
        "file:///etc/passwd",
        "http://[::1]:{port}/a.png",
        "http://[::ffff:127.0.0.1]:{port}/a.png",
        "http://127.0.0.2:{port}/a.png",
        "http://127.2:{port}/a.png",
        "http://2130706434:{port}/a.png",
        "http://0x7f000002:{port}/a.png",
        "{here}",
        "http://{here}/" + "a" * 3000,
        "http://[",
        "http://\0/",
    ],
)
async def test_disallowed_urls_and_redirects_are_not_fetched(
    fetcher: ImageProxy, image_host: ImageHost, address: str
) -> None:
    port = str(image_host.port)
    address = address.replace("{here}", f"127.0.0.1:{port}").replace("{port}", port)
    with pytest.raises(NotFound):
        await fetcher.get(address.replace("{host}", "127.0.0.1"))
    image_host.redirects["/away.png"] = address
    with pytest.raises(NotFound):
        await fetcher.get(f"{image_host.url}/away.png")
    assert set(image_host.asked) == {"/away.png"}


async def test_loopback_addresses_are_not_fetched(image_host: ImageHost, clock: Clock) -> None:
    instance = ImageProxy(clock, enabled=True, user_agent="test", ports=(image_host.port,))
    for host in ("127.0.0.1", "localhost", "127.1", "0.0.0.0", "[::]"):
        with pytest.raises(NotFound):
            await instance.get(f"http://{host}:{image_host.port}/a.png")
    await instance.close()
    assert not image_host.asked


async def test_a_disabled_image_proxy_sends_no_request(image_host: ImageHost, clock: Clock) -> None:
    instance = ImageProxy(
        clock, enabled=False, user_agent="test", allowed=lambda _: True, ports=(image_host.port,)
    )
    with pytest.raises(NotFound):
        await instance.get(f"{image_host.url}/a.png")
    await instance.close()
    assert not image_host.asked


async def test_a_proxy_is_used_where_the_environment_names_one(
    fetcher: ImageProxy, image_host: ImageHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The proxy may know names that this machine does not; names of this network stay refused."""
    monkeypatch.setenv("http_proxy", image_host.url)
    assert (await fetcher.get("http://pictures.invalid/a.png")).body == PNG
    assert image_host.headers["Host"] == "pictures.invalid"
    with pytest.raises(NotFound):
        await fetcher.get("http://127.0.0.2/a.png")
    assert sum(image_host.asked.values()) == 1


@pytest.mark.parametrize(
    ("address", "public"),
    [
        ("93.184.216.34", True),
        ("2606:2800:220:1:248:1893:25c8:1946", True),
        ("10.0.0.1", False),
        ("100.64.0.1", False),
        ("169.254.169.254", False),
        ("192.168.1.1", False),
        ("224.0.0.1", False),
        ("0.0.0.0", False),
        ("::1", False),
        ("fe80::1%eth0", False),
        ("fd00::1", False),
        ("::ffff:10.0.0.1", False),
        ("64:ff9b::a00:1", False),
        ("2002:a00:1::", False),
        ("no address", False),
    ],
)
def test_only_globally_routable_addresses_are_public(address: str, public: bool) -> None:
    assert is_public(address) == public
