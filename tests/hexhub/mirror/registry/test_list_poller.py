"""Polling of the upstream's signed lists, and the packages that they confirm."""

from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from hexhub.errors import Unavailable
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import registry as wire
from hexhub.mirror.cache.fetch_coordinator import ValidatedFile
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.releases.release_status import ReleaseStatuses
from tests.hexhub import hubs
from tests.hexhub.mirror.reservations import reserve_name as reserve
from tests.hexhub.mirrors import mirror_settings, mirroring
from tests.support.polling import eventually

pytestmark = pytest.mark.extended

PINE = "/packages/pine"
PATHS = [PINE, "/repo/packages/pine"]


def mirror_of(pair) -> Mirror:
    return pair.hub.hub.mirror


async def poll(pair, *, refresh=False, **later):
    mirror = mirror_of(pair)
    # A served file may still be in its fetch, which a refresh would join despite the later time.
    await eventually(lambda: mirror.cache.under_way == 0)
    pair.hub.clock.ahead += timedelta(**later)
    await mirror.poller.poll()
    if refresh:
        await mirror.refresher.run()
    await eventually(lambda: mirror.cache.under_way == 0)
    await mirror.index.flush()


async def upstream_body(pair, path=PINE):
    return (await pair.upstream.nobody.get(path)).body


@asynccontextmanager
async def with_pine(folder, keys, **settings):
    """A mirror that cached `pine` three days after its publication."""
    settings |= {"hexhub_upstream_wait": "60000"}
    async with mirroring(folder, keys, use_cache=True, **settings) as pair:
        for name in ("pine", "oak"):
            await pair.publish(name, "1.0.0")
        await pair.publish("pine", "1.0.1")
        pair.hub.clock.ahead = timedelta(days=3)
        assert (await pair.get(PINE)).status == 200
        await poll(pair, refresh=True)
        yield pair


@pytest.fixture
async def polled(tmp_path, upstream_keys):
    async with with_pine(tmp_path, upstream_keys) as pair:
        yield pair


@pytest.mark.parametrize("path", PATHS)
async def test_confirmed_package_is_served_without_a_request_after_a_weekend(polled, path):
    await poll(polled, days=3, refresh=True)
    await poll(polled, minutes=45)
    response = await polled.get(path)
    assert response.headers["X-Cache"] == "HIT"
    assert int(response.headers["Age"]) < 90
    assert polled.between.requests[PINE] == 2


@pytest.mark.parametrize("path", PATHS)
async def test_polls_renew_the_cached_response_until_they_fail(polled, path, monkeypatch):
    await polled.get(path)
    with monkeypatch.context() as patch:
        patch.setattr(ReleaseStatuses, "_find", None)  # the handler must not run
        await poll(polled, minutes=45)
        response = await polled.get(path)
    assert response.status == 200
    assert int(response.headers["Age"]) < 90
    polled.between.fault = "503"
    await poll(polled, seconds=91)
    assert (await polled.get(path)).headers["X-Cache"] == "STALE"


async def test_the_first_download_starts_a_poll_immediately(tmp_path, upstream_keys):
    async with mirroring(tmp_path, upstream_keys) as pair:
        await pair.publish("pine", "1.0.0")
        poller, tasks = mirror_of(pair).poller, pair.hub.hub.tasks
        async with tasks.running([replace(poller.task(), interval_s=86_400)]):
            await tasks.run_until_idle()
            assert not poller.is_current
            for _ in range(3):
                await pair.get(PINE)
                await tasks.run_until_idle()
                assert (poller.is_current, pair.between.requests["/versions"]) == (True, 1)


async def test_unchanged_poll_costs_two_conditional_requests_and_no_write(polled):
    await poll(polled, seconds=30, refresh=True)
    applied, before = polled.hub.hub.store.applied, len(polled.between.statuses)
    await poll(polled, minutes=45, refresh=True)
    assert polled.between.statuses[before:] == [("/names", 304), ("/versions", 304)]
    await poll(polled, hours=5, refresh=True)
    assert polled.between.statuses[-1] == (PINE, 304)
    assert polled.hub.hub.store.applied == applied


async def test_unchanged_list_with_another_etag_costs_no_write(polled):
    applied = polled.hub.hub.store.applied
    polled.between.replayed["/versions"] = await upstream_body(polled, "/versions")
    await poll(polled, seconds=30)
    assert polled.between.statuses[-1] == ("/versions", 200)
    assert polled.hub.hub.store.applied == applied


async def release(pair):
    await pair.publish("pine", "1.1.0")


async def retirement(pair):
    retired = {"reason": "security", "message": "a flaw"}
    response = await pair.author.post("/api/packages/pine/releases/1.0.0/retire", retired)
    assert response.status == 204


async def removal(pair):
    assert (await pair.author.delete("/api/packages/pine/releases/1.0.1")).status == 204


@pytest.mark.parametrize("change", [release, retirement, removal])
@pytest.mark.parametrize("refresh", [True, False])
async def test_upstream_change_takes_effect_within_two_minutes(polled, change, refresh):
    old = (await polled.get(PINE)).body
    await change(polled)
    await poll(polled, seconds=121, refresh=refresh)
    assert polled.between.requests[PINE] == 1 + refresh
    assert (await polled.get(PINE)).body == await upstream_body(polled) != old


async def test_removed_package_is_evicted_without_a_client_request(polled):
    for version in ("1.0.1", "1.0.0"):
        await polled.author.delete(f"/api/packages/pine/releases/{version}")
    await poll(polled, seconds=30, refresh=True)
    assert mirror_of(polled).index.get("packages/pine") is None
    assert (await polled.get(PINE)).status == 404


async def test_lists_that_disagree_confirm_nothing(polled, upstream_keys):
    key = signing_key.load_private_key(upstream_keys[0].read_bytes())
    names = wire.decode_names(
        wire.unseal(await upstream_body(polled, "/names"), key.public_key(), size_max=1 << 20)
    )
    rest = [entry for entry in names.packages if entry.name != "pine"]
    polled.between.replayed["/names"] = wire.seal(wire.encode_names("hexpm", rest), key)
    await poll(polled, hours=1)
    assert (await polled.get(PINE)).headers["X-Cache"] == "REVALIDATED"


async def test_lists_that_go_back_in_time_expire(polled):
    old = await upstream_body(polled, "/names")
    polled.upstream.clock.ahead = timedelta(hours=1)
    await polled.publish("oak", "2.0.0")
    await poll(polled, seconds=30)
    polled.between.replayed["/names"] = old
    await poll(polled, seconds=121)
    assert not mirror_of(polled).poller.is_current
    assert (await polled.get(PINE)).headers["X-Cache"] == "REVALIDATED"


async def test_list_from_a_lagging_member_does_not_replace_a_newer_one(polled):
    mirror = mirror_of(polled)
    old = mirror.index.get("versions")
    await release(polled)
    await poll(polled, seconds=30)
    new = mirror.index.get("versions")

    async def fetch(path, newer_than, skip):
        return ValidatedFile(old, polled.hub.clock.now()) if path == "versions" else None

    mirror.cache.peers.coordinator = SimpleNamespace(peer_for=lambda *_: "other", fetch=fetch)
    await poll(polled, seconds=30)
    mirror.cache.peers.coordinator = mirror.coordinator
    assert mirror.index.get("versions") == new != old


async def test_package_that_lags_behind_the_lists_is_retried_with_backoff(polled):
    polled.between.replayed[PINE] = await upstream_body(polled)
    await release(polled)
    for _ in range(20):
        await poll(polled, seconds=30, refresh=True)
    assert 3 <= polled.between.requests[PINE] - 1 <= 7
    polled.between.replayed.clear()
    await poll(polled, hours=1, refresh=True)
    row = mirror_of(polled).index.get("packages/pine")
    assert await mirror_of(polled).verified.read(row) == await upstream_body(polled)


async def test_used_package_is_revalidated_in_the_background(polled):
    await poll(polled, minutes=15, refresh=True)
    assert polled.between.requests[PINE] == 1
    await polled.get(PINE)
    await poll(polled, seconds=30, refresh=True)
    assert polled.between.statuses[-1] == (PINE, 304)


async def test_checks_do_not_trust_the_lists(polled):
    await poll(polled, hours=1)
    copy, _ = await mirror_of(polled).package("pine")
    assert copy.state == "revalidated"


async def test_withheld_name_is_not_refreshed(polled):
    await reserve(polled, "pin*")
    await release(polled)
    await poll(polled, seconds=30, refresh=True)
    assert polled.between.requests[PINE] == 1


async def test_polling_stops_after_a_week_and_resumes_with_use(polled):
    await poll(polled, days=6)
    before = polled.between.total
    await poll(polled, days=1, hours=1, refresh=True)
    assert polled.between.total == before
    assert (await polled.get(PINE)).headers["X-Cache"] == "REVALIDATED"
    await poll(polled, seconds=30)
    assert mirror_of(polled).poller.is_current


async def test_response_cache_hits_count_as_use(polled):
    tarball = "/tarballs/pine-1.0.0.tar"
    for _ in range(3):
        for _ in range(2):
            await polled.get(tarball)
        await poll(polled, days=5)
    mirror = mirror_of(polled)
    assert mirror.poller.is_current
    assert polled.hub.clock.now() - mirror.index.recorded_use(tarball[1:]) < timedelta(days=6)


@pytest.mark.parametrize("setting", [{"polling": False}, {"offline": True}])
async def test_polling_can_be_turned_off(polled, setting):
    upstream, before = mirror_of(polled).upstream, polled.between.total
    upstream.adjust(replace(upstream.settings, **setting))
    await poll(polled, hours=1, refresh=True)
    assert polled.between.total == before
    assert (await polled.get(PINE)).headers["X-Cache"] != "HIT"


async def test_new_release_is_revalidated_for_a_day_and_confirmed_after_a_restart(
    tmp_path, upstream_keys
):
    async with mirroring(tmp_path, upstream_keys) as pair:
        await pair.publish("pine", "1.0.0")
        settings = mirror_settings(pair.between, upstream_keys) | {"hexhub_upstream_wait": "60000"}
        async with hubs.running(tmp_path / "restarted", **settings) as hub:
            first = replace(pair, hub=hub)
            await first.get(PINE)
            await poll(first, minutes=30)
            assert (await first.get(PINE)).headers["X-Cache"] == "REVALIDATED"
            await pair.publish("pine", "1.0.0", {"replaced": b"content"})
            await poll(first, days=2, refresh=True)
            assert (await first.get(PINE)).body == await upstream_body(pair)
            await pair.publish("oak", "1.0.0")
            await poll(first, minutes=5)
            hub.clock.ahead = timedelta()
            await first.get("/packages/oak")
            await poll(first, days=3, refresh=True)
        async with hubs.running(tmp_path / "restarted", **settings) as hub:
            second = replace(pair, hub=hub)
            await poll(second, days=4, refresh=True)
            for path in (PINE, "/packages/oak"):
                assert (await second.get(path)).headers["X-Cache"] == "HIT"


async def test_upstream_without_lists_is_revalidated_and_rarely_polled(pair):
    await pair.publish("pine", "1.0.0")
    pair.between.fault, pair.between.only = "404", "/names"
    pair.hub.clock.ahead = timedelta(days=3)
    await pair.get(PINE)
    for _ in range(10):
        await poll(pair, seconds=30, refresh=True)
    assert pair.between.requests["/names"] == 2  # for the first package, and for the first poll
    assert (await pair.get(PINE)).headers["X-Cache"] != "HIT"


@pytest.mark.parametrize("path", ["/api/packages/pine", "/api/packages/pine/releases/1.0.0"])
async def test_api_responses_of_an_upstream_without_lists_survive_an_outage(pair, path):
    await pair.publish("pine", "1.0.0")
    pair.between.fault, pair.between.only = "404", "/names"
    cached = await pair.get(path)
    pair.between.fault, pair.between.only = "reset", ""
    pair.hub.clock.ahead = timedelta(hours=1)
    response = await pair.get(path)
    assert (response.status, response.body) == (200, cached.body)


async def test_older_row_does_not_inherit_the_validation_time_of_a_newer_one(polled):
    mirror = mirror_of(polled)
    older = mirror.index.get("packages/pine")
    await polled.publish("pine", "1.1.0")
    await poll(polled, minutes=10, refresh=True)
    assert mirror.index.get(older.path).checksum != older.checksum
    await polled.hub.hub.store.transact(lambda tx: tx.put(older))  # as a delayed 0.3.0 member does
    assert (await polled.get(PINE)).body == await upstream_body(polled)


async def test_rejected_list_is_not_downloaded_on_every_poll(polled):
    async def statuses_of_polls(count, **later):
        before = len(polled.between.statuses)
        for _ in range(count):
            await poll(polled, **later)
        return [status for path, status in polled.between.statuses[before:] if path == "/versions"]

    poller = mirror_of(polled).poller
    await polled.publish("pine", "1.1.0")
    polled.between.fault, polled.between.only = "wrong", "versions"
    assert await statuses_of_polls(5, seconds=30) == [200, 200, 304, 304, 304]
    assert not poller.is_current
    assert await statuses_of_polls(1, minutes=30) == [200]
    assert await statuses_of_polls(1, seconds=30) == [304]
    polled.between.fault = None
    await polled.publish("pine", "1.2.0")
    assert await statuses_of_polls(2, seconds=30) == [200, 304]
    assert poller.is_current


@pytest.mark.parametrize(("status", "retry_after"), [("500", None), ("429", "300")])
async def test_failing_polls_do_not_stop_downloads(polled, status, retry_after):
    between = polled.between
    between.fault, between.only, between.retry_after = status, "names", retry_after
    for _ in range(2):
        await poll(polled, seconds=30)
    assert mirror_of(polled).upstream.circuit.state == "closed"
    assert (await polled.get("/packages/oak")).status == 200


async def test_changed_package_is_served_while_it_cannot_be_stored(polled, monkeypatch):
    async def refuse(spooled):
        raise Unavailable("the disk is read-only")

    monkeypatch.setattr(polled.hub.hub.storage, "keep_many", refuse)
    polled.upstream.clock.ahead = polled.hub.clock.ahead
    body = await polled.publish("pine", "1.1.0")
    await poll(polled, minutes=3)
    for _ in range(3):
        assert (await polled.get(PINE)).body == await upstream_body(polled)
        await poll(polled, seconds=1)
        assert (await polled.get("/tarballs/pine-1.1.0.tar")).body == body
        await poll(polled, seconds=1)
