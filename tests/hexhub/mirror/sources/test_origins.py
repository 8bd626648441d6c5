"""Retries, the circuit breaker and the limits for slow or oversized responses of an origin."""

import asyncio

import pytest

from hexhub.errors import Unreachable
from hexhub.formats.network import outbound_url
from hexhub.mirror.client.circuit import FAILURES_MAX
from hexhub.mirror.sources import files, git_relay
from tests.hexhub.mirror.sources.world import with_source
from tests.support.origins import Origin


@pytest.fixture
async def world(tmp_path):
    async with with_source(tmp_path, upstream_retry_delay="1") as world:
        world.origin.files["/acme/tool"] = b"tool"
        yield world


def fail_once(origin, *response):
    def respond(_):
        del origin.respond
        return response

    origin.respond = respond


async def test_a_server_error_is_retried(world):
    fail_once(world.origin, 503, {}, b"")
    assert (await world.get("acme/tool")).body == b"tool"


async def test_retry_after_suspends_requests_to_that_host_only(world):
    fail_once(world.origin, 429, {"Retry-After": "120"}, b"")
    assert (await world.get("acme/limited")).status == 503
    world.wait(60)
    assert (await world.get("acme/tool")).status == 503
    assert world.origin.requests["/acme/tool"] == 0
    with Origin(world.folder / "other").serve() as other:
        other.files["/acme/tool"] = b"other"
        await world.run("mirror", "source", "add", other.url)
        assert (await world.hub.nobody.get(f"/sources/{other.host}/acme/tool")).body == b"other"
    world.wait(61)
    assert (await world.get("acme/tool")).body == b"tool"


@pytest.mark.extended
@pytest.mark.parametrize(("failures", "status"), [(FAILURES_MAX - 1, 200), (FAILURES_MAX, 503)])
async def test_the_circuit_counts_requests_and_not_their_attempts(world, failures, status):
    world.origin.statuses["/acme/bad"] = 500
    for number in range(failures):
        assert (await world.get(f"acme/bad{number}")).status == 503
    assert (await world.get("acme/tool")).status == status


async def test_stalled_downloads_do_not_delay_another_host(world):
    mirror = world.hub.hub.sources.files
    for _ in range(files.CONCURRENCY):
        await mirror._slots["stalled.example"].acquire()
    assert (await world.get("acme/tool")).body == b"tool"


@pytest.mark.parametrize(
    ("rate", "is_ended"), [(files.RATE_MIN // 4, True), (files.RATE_MIN, False)]
)
async def test_a_download_below_the_minimum_rate_is_ended(world, rate, is_ended):
    async def chunks():
        for _ in range(100):
            world.wait(1)
            yield b"x" * rate

    async def receive():
        url = outbound_url.parse(f"{world.origin.url}/acme/tool")
        return [each async for each in world.hub.hub.sources.files._require_rate(url, chunks())]

    (result,) = await asyncio.gather(receive(), return_exceptions=True)
    assert isinstance(result, Unreachable) == is_ended


async def test_an_oversized_ref_list_is_refused(world, monkeypatch):
    monkeypatch.setattr(git_relay, "LISTING_MAX", 1000)
    origin = world.origin.repository("acme/lib")
    origin.commit({"a": b""})
    for letter in "abcde":
        origin.git("tag", letter * 200)
    assert "ref list exceeds" in await world.git("ls-remote", world.url("acme/lib"), check=False)


async def test_parallel_requests_succeed_after_a_suspension(world):
    fail_once(world.origin, 503, {"Retry-After": "100"}, b"")
    assert (await world.get("acme/limited")).status == 503
    world.wait(3600)
    paths = [f"acme/{number}" for number in range(4)]
    world.origin.files |= {f"/{each}": b"file" for each in paths}
    assert [each.status for each in await asyncio.gather(*map(world.get, paths))] == [200] * 4


async def test_the_rate_limit_of_a_redirect_target_does_not_suspend_the_source(world):
    with Origin(world.folder / "other").serve() as other:
        await world.run("mirror", "source", "add", other.url)
        fail_once(other, 429, {"Retry-After": "120"}, b"")
        world.origin.redirects["/acme/asset"] = f"{other.url}/asset"
        assert (await world.get("acme/asset")).status == 503
    assert (await world.get("acme/tool")).body == b"tool"
