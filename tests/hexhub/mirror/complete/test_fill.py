"""The complete mirror caches every listed file, within its limits."""

import asyncio
import hashlib
from unittest.mock import AsyncMock

import pytest
from aiohttp.web import Response

from hexhub.mirror.background_downloads import space
from hexhub.schema import FillFailure
from hexhub.storage.backends import cache_room
from hexhub.storage.disk import disk_reserve
from tests.hexhub.mirror.complete.fills import (
    FILES,
    configure,
    downloads,
    exceptions,
    filled,
    follow,
    run_tasks,
    status,
)
from tests.hexhub.mirror.read_ahead.walks import adjust, install, mirror_of
from tests.hexhub.mirror.release_checks import add_rules, settle

pytestmark = pytest.mark.extended
BAD = "tarballs/ash-1.1.0.tar"


async def unavailable(request):
    return Response(status=503)


@pytest.mark.parametrize("prefix", ["/repo", ""])
async def test_every_listed_file_is_served_in_an_outage(world, empty_node, prefix):
    await run_tasks(empty_node)
    assert downloads(world) == dict.fromkeys(FILES, 1)
    found = await status(empty_node)
    assert (found.state, found.files, found.stored) == ("complete", len(FILES), len(FILES))
    world.upstream.outage = unavailable
    await follow(world, empty_node, days=2)
    for path in ("names", "versions", *FILES):
        assert (await empty_node.hub.nobody.get(f"{prefix}/{path}")).status == 200, path
    later = await status(empty_node)
    assert (later.state, later.complete_at) == ("complete", found.complete_at)
    assert not later.is_degraded


async def test_it_is_off_by_default(world):
    node = await world.start("hub")
    await run_tasks(node)
    assert (await status(node)).state == "off"
    assert set(world.upstream.requests) <= {"/names", "/keys/intermediate", "/keys/signing"}


async def test_used_packages_come_first_then_the_newest_releases(world, monkeypatch):
    monkeypatch.setattr("hexhub.mirror.complete.fill.WORKERS", 1)
    node = await world.start("hub")
    await install(node, "elm-1.1.0")
    await configure(node, complete=True)
    world.upstream.requests.clear()
    await run_tasks(node)
    assert list(downloads(world)) == [
        "tarballs/elm-1.0.0.tar",
        *("packages/ash", "tarballs/ash-1.1.0.tar", "packages/oak", "tarballs/oak-1.0.0.tar"),
        *("tarballs/ash-2.0.0-rc.1.tar", "tarballs/ash-1.0.0.tar"),
    ]


async def test_a_restart_requests_no_cached_file(world, node):
    await mirror_of(node).eviction.evict_path(BAD)
    node = await world.start("hub")
    await run_tasks(node)
    assert downloads(world) == {BAD: 1}
    assert (await status(node)).state == "complete"


async def test_new_packages_and_releases_arrive_without_a_client(world, node):
    await world.advance(days=30)
    world.upstream.publish("fir", "1.0.0")
    world.upstream.publish("oak", "1.0.1", age=world.upstream.ahead * 0)
    await follow(world, node)
    assert filled(node) - FILES == {
        "packages/fir",
        "tarballs/fir-1.0.0.tar",
        "tarballs/oak-1.0.1.tar",
    }
    assert set(downloads(world).values()) == {1}


@pytest.mark.parametrize(
    ("fault", "reason"),
    [(404, "returned 404"), (403, "returned 403"), (500, "500"), (b"other", "checksum differs")],
)
async def test_a_bad_file_blocks_nothing_else(world, empty_node, fault, reason):
    faults = world.upstream.statuses if isinstance(fault, int) else world.upstream.stale
    faults[f"/{BAD}"] = fault
    await run_tasks(empty_node)
    assert filled(empty_node) == FILES - {BAD}
    found = await status(empty_node)
    assert (found.state, found.failed, found.is_degraded) == ("complete", 1, False)
    assert reason in (await exceptions(empty_node))[BAD]

    for _ in range(8):
        await follow(world, empty_node, minutes=10)
    assert downloads(world)[BAD] == 5
    assert (await status(empty_node)).is_degraded

    faults.clear()
    await follow(world, empty_node, hours=2)
    assert filled(empty_node) == FILES
    assert not (await status(empty_node)).is_degraded
    with empty_node.hub.hub.store.view() as view:
        assert not view.count(FillFailure)


async def test_an_outdated_entry_blocks_only_the_release_that_it_lacks(world, empty_node):
    world.upstream.freeze("/packages/ash")
    world.upstream.publish("ash", "3.0.0")
    await run_tasks(empty_node)
    assert filled(empty_node) == FILES
    assert set(await exceptions(empty_node)) == {"packages/ash", "tarballs/ash-3.0.0.tar"}


async def test_a_missing_entry_explains_its_tarballs(world, empty_node):
    world.upstream.statuses["/packages/oak"] = 404
    await run_tasks(empty_node)
    assert await exceptions(empty_node) == {
        "packages/oak": "the upstream returned 404",
        "tarballs/oak-1.0.0.tar": "packages/oak: the upstream returned 404",
    }


async def test_withheld_names_and_denied_releases_are_not_requested(world, empty_node):
    assert (await empty_node("package", "reserve", "el*")).code == 0
    await add_rules(empty_node, "deny ash == 1.1.0", "cooldown 90d")
    await run_tasks(empty_node)
    excluded = {path for path in FILES if "/elm" in path} | {BAD}
    assert set(downloads(world)) == FILES - excluded
    assert set(await exceptions(empty_node)) == excluded
    assert (await empty_node.hub.nobody.get("/repo/tarballs/oak-1.0.0.tar")).status == 403
    await follow(world, empty_node, days=1)
    assert not (await status(empty_node)).is_degraded

    assert (await empty_node("package", "unreserve", "el*")).code == 0
    await follow(world, empty_node)
    assert set(await exceptions(empty_node)) == {BAD}
    assert "tarballs/elm-1.0.0.tar" in filled(empty_node)


async def test_it_uses_at_most_eight_connections(world, empty_node):
    for number in range(40):
        world.upstream.publish(f"lib{number}", "1.0.0")
    running = peak = 0

    async def respond(request):
        nonlocal running, peak
        peak = max(peak, running := running + 1)
        await asyncio.sleep(0.02)
        running -= 1
        return world.upstream.file_response(request, request.path)

    world.upstream.outage = respond
    await run_tasks(empty_node)
    assert (await status(empty_node)).state == "complete"
    assert 1 < peak <= 8


async def test_it_waits_until_the_other_voters_can_reach_a_restarted_member(world):
    node = await world.start_member("a")
    await configure(node, complete=True)
    coordinator = mirror_of(node).coordinator
    coordinator._is_unreached = lambda: True
    await run_tasks(node)
    assert not filled(node)
    coordinator._is_unreached = bool
    await follow(world, node)
    assert filled(node) == FILES


async def test_it_pauses_after_a_429(world, empty_node):
    world.upstream.statuses["/packages/ash"] = 429
    await run_tasks(empty_node)
    world.upstream.statuses.clear()
    before, stored = downloads(world), filled(empty_node)
    await follow(world, empty_node, minutes=30)
    # A stored entry has a fixed time of the week for its revalidation, which may be now.
    assert {path for path, count in downloads(world).items() if count != before.get(path)} <= stored
    assert filled(empty_node) == stored
    assert "429" in (await status(empty_node)).reason
    await follow(world, empty_node, minutes=31)
    assert filled(empty_node) == FILES


async def test_it_pauses_if_every_tarball_is_refused(world, empty_node):
    for number in range(150):
        world.upstream.publish("big", f"1.0.{number}")
    world.upstream.statuses = {path: 403 for path in world.upstream.files if "tarballs" in path}
    await run_tasks(empty_node)
    found = await status(empty_node)
    assert (found.state, found.is_degraded) == ("filling", True)
    assert "100 files in a row failed (the upstream returned 403)" in found.reason

    async def respond(request):
        if request.path.startswith("/tarballs/"):
            during.append((await status(empty_node)).reason)
        return world.upstream.file_response(request, request.path)

    during, world.upstream.outage = [], respond
    await follow(world, empty_node, minutes=11)
    assert set(during) == {found.reason}
    for _ in range(3):  # also after the last file has been tried
        assert (await status(empty_node)).is_stopped
        await follow(world, empty_node, minutes=11)
    world.upstream.statuses.clear()
    await follow(world, empty_node, hours=2)
    assert not (await status(empty_node)).is_stopped


@pytest.mark.parametrize("code", [429, 503])
async def test_an_outage_does_not_count_as_a_stopped_fill(world, empty_node, code):
    for number in range(150):
        world.upstream.publish("big", f"1.0.{number}")
    world.upstream.statuses = {path: code for path in world.upstream.files if "tarballs" in path}
    await run_tasks(empty_node)
    world.upstream.statuses = dict.fromkeys(world.upstream.files, code)
    for _ in range(3):
        found = await status(empty_node)
        assert (found.state, found.is_stopped) == ("filling", False), found
        await follow(world, empty_node, minutes=40)


@pytest.mark.parametrize("limit", ["quota", "volume"])
async def test_a_lack_of_space_stops_the_fill(world, monkeypatch, limit):
    node = await world.start("hub")
    await install(node, "oak-1.0.0")
    size = mirror_of(node).cached.tarball("oak", "1.0.0").size
    with monkeypatch.context() as patch:
        if limit == "volume":
            patch.setattr(disk_reserve, "PUBLISHING_ROOM_MAX", 64 << 20)
            patch.setattr(disk_reserve, "free_bytes", lambda _: 130 << 20)
        await configure(node, complete=True, quota=size * 21 // 20 if limit == "quota" else None)
        await follow(world, node)
        found = await status(node)
        assert limit in found.reason
        assert (found.state, found.needs_action, found.is_degraded) == ("filling", True, True)
        assert found.is_stopped
        assert not filled(node)
        assert mirror_of(node).cached.tarball("oak", "1.0.0")
    await configure(node, quota=None)
    await follow(world, node)
    found = await status(node)
    assert (found.state, found.reason, found.is_degraded) == ("complete", None, False)


async def test_files_that_a_filling_volume_refuses_stay_pending(world, empty_node, monkeypatch):
    async def respond(request):
        if request.path.startswith("/packages/") and not is_full:
            is_full.append(True)
            monkeypatch.setattr(disk_reserve, "free_bytes", lambda _: 130 << 20)
            empty_node.hub.clock.advance(disk_reserve.MEASUREMENT_S)  # only storage notices it
        return world.upstream.file_response(request, request.path)

    is_full = []
    await mirror_of(empty_node).poller.poll()
    await settle(empty_node)
    await mirror_of(empty_node).complete.update_coverage()
    monkeypatch.setattr(disk_reserve, "PUBLISHING_ROOM_MAX", 64 << 20)
    world.upstream.outage = respond
    await run_tasks(empty_node)
    found = await status(empty_node)
    assert (found.state, found.failed, found.needs_action) == ("filling", 0, True)
    assert "volume" in found.reason


async def test_the_fill_leaves_room_for_the_packages_in_use(world, monkeypatch):
    node = await world.start("hub")
    volume = mirror_of(node)._storage
    monkeypatch.setattr(disk_reserve, "FILL_HEADROOM_MAX", 64 << 20)
    paused_at = disk_reserve.free_bytes(node.hub.folder) - (await cache_room(volume)).free
    monkeypatch.setattr(disk_reserve, "free_bytes", lambda _: int(paused_at) + (32 << 20))
    await configure(node, complete=True)
    await install(node, "oak-1.0.0")
    world.upstream.publish("oak", "1.0.1")
    for _ in range(2):  # the entry first waits for the fill
        await follow(world, node, minutes=1)
    found = await status(node)
    assert (found.state, found.failed, found.needs_action) == ("filling", 0, True)
    assert set(mirror_of(node).index.tarballs("oak")) == {"1.0.0", "1.0.1"}
    assert not filled(node)


async def test_it_warns_before_the_space_runs_out(world):
    node = await world.start("hub")
    await install(node, "oak-1.0.0")
    size = mirror_of(node).cached.tarball("oak", "1.0.0").size
    await configure(node, complete=True, quota=4 * size)
    await mirror_of(node).complete.update_coverage()
    found = await status(node)
    assert (found.is_degraded, found.needs_action) == (True, False)
    assert found.lacking_bytes == int(5 * size - 2.6 * size)
    assert "enlarge the volume or the quota by about 25 kB" in found.summary


async def test_a_replica_that_fetches_on_demand_needs_no_room_for_the_fill(world, monkeypatch):
    node = await world.start("hub")
    await install(node, "oak-1.0.0")
    await configure(node, complete=True)
    monkeypatch.setattr(space, "cache_room", AsyncMock(return_value=disk_reserve.CacheRoom(1, 0)))
    node.hub.clock.advance(space.MEASUREMENT_S)
    await mirror_of(node).complete.update_coverage()
    assert (await status(node)).lacking_bytes
    monkeypatch.setattr(space, "fetches_on_demand", lambda storage: True)
    assert not (await status(node)).is_degraded


async def test_a_slow_first_byte_neither_marks_the_upstream_nor_stops_the_fill(world, empty_node):
    async def respond(request):
        if request.path.startswith("/tarballs/"):
            await asyncio.sleep(0.1)
        seen.append(upstream.is_slow("repo"))
        return world.upstream.file_response(request, request.path)

    upstream, seen = mirror_of(empty_node).upstream, []
    await mirror_of(empty_node).poller.poll()
    empty_node.hub.timings.slow_upstream_min_s = 0
    adjust(empty_node, wait_s=0.1)
    world.upstream.outage = respond
    await mirror_of(empty_node).complete.update_coverage()
    await mirror_of(empty_node).complete.fill()
    assert (filled(empty_node), any(seen)) == (FILES, False)


async def test_a_slow_upstream_does_not_stop_the_fill(empty_node, monkeypatch):
    monkeypatch.setattr(mirror_of(empty_node).upstream, "is_slow", lambda site: True)
    await run_tasks(empty_node)
    assert filled(empty_node) == FILES


async def test_one_large_package_uses_several_connections(world, node):
    for number in range(12):
        world.upstream.publish("big", f"1.0.{number}")
    arrived, together = set(), asyncio.Event()

    async def respond(request):
        if request.path.startswith("/tarballs/") and request.path != "/tarballs/big-1.0.9.tar":
            arrived.add(request.path)
            if len(arrived) == 6:
                together.set()
            await asyncio.wait_for(together.wait(), 10)
        return world.upstream.file_response(request, request.path)

    world.upstream.outage = respond
    await follow(world, node)
    assert ((await status(node)).failed, together.is_set()) == (0, True)


async def test_backups_keep_the_files_of_read_ahead_that_the_fill_fetched(world, node):
    await install(node, "elm-1.0.0")
    world.upstream.publish("elm", "1.2.0", needs=["oak"])
    await follow(world, node)
    assert filled(node) == {path for path in FILES if "/ash" in path or "elm-1.1.0" in path}


@pytest.mark.parametrize("cause", ["another hub", "no signed names and versions", "polling"])
async def test_an_unsupported_upstream_is_explained(world, cause):
    node = await world.start("hub")
    if cause == "another hub":
        node = await world.start_branch(node)
    await configure(node, complete=True)
    if cause == "polling":
        adjust(node, polling=False)
    elif cause != "another hub":
        world.upstream.statuses["/versions"] = 404
    await run_tasks(node)
    found = await status(node)
    assert (found.state, found.is_degraded) == ("waiting", True)
    assert cause in found.reason
    assert not downloads(world)


async def test_it_keeps_the_newest_installer_for_each_elixir_and_otp(world):
    def publish(*builds):
        rows = []
        for version, elixir, otp in builds:
            path = f"/installs/{elixir}/hex-{version}-otp-{otp}.ez"
            world.upstream.files[path] = body = path.encode()
            rows.append(f"{version},{hashlib.sha512(body).hexdigest()},{elixir},{otp}\n")
        listed = world.upstream.files.get("/installs/hex.csv", b"")
        world.upstream.files["/installs/hex.csv"] = listed + "".join(rows).encode()
        world.upstream.files["/installs/hex.csv.signed"] = b"c2lnbmVk"

    publish(
        ("1.0.0", "1.10.0", "22"),
        ("2.0.0", "1.12.0", "24"),
        ("2.1.0", "1.12.0", "24"),
        ("2.1.0", "1.15.0", "26"),
    )
    node = await world.start("hub", upstream_builds_url=world.upstream.url)
    assert (await node.hub.nobody.get("/installs/1.12.0/hex-2.1.0-otp-24.ez")).status == 200
    await settle(node)
    # Fill before the list changes: the refresh of a list runs in parallel with the downloads.
    await configure(node, complete=True)
    await follow(world, node)
    first = {path for path in filled(node) if path.startswith("installs/")}
    assert first == {  # nobody has used these versions of Elixir
        "installs/1.10.0/hex-1.0.0-otp-22.ez",
        "installs/1.15.0/hex-2.1.0-otp-26.ez",
    }
    publish(("2.2.0", "1.12.0", "24"), ("2.2.0", "1.15.0", "26"), ("2.3.0", "1.18.0", "27"))
    await follow(world, node, hours=1)
    await follow(world, node)
    assert {path for path in filled(node) if path.startswith("installs/")} == first | {
        "installs/1.12.0/hex-2.2.0-otp-24.ez",
        "installs/1.15.0/hex-2.2.0-otp-26.ez",
        "installs/1.18.0/hex-2.3.0-otp-27.ez",
    }


async def test_one_member_fills_and_every_member_reports_it(world):
    nodes = [await world.start_member(name) for name in ("a", "b", "c")]
    await configure(nodes[0], complete=True)
    await run_tasks(*nodes)
    assert downloads(world) == dict.fromkeys(FILES, 1)
    for node in nodes:
        assert (await status(node)).state == "complete"


async def test_a_stop_ends_when_the_fill_resumes(world, node):
    await mirror_of(node).eviction.evict_path(BAD)
    await configure(node, quota=1)
    await follow(world, node)
    assert (await status(node)).needs_action
    during = []

    async def respond(request):
        if request.path == f"/{BAD}":
            during.append(await status(node))
        return world.upstream.file_response(request, request.path)

    world.upstream.outage = respond
    await configure(node, quota=None)
    await follow(world, node)
    assert [(each.reason, each.is_degraded) for each in during] == [(None, False)]


async def test_a_failing_installer_list_is_an_exception(world, empty_node):
    world.upstream.statuses["/installs/hex-1.x.csv"] = 500
    await run_tasks(empty_node)
    assert "500" in (await exceptions(empty_node))["installs/hex-1.x.csv"]
    world.upstream.statuses.clear()
    await follow(world, empty_node, minutes=10)
    assert not await exceptions(empty_node)
