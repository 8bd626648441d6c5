"""How upstream changes reach the clients of a complete mirror."""

import asyncio
from datetime import timedelta

import pytest
from structlog.testing import capture_logs

from hexhub.formats.repository import registry as wire
from tests.hexhub.mirror.complete.fills import (
    FILES,
    RELEASES,
    configure,
    downloads,
    filled,
    follow,
    status,
)
from tests.hexhub.mirror.read_ahead.walks import mirror_of, request
from tests.hexhub.mirror.release_checks import add_rules, gate, releases, settle
from tests.support.polling import eventually

pytestmark = pytest.mark.extended
NEW = "/tarballs/oak-1.0.1.tar"
ENTRIES = ("/repo/packages/oak", "/packages/oak")


async def listed(node):
    """Return the versions of oak, which both URLs must agree on."""
    merged, transparent = [set(await releases(node.hub.nobody, path)) for path in ENTRIES]
    assert merged == transparent
    return merged


@pytest.fixture
async def slow_fill(world, node):
    """The running fill of oak 1.0.1, whose tarball arrives when the returned function is called."""
    resume, mirror = asyncio.Event(), mirror_of(node)

    async def respond(request):
        if request.path == NEW:
            await resume.wait()
        return world.upstream.file_response(request, request.path)

    async def finish():
        resume.set()
        await fill
        await settle(node)

    await world.advance(hours=2)
    world.upstream.outage = respond
    world.upstream.publish("oak", "1.0.1", age=timedelta())
    await mirror.poller.poll()
    await mirror.complete.update_coverage()
    fill = asyncio.create_task(mirror.complete.fill())
    await eventually(lambda: world.upstream.requests[NEW])
    yield finish
    await finish()


async def test_a_release_is_listed_after_its_tarball_is_stored(world, node, slow_fill):
    await mirror_of(node).refresher.run()
    assert await listed(node) == {"1.0.0"}
    await slow_fill()
    assert await listed(node) == {"1.0.0", "1.0.1"}
    assert world.upstream.requests[NEW] == 1


async def test_an_entry_is_delayed_for_less_than_a_minute(world, node, slow_fill):
    assert await listed(node) == {"1.0.0"}
    node.hub.clock.advance(59)
    assert await listed(node) == {"1.0.0", "1.0.1"}


async def test_the_gate_does_not_wait_for_the_tarball(world, node, slow_fill):
    node.hub.clock.advance(6)
    assert await gate(await node.hub.user("mara"), "oak", "1.0.1") == {"passed"}


async def test_a_tarball_request_does_not_wait_for_the_entry(world, node):
    world.upstream.publish("oak", "1.0.1", age=timedelta())
    await world.advance(seconds=31)
    await mirror_of(node).poller.poll()
    assert await listed(node) == {"1.0.0"}
    assert (await node.hub.nobody.get(f"/repo{NEW}")).status == 200


async def test_a_held_copy_never_replaces_a_newer_entry(world, node, slow_fill):
    world.upstream.set_advisories("oak", "1.0.0", wire.Severity.HIGH)
    await mirror_of(node).package("oak", newer_than=node.hub.clock.now())
    await slow_fill()
    assert (await releases(node.hub.nobody, ENTRIES[0]))["1.0.0"].advisory_indexes


@pytest.mark.parametrize("change", ["advisory", "retirement", "removal"])
async def test_a_security_change_is_not_delayed(world, node, change):
    match change:
        case "advisory":
            world.upstream.set_advisories("oak", "1.0.0", wire.Severity.HIGH)
        case "retirement":
            world.upstream.retire("oak", "1.0.0")
    world.upstream.publish("oak", "1.0.1", age=timedelta())
    if change == "removal":
        world.upstream.remove("oak", "1.0.0")
    world.upstream.statuses[NEW] = 503
    await follow(world, node)
    old = (await releases(node.hub.nobody, ENTRIES[0])).get("1.0.0")
    assert old is None or old.retired or old.advisory_indexes


async def test_an_outage_between_an_entry_and_its_tarball_lists_no_missing_file(world, node):
    world.upstream.publish("oak", "1.0.1", age=timedelta())
    world.upstream.statuses[NEW] = 503
    await follow(world, node)
    world.upstream.statuses = dict.fromkeys(world.upstream.files, 503)
    await follow(world, node, minutes=5)
    assert await listed(node) == {"1.0.0"}


async def test_a_broken_tarball_delays_its_entry_only_briefly(world, node):
    world.upstream.publish("oak", "1.0.1", age=timedelta())
    world.upstream.statuses[NEW] = 404
    for _ in range(3):
        await follow(world, node)
    assert await listed(node) == {"1.0.0", "1.0.1"}
    assert (await status(node)).failed == 1


async def test_a_release_that_is_reverted_during_its_hold_is_deleted(world, node, slow_fill):
    node.hub.clock.advance(6)
    world.upstream.stale[NEW] = world.upstream.files[NEW]
    world.upstream.remove("oak", "1.0.1")
    await slow_fill()
    await follow(world, node)
    assert filled(node) == FILES


@pytest.mark.parametrize("name", ["elm", "oak"])
async def test_a_removed_tarball_is_deleted(world, node, name):
    world.upstream.remove(name, "1.0.0")
    with capture_logs() as logs:
        await follow(world, node)
        # Another member may still record a request.
        assert mirror_of(node).index.get_any(f"tarballs/{name}-1.0.0.tar").removed_at
        await follow(world, node)
    assert mirror_of(node).index.get_any(f"tarballs/{name}-1.0.0.tar") is None
    found = await status(node)
    assert (found.state, found.stored) == ("complete", found.files)
    assert not [each for each in logs if each["log_level"] == "warning"]


@pytest.mark.parametrize("has_rule", [False, True])
@pytest.mark.parametrize("prefix", ["/repo", ""])
async def test_a_first_install_does_not_wait_for_the_upstream(world, node, prefix, has_rule):
    if has_rule:
        await add_rules(node, "cooldown 1d")
    await world.advance(days=3)
    await mirror_of(node).poller.poll()
    for path in ("packages/oak", "tarballs/oak-1.0.0.tar"):
        response = await request(node, f"{prefix}/{path}")
        assert (response.status, response.headers["X-Cache"]) == (200, "HIT")
    # The transparent mirror renews the entry's freshness header in the background.
    assert downloads(world) == ({} if prefix else {"packages/oak": 1})
    world.upstream.retire("oak", "1.0.0")
    await follow(world, node, seconds=31 if prefix else 3600)  # after that renewal
    assert (await releases(node.hub.nobody, ENTRIES[0]))["1.0.0"].retired


@pytest.mark.parametrize("cause", ["advisory", "young", "off"])
async def test_the_lists_do_not_confirm_every_old_entry(world, node, cause):
    match cause:
        case "advisory":
            world.upstream.set_advisories("oak", "1.0.0", wire.Severity.HIGH)
        case "young":
            world.upstream.publish("oak", "1.0.1", age=timedelta())
    await follow(world, node)
    assert (await request(node, ENTRIES[0])).status == 200
    if cause == "off":
        await configure(node, complete=False)
    await world.advance(days=3)
    await mirror_of(node).poller.poll()
    world.upstream.requests.clear()
    assert (await request(node, ENTRIES[0])).status == 200
    assert downloads(world) == {"packages/oak": 1}


async def test_entries_are_revalidated_hourly_when_settled_or_weekly(world, node):
    world.upstream.set_advisories("ash", "1.0.0", wire.Severity.HIGH)
    world.upstream.publish("elm", "1.2.0", age=timedelta())
    await follow(world, node)
    world.upstream.requests.clear()
    for _ in range(7 * 24):
        await follow(world, node, hours=1)
    counts = {name: downloads(world)[f"packages/{name}"] for name in RELEASES}
    assert (counts["ash"], counts["oak"]) == (7 * 24, 1)
    assert counts["elm"] in (1, 2)
