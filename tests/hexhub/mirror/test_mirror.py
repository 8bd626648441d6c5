"""The transparent mirror: caching, verification, revalidation and outages."""

from __future__ import annotations

import asyncio
import random
from datetime import timedelta

import pytest
from cryptography.hazmat.primitives.asymmetric import rsa

from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import registry as wire
from hexhub.storage import Spooled
from tests.hexhub.mirrors import Pair
from tests.support.packages import tarball
from tests.support.polling import eventually

TARBALL = "/tarballs/pine-1.0.0.tar"


async def test_registry_and_tarballs_of_the_upstream_are_passed_on_unchanged(pair: Pair) -> None:
    body = await pair.publish("pine", "1.0.0")
    for path in ("/names", "/versions", "/packages/pine"):
        theirs = await pair.upstream.nobody.get(path)
        ours = await pair.get(path)
        assert (ours.status, ours.body) == (200, theirs.body)
    response = await pair.get(TARBALL)
    assert (response.status, response.body) == (200, body)
    assert response.headers["ETag"]


async def test_a_cache_hit_sends_no_upstream_request(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    first = [await pair.get(path) for path in ("/packages/pine", TARBALL)]
    request_count = pair.between.total
    second = [await pair.get(path) for path in ("/packages/pine", TARBALL)]
    assert [each.headers["X-Cache"] for each in first + second] == ["MISS", "MISS", "HIT", "HIT"]
    assert pair.between.total == request_count


async def test_client_credentials_are_not_sent_upstream(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    await pair.mara.get("/packages/pine")
    assert pair.between.headers
    for headers in pair.between.headers:
        assert not {"Authorization", "Cookie"} & headers.keys()
        assert headers["User-Agent"].startswith("HexHub/")


async def test_an_outage_serves_stale_files_with_an_age_header(
    pair: Pair,
) -> None:
    body = await pair.publish("pine", "1.0.0")
    await pair.get("/packages/pine")
    await pair.get(TARBALL)
    pair.between.fault = "reset"
    pair.hub.clock.ahead = timedelta(days=30)
    response = await pair.get("/packages/pine")
    assert (response.status, response.headers["X-Cache"]) == (200, "STALE")
    assert int(response.headers["Age"]) >= 30 * 86_400
    assert response.headers["Warning"].startswith("111")
    assert "must-revalidate" in response.headers["Cache-Control"]
    assert (await pair.get(TARBALL)).body == body


async def test_an_entry_is_fresh_for_a_minute_and_then_revalidated_in_the_background(
    pair: Pair,
) -> None:
    await pair.publish("pine", "1.0.0")
    await pair.get("/packages/pine")
    await pair.publish("pine", "1.1.0")
    pair.hub.clock.ahead = timedelta(seconds=50)
    assert (await pair.get("/packages/pine")).headers["X-Cache"] == "HIT"
    pair.hub.clock.ahead = timedelta(seconds=90)
    stale = await pair.get("/packages/pine")
    assert stale.headers["X-Cache"] == "STALE"
    mirror = pair.hub.hub.mirror
    assert mirror is not None
    await eventually(lambda: mirror.cache.under_way == 0)
    fresh = await pair.get("/packages/pine")
    assert fresh.headers["X-Cache"] == "HIT"
    assert fresh.body == (await pair.upstream.nobody.get("/packages/pine")).body != stale.body


async def test_an_old_entry_is_revalidated_before_it_is_served(
    pair: Pair,
) -> None:
    await pair.publish("pine", "1.0.0")
    await pair.get("/packages/pine")
    pair.hub.clock.ahead = timedelta(hours=1)
    response = await pair.get("/packages/pine")
    assert (response.headers["X-Cache"], response.headers["Age"]) == ("REVALIDATED", "0")
    assert pair.between.statuses[-1] == ("/packages/pine", 304)


async def test_a_slow_revalidation_falls_back_to_the_stale_entry(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    await pair.get("/packages/pine")
    pair.hub.clock.ahead = timedelta(hours=1)
    pair.shorten_wait()
    pair.between.hold()
    answers = await asyncio.gather(*(pair.get("/packages/pine") for _ in range(20)))
    assert {each.headers["X-Cache"] for each in answers} == {"STALE"}
    # The request is still under way: nobody waits for it once more.
    assert (await pair.get("/packages/pine")).headers["X-Cache"] == "STALE"
    await eventually(lambda: pair.between.requests["/packages/pine"] == 2)


async def test_a_revalidation_that_fails_after_its_clients_left_logs_no_traceback(pair, caplog):
    await pair.publish("pine", "1.0.0")
    await pair.get("/packages/pine")
    pair.hub.clock.ahead = timedelta(hours=1)
    pair.shorten_wait()
    pair.between.hold()
    assert (await pair.get("/packages/pine")).headers["X-Cache"] == "STALE"
    pair.between.fault = "503"
    pair.between.gate.set()
    await eventually(lambda: pair.hub.hub.mirror.cache.under_way == 0)
    assert [each.message for each in caplog.records if each.exc_info] == []


@pytest.mark.release
async def test_a_thousand_clients_that_miss_the_same_tarball_cause_one_request(pair: Pair) -> None:
    body = await pair.publish("pine", "1.0.0", {"large": bytes(300_000)})
    await pair.get("/packages/pine")
    pair.between.hold()
    waiting = [asyncio.create_task(pair.get(TARBALL)) for _ in range(1000)]
    await eventually(lambda: pair.between.requests[TARBALL] == 1)
    pair.between.gate.set()
    answers = await asyncio.gather(*waiting)
    assert {each.status for each in answers} == {200}
    assert {each.body for each in answers} == {body}
    assert pair.between.requests[TARBALL] == 1


@pytest.mark.in_memory
async def test_a_disk_that_lags_behind_is_waited_for_before_memory_fills(
    pair: Pair, monkeypatch: pytest.MonkeyPatch
) -> None:
    storage, gate = pair.hub.hub.storage, asyncio.Event()
    keep, mirrored = storage.keep_many, pair.hub.hub.mirror.cache  # type: ignore[union-attr]

    async def slowly(objects: list[Spooled]) -> None:
        await gate.wait()
        await keep(objects)

    body = await pair.publish("pine", "1.0.0")
    await pair.publish("oak", "1.0.0")
    await pair.cache_names()
    monkeypatch.setattr(storage, "keep_many", slowly)
    monkeypatch.setattr("hexhub.mirror.cache.object_writer.PENDING_MAX", 2)
    assert (await pair.get("/packages/pine")).status == 200
    assert (await pair.get(TARBALL)).body == body
    waiting = asyncio.create_task(pair.get("/packages/oak"))
    await eventually(lambda: mirrored.storer.writer.pending == 3)
    assert not waiting.done()
    gate.set()
    assert (await waiting).status == 200
    await eventually(lambda: mirrored.storer.writer.pending == 0)


@pytest.mark.in_memory
async def test_a_shutdown_stores_the_files_that_were_served_from_memory(pair: Pair) -> None:
    hub = pair.hub.hub
    body = await pair.publish("pine", "1.0.0")
    hub.timings.mirror_store_delay_s = hub.timings.mirror_last_store_s = 3600
    assert (await pair.get(TARBALL)).body == body
    assert hub.mirror.cache.storer.writer.pending
    await hub.mirror.cache.close()
    row = hub.mirror.index.get(TARBALL.lstrip("/"))
    assert await (await hub.storage.open(row.checksum)).read() == body


@pytest.mark.in_memory
async def test_a_shutdown_does_not_wait_for_a_hanging_disk(pair: Pair, monkeypatch) -> None:
    hub = pair.hub.hub
    await pair.publish("pine", "1.0.0")
    monkeypatch.setattr(hub.storage, "keep_many", lambda objects: asyncio.Event().wait())
    hub.timings.mirror_last_store_s = 0.01
    assert (await pair.get(TARBALL)).status == 200
    await hub.mirror.cache.close()
    assert hub.mirror.index.get(TARBALL.lstrip("/")) is None


async def test_a_client_disconnect_does_not_cancel_a_shared_fetch(pair: Pair) -> None:
    body = await pair.publish("pine", "1.0.0")
    await pair.get("/packages/pine")
    pair.between.hold()
    gone = asyncio.create_task(pair.get(TARBALL))
    await eventually(lambda: pair.between.requests[TARBALL] == 1)
    other = asyncio.create_task(pair.get(TARBALL))
    gone.cancel()
    await asyncio.gather(gone, return_exceptions=True)
    pair.between.gate.set()
    assert (await other).body == body
    assert pair.between.requests[TARBALL] == 1


@pytest.mark.extended
@pytest.mark.parametrize(
    ("path", "fault"),
    [
        *(
            ("/packages/pine", fault)
            for fault in ("html", "wrong", "truncate", "not_modified", "reset", "503")
        ),
        *((path, fault) for path in ("/names", "/versions") for fault in ("html", "wrong")),
    ],
)
async def test_a_bad_upstream_response_is_not_cached_and_replaces_nothing(
    pair: Pair, fault: str, path: str
) -> None:
    await pair.publish("pine", "1.0.0")
    pair.between.fault = fault
    cold = await pair.get(path)
    assert cold.status in (502, 503)
    pair.between.fault = None
    pair.hub.clock.ahead = timedelta(minutes=2)
    good = await pair.get(path)
    assert good.status == 200
    await pair.publish("pine", "1.1.0")
    pair.between.fault = fault if fault != "not_modified" else "html"
    pair.hub.clock.ahead = timedelta(hours=2)
    stale = await pair.get(path)
    assert (stale.status, stale.body) == (200, good.body)
    assert stale.headers["X-Cache"] == "STALE"


@pytest.mark.extended
@pytest.mark.parametrize("fault", ["html", "wrong", "truncate", "reset", "500"])
async def test_a_tarball_with_a_wrong_checksum_is_never_served(pair: Pair, fault: str) -> None:
    body = await pair.publish("pine", "1.0.0")
    pair.between.fault, pair.between.only = fault, "/tarballs/"
    assert (await pair.get(TARBALL)).status in (502, 503)
    pair.between.fault = None
    pair.hub.clock.ahead = timedelta(minutes=2)
    assert (await pair.get(TARBALL)).body == body


async def test_a_transient_failure_is_retried_within_the_request(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    await pair.cache_names()
    pair.between.fault, pair.between.times = "502", 2
    assert (await pair.get("/packages/pine")).status == 200
    assert pair.between.requests["/packages/pine"] == 3


async def test_a_registry_that_was_rolled_back_is_refused(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    old = await pair.upstream.nobody.get("/packages/pine")
    await pair.publish("pine", "1.1.0")
    pair.hub.clock.ahead = timedelta(days=3)
    good = await pair.get("/packages/pine")
    pair.between.replayed["/packages/pine"] = old.body
    pair.hub.clock.ahead = timedelta(days=4)
    response = await pair.get("/packages/pine")
    assert (response.body, response.headers["X-Cache"]) == (good.body, "STALE")


async def test_a_release_that_was_reverted_in_time_disappears(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    await pair.publish("pine", "1.1.0")
    await pair.get("/packages/pine")
    reverted = await pair.author.delete("/api/packages/pine/releases/1.1.0")
    assert reverted.status == 204
    pair.hub.clock.ahead = timedelta(minutes=5)
    response = await pair.get("/packages/pine")
    assert response.body == (await pair.upstream.nobody.get("/packages/pine")).body
    assert response.headers["X-Cache"] == "REVALIDATED"


async def test_a_signed_entry_for_another_package_is_rejected(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    await pair.publish("larch", "1.0.0")
    other = await pair.upstream.nobody.get("/packages/larch")
    pair.between.replayed["/packages/pine"] = other.body
    assert (await pair.get("/packages/pine")).status == 502


async def test_an_entry_signed_with_another_key_is_rejected(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    theirs = signing_key.load_public_key(pair.key_file.read_bytes())
    good = (await pair.upstream.nobody.get("/packages/pine")).body
    payload = wire.unseal(good, theirs, size_max=100_000)
    pair.between.replayed["/packages/pine"] = wire.seal(
        payload, rsa.generate_private_key(65537, 2048)
    )
    assert (await pair.get("/packages/pine")).status == 502
    assert (await pair.get(TARBALL)).status == 502


async def test_a_package_of_another_repository_under_a_good_signature_is_refused(
    pair: Pair,
) -> None:
    await pair.upstream.organization("acme", pair.author)
    body = tarball("pine", "1.0.0", {"README.md": b"not for everybody"})
    assert (await pair.author.publish(body, repository="acme")).status == 201
    private = (await pair.author.get("/repos/acme/packages/pine")).body
    pair.between.replayed["/packages/pine"] = private
    pair.between.replayed["/names"] = b"unreadable"  # or the name would not be sent at all
    assert (await pair.get("/packages/pine")).status == 502


async def test_a_replaced_release_is_fetched_again(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    await pair.get(TARBALL)
    body = await pair.publish("pine", "1.0.0", {"other": b"content"})
    pair.hub.clock.ahead = timedelta(minutes=5)
    await pair.get("/packages/pine")
    assert (await pair.get(TARBALL)).body == body


async def test_a_delayed_cache_write_does_not_restore_a_replaced_release(
    pair: Pair,
) -> None:
    await pair.publish("pine", "1.0.0")
    pair.hub.timings.mirror_store_delay_s = 0.5
    await pair.get(TARBALL)
    body = await pair.publish("pine", "1.0.0", {"other": b"content"})
    pair.hub.clock.ahead = timedelta(minutes=5)
    await pair.get("/packages/pine")
    await eventually(lambda: pair.hub.hub.mirror.cache.storer.writer.pending == 0)
    assert (await pair.get(TARBALL)).body == body


async def test_a_checksum_mismatch_refreshes_the_cached_registry_entry(
    pair: Pair,
) -> None:
    await pair.publish("pine", "1.0.0")
    await pair.get("/packages/pine")
    body = await pair.publish("pine", "1.0.0", {"other": b"content"})
    assert (await pair.get(TARBALL)).body == body


async def test_a_request_for_an_unlisted_release_refreshes_the_registry_entry(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    await pair.get("/packages/pine")
    body = await pair.publish("pine", "1.1.0")
    pair.hub.clock.ahead = timedelta(seconds=10)
    assert (await pair.get("/tarballs/pine-1.1.0.tar")).body == body


async def test_not_found_is_cached_for_30_seconds(pair: Pair) -> None:
    pair.between.replayed["/names"] = b"unreadable"  # or the name would not be sent at all
    for _ in range(3):
        assert (await pair.get("/packages/pine")).status == 404
    assert pair.between.requests["/packages/pine"] == 1
    await pair.publish("pine", "1.0.0")
    pair.hub.clock.ahead = timedelta(seconds=31)
    assert (await pair.get("/packages/pine")).status == 200


async def test_an_unreachable_upstream_is_503_instead_of_404(pair: Pair) -> None:
    pair.between.fault = "503"
    response = await pair.get("/packages/pine")
    assert response.status == 503
    assert int(response.headers["Retry-After"]) >= 1


async def test_the_circuit_opens_during_an_outage_and_closes_after_it(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    pair.between.fault = "503"
    for number in range(10):
        assert (await pair.get(f"/packages/p{number}")).status == 503
    request_count = pair.between.total
    assert (await pair.get("/packages/pine")).status == 503
    assert pair.between.total == request_count
    pair.between.fault = None
    pair.hub.clock.ahead = timedelta(minutes=2)
    assert (await pair.get("/packages/pine")).status == 200


async def test_a_long_outage_accumulates_no_requests(pair: Pair) -> None:
    """Nor is it asked for each of them, and clients that come again by themselves are sent away."""
    pair.between.fault = "reset"
    mirrored = pair.hub.hub.mirror.cache  # type: ignore[union-attr]
    for minute in range(10):
        pair.hub.clock.ahead = timedelta(minutes=minute)
        paths = [f"/tarballs/p{number}-1.0.0.tar" for number in range(20)]
        answers = await asyncio.gather(*(pair.get(path) for path in paths))
        assert {response.status for response in answers} == {503}
        assert mirrored.under_way == 0
        assert any("Retry-After" in response.headers for response in answers) == (minute == 0)
    probes = pair.between.requests["/public_key"]
    assert probes <= 4  # for packages and for lists, and aiohttp repeats a request after a reset
    lists = pair.between.requests["/names"]
    assert lists < 30
    assert pair.between.total - probes - lists < 60


async def test_erlang_clients_get_no_retry_after_in_a_long_outage(pair: Pair) -> None:
    agents = ("hex_core/0.15.0 hex/2.6.0 (OTP/29)", "Hex/2.0.6 (OTP/27)", "Mix/1.20.4", "curl/8")
    pair.between.fault = "429"
    for delay, expected in (("45", [True] * 4), ("120", [False, False, False, True])):
        pair.between.retry_after = delay
        answers = [await pair.get("/packages/pine", **{"User-Agent": each}) for each in agents]
        assert ["Retry-After" in each.headers for each in answers] == expected
        pair.hub.clock.ahead += timedelta(minutes=1)


async def test_the_retry_after_of_the_upstream_is_honored(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    pair.between.fault, pair.between.retry_after = "429", "120"
    response = await pair.get("/packages/pine", **{"User-Agent": "curl/8"})
    assert (response.status, response.headers["Retry-After"]) == (503, "120")
    pair.between.fault = None
    pair.hub.clock.ahead = timedelta(seconds=60)
    assert (await pair.get("/packages/pine")).status == 503
    pair.hub.clock.ahead = timedelta(seconds=125)
    assert (await pair.get("/packages/pine")).status == 200
    assert pair.between.requests["/packages/pine"] == 2


async def test_head_range_and_conditional_requests_are_served_from_the_cache(pair: Pair) -> None:
    body = await pair.publish("pine", "1.0.0")
    full = await pair.get(TARBALL, if_none_match="")
    assert full.status == 200
    part = await pair.get(TARBALL, range="bytes=10-19")
    assert (part.status, part.body) == (206, body[10:20])
    head = await pair.hub.nobody.request("HEAD", TARBALL)
    assert (head.status, head.headers["Content-Length"]) == (200, str(len(body)))
    assert (await pair.get(TARBALL, if_none_match=full.headers["ETag"])).status == 304
    assert (await pair.get("//packages/pine")).status == 200


async def test_a_copy_that_was_lost_on_disk_is_fetched_again(pair: Pair) -> None:
    body = await pair.publish("pine", "1.0.0", {"large": random.Random(1).randbytes(400_000)})
    assert (await pair.get(TARBALL)).body == body
    for file in (pair.hub.folder / "data" / "storage").glob("??/*"):
        if file.stat().st_size == len(body):
            file.unlink()
    assert (await pair.get(TARBALL)).body == body
    assert pair.between.requests[TARBALL] == 2
