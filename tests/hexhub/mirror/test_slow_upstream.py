"""A slow upstream, priority for cache misses, and work that concurrent requests share."""

import asyncio
from collections import Counter
from contextlib import ExitStack
from dataclasses import replace
from datetime import timedelta

import pytest

from hexhub.domain.rules.known_package import State
from hexhub.mirror.client.connection_slots import ConnectionSlots
from hexhub.services.repositories import signing
from tests.hexhub import hubs
from tests.hexhub.mirror.registry.upstream_staff import Staff
from tests.hexhub.mirrors import mirror_settings, mirroring
from tests.support.polling import eventually

pytestmark = pytest.mark.extended

NAMES = [f"p{number}" for number in range(6)]


async def cache_all(pair):
    for name in NAMES:
        await pair.publish(name, "1.0.0")
        await pair.get(f"/packages/{name}")
    await eventually(lambda: pair.hub.hub.mirror.cache.under_way == 0)
    pair.hub.clock.ahead = timedelta(hours=1)


async def test_cached_files_are_served_without_waiting_while_the_upstream_is_slow(
    pair, monkeypatch
):
    await cache_all(pair)
    mirror = pair.hub.hub.mirror
    pair.shorten_wait()
    pair.between.hold()
    await asyncio.gather(*(pair.get(f"/packages/{name}") for name in NAMES[:3]))
    await eventually(lambda: mirror.upstream.is_slow("repo"))
    with monkeypatch.context() as patch:
        patch.setattr("hexhub.mirror.cache.file_cache.wait_for", None)
        response = await pair.get("/packages/p3")
    assert (response.status, response.headers["X-Cache"]) == (200, "STALE")
    await eventually(lambda: pair.between.requests["/packages/p3"] == 2)

    pair.hub.timings.slow_upstream_min_s = 60
    pair.between.gate.set()
    await eventually(lambda: mirror.cache.under_way == 0)
    await pair.get("/packages/p4")
    await eventually(lambda: not mirror.upstream.is_slow("repo"))


async def test_miss_is_requested_while_revalidations_are_queued(tmp_path, upstream_keys):
    async with mirroring(tmp_path, upstream_keys, hexhub_upstream_connections="4") as pair:
        await pair.publish("pine", "1.0.0")
        await cache_all(pair)
        before = pair.between.total
        pair.shorten_wait()
        pair.between.hold()
        await asyncio.gather(*(pair.get(f"/packages/{name}") for name in NAMES))
        miss = asyncio.create_task(pair.get("/packages/pine"))
        await eventually(lambda: pair.between.total == before + 4)
        assert pair.between.requests["/packages/pine"] == 1
        pair.between.gate.set()
        assert (await miss).status == 200


async def test_slots_admit_urgent_requests_first_and_survive_cancellation():
    slots, order = ConnectionSlots(1), []

    async def request(name, urgent):
        async with slots.hold("urgent" if urgent else "background"):
            order.append(name)

    async with slots.hold("background"):
        waiting = [("revalidation", False), ("admitted", True), ("queued", True), ("miss", True)]
        tasks = [asyncio.create_task(request(*each)) for each in waiting]
        await asyncio.sleep(0)
        tasks[2].cancel()
    tasks[1].cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    assert order == ["miss", "revalidation"]


async def test_forbidden_revalidation_counts_as_failed(pair):
    await cache_all(pair)
    pair.between.fault = "403"
    copy, _ = await pair.hub.hub.mirror.package("p0")
    assert (copy.state, copy.failed) == ("stale", True)


@pytest.mark.parametrize("path", ["/repo/packages/pine", "/repo/versions"])
async def test_concurrent_requests_after_a_restart_share_their_work(
    pair, tmp_path, upstream_keys, monkeypatch, path
):
    await pair.publish("pine", "1.0.0")
    settings = mirror_settings(pair.between, upstream_keys)
    async with hubs.running(tmp_path / "restarted", **settings) as hub:
        await hub.nobody.get(path)
        await eventually(lambda: hub.hub.mirror.cache.under_way == 0)
    async with hubs.running(tmp_path / "restarted", **settings) as hub:
        calls, release, open_object = Counter(), asyncio.Event(), hub.hub.storage.open

        def count(owner, name):
            original = getattr(owner, name)

            def counted(*args, **kwargs):
                calls[name] += 1
                return original(*args, **kwargs)

            monkeypatch.setattr(owner, name, counted)

        async def open_later(checksum):
            calls["open"] += 1
            await release.wait()
            return await open_object(checksum)

        monkeypatch.setattr(hub.hub.storage, "open", open_later)
        count(signing, "sign")
        count(hub.hub.mirror.trust, "read")
        count(hub.hub.mirror.cache, "record_use")
        requests = asyncio.gather(*(hub.nobody.get(path) for _ in range(20)))
        await eventually(lambda: calls["record_use"] == 20)
        release.set()
        assert {response.status for response in await requests} == {200}
        assert (calls["open"], calls["sign"]) == (1, 1)
        assert 1 <= calls["read"] <= 2  # to decode the package, and to sign its payload


@pytest.mark.parametrize("version", [None, "1.0.1"])
async def test_removal_takes_effect_although_every_response_outlasts_the_client_wait(
    tmp_path, upstream_keys, version
):
    async with mirroring(tmp_path, upstream_keys, hexhub_upstream_polling="false") as pair:
        mirror = pair.hub.hub.mirror
        for name, each in (("pine", "1.0.0"), ("pine", "1.0.1"), ("oak", "1.0.0")):
            await pair.publish(name, each)
        pair.hub.clock.ahead = timedelta(days=3)
        for path in ("/names", "/versions", "/packages/pine"):
            assert (await pair.get(path)).status == 200
        await eventually(lambda: mirror.cache.under_way == 0)
        await Staff(pair).remove("pine", version)
        pair.hub.clock.ahead += timedelta(hours=1)
        mirror.upstream.adjust(replace(mirror.upstream.settings, wait_s=0.001))
        pair.between.latency_s = 0.05
        await pair.get("/packages/pine")
        await eventually(lambda: mirror.cache.under_way == 0)
        assert (await mirror.releases.cached("pine", "1.0.1")).state is State.REMOVED


async def test_slow_lists_alone_do_not_mark_the_upstream_as_slow(pair, monkeypatch):
    upstream = pair.hub.hub.mirror.upstream
    with monkeypatch.context() as patch, ExitStack() as requests:
        patch.setattr(pair.hub.timings, "slow_upstream_min_s", 0)
        upstream.adjust(replace(upstream.settings, wait_s=0))
        for _ in range(3):
            requests.enter_context(upstream.measure("repo", "names"))
        await asyncio.sleep(0.001)  # the timers are due first
        assert upstream.is_slow("repo")
    upstream.adjust(replace(upstream.settings, wait_s=60))
    for _ in range(2):
        await upstream.probe()
    await eventually(lambda: not upstream.is_slow("repo"))
    assert pair.between.requests["/public_key"] == 1


async def test_an_uncached_entry_does_not_use_up_the_wait_for_its_tarball(pair, monkeypatch):
    await pair.publish("pine", "1.0.0")
    mirror, had_entry = pair.hub.hub.mirror, []
    get = mirror.cache.get

    async def spy(path, *arguments, **options):
        if path.startswith("tarballs/"):
            had_entry.append(mirror.index.get("packages/pine") is not None)
        return await get(path, *arguments, **options)

    monkeypatch.setattr(mirror.cache, "get", spy)
    assert (await pair.get("/tarballs/pine-1.0.0.tar")).status == 200
    assert had_entry == [True, True]  # the download, and the lookup for the response cache
