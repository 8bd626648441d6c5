"""Files that are not in use yield to the new releases of the packages that are."""

import json

import pytest
from structlog.testing import capture_logs

from tests.hexhub.mirror.complete.fills import configure
from tests.hexhub.mirror.read_ahead.walks import (
    WALKED,
    adjust,
    follow,
    install,
    mirror_of,
    output,
    release,
    request,
    unrequested,
)

pytestmark = pytest.mark.extended

OLD = [f"old{number}-1.0.0" for number in range(19)]
METRIC = "hexhub_mirror_read_ahead_degraded"


def cached(node):
    paths = (row.path for row in mirror_of(node).index.all())
    return {path[9:-4] for path in paths if path.startswith("tarballs/")}


@pytest.fixture(autouse=True)
async def cache_at_quota(world, node):
    for each in OLD:
        world.upstream.publish(*each.split("-"))
    await install(node, *OLD)
    await configure(node, quota=(await mirror_of(node).totals.read()).quota_bytes)
    await mirror_of(node).eviction.enforce_quota()


async def reports(node):
    """Return the finding of `doctor`, and the metric."""
    found = json.loads((await node("doctor", "--json")).out)
    found = found["findings"] if isinstance(found, dict) else found
    messages = [each["message"] for each in found if each["check"] == "read-ahead"]
    metrics = (await request(node, "/metrics")).body.decode()
    return messages, f"{METRIC} 1.0" in metrics


async def test_only_files_that_are_not_in_use_are_evicted(world, node):
    await output(node, "add", "old0")
    await world.advance(days=91)
    await install(node, *OLD[1:-3])
    await request(node, "/repo/packages/web")  # a client that has its own copy of the tarball
    await release(world, node)
    await follow(world, node)
    await follow(world, node, minutes=5)
    assert unrequested(node) == WALKED
    assert cached(node) == {*OLD[:-3], "web-1.0.0", "web-1.0.1", "extra-1.0.0"}


async def test_an_excess_evicts_old_files_before_the_ones_that_were_read_ahead(world, node):
    quota = mirror_of(node).quota.limit
    await configure(node, quota=0)
    await world.advance(days=91)
    await install(node, "web-1.0.0")
    await release(world, node)
    await configure(node, quota=quota)
    await mirror_of(node := await world.start("hub")).read_ahead.enforce_quota()
    assert unrequested(node) == WALKED
    assert len(cached(node)) <= len(OLD) - 1


async def test_nothing_is_evicted_for_read_ahead_during_an_outage(world, node, monkeypatch):
    await world.advance(days=91)
    monkeypatch.setattr(mirror_of(node).upstream, "background_obstacle", lambda: "it fails")
    await follow(world, node)
    assert cached(node) == {*OLD, "web-1.0.0"}


@pytest.mark.parametrize("status", [403, 503])
async def test_nothing_is_evicted_after_a_start_until_the_upstream_responds(world, node, status):
    await configure(node, quota=mirror_of(node).quota.limit * 51 // 50)
    await world.advance(days=91)
    world.upstream.statuses = dict.fromkeys(world.upstream.files, status)
    node = await world.start("hub")
    await request(node, "/repo/packages/web")
    await follow(world, node)
    assert cached(node) == {*OLD, "web-1.0.0"}

    world.upstream.statuses = {}
    with capture_logs() as logs:
        await follow(world, node, minutes=10)
    assert len(cached(node)) < len(OLD)
    assert "evicted unused files to make room in the quota" in [each["event"] for each in logs]


async def test_a_suspension_of_a_day_is_reported_until_it_ends(world, node):
    await release(world, node)
    await follow(world, node, hours=23)
    assert cached(node) == {*OLD, "web-1.0.0"}
    assert await reports(node) == ([], False)
    await follow(world, node, hours=2)
    (message,), is_degraded = await reports(node)
    assert is_degraded
    assert "quota" in message
    await configure(node, quota=0)
    await follow(world, node, minutes=5)
    assert (await reports(node), unrequested(node)) == (([], False), WALKED)


async def test_a_pause_is_no_suspension(world, node):
    adjust(node, offline=True, paused=True)
    for _ in range(2):
        await follow(world, node, days=2)
    assert await reports(node) == ([], False)
