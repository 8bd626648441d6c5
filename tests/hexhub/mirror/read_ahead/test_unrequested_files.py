"""A file that only read-ahead has fetched changes no result, until it is requested."""

import pytest

from hexhub.domain.catalog import daily_usage
from hexhub.domain.operations import cached_files
from hexhub.schema import PUBLIC
from tests.hexhub.mirror.read_ahead.walks import (
    NEW,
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
from tests.hexhub.mirror.release_checks import add_rules, releases

pytestmark = pytest.mark.extended


@pytest.fixture(autouse=True)
async def completed_read_ahead(world, node):
    await release(world, node)
    assert unrequested(node) == WALKED


async def paths(node, *words):
    return {row["path"] for row in await output(node, *words)}


async def test_listings_and_exports_omit_it(world, node):
    listed = await paths(node, "list")
    assert await paths(node, "list", "--unrequested") - listed == WALKED
    assert await paths(node, "verify") >= WALKED
    assert "never" in (await node("mirror", "show", "extra", "--unrequested")).out
    page = (await request(node, "/packages", Accept="text/html")).body
    assert (b"/packages/web" in page, b"/packages/extra" in page) == (True, False)
    await world.transfer(node, offline := await world.start("offline", hexhub_offline="true"))
    assert await paths(offline, "list", "--unrequested") == listed
    assert unrequested(node) == WALKED


async def test_a_paused_hub_neither_lists_nor_serves_it(node):
    adjust(node, offline=True, paused=True)
    assert list(await releases(node.hub.nobody, "/repo/packages/web")) == ["1.0.0"]
    assert {(await request(node, f"/{path}")).status for path in WALKED} == {503}
    adjust(node, offline=False, paused=False)
    assert unrequested(node) == WALKED


@pytest.mark.parametrize("action", ["tarballs", "prefetch", "import", "paused import"])
async def test_the_mark_is_cleared(world, node, action):
    if action == "tarballs":
        for path in (NEW, "/tarballs/extra-1.0.0.tar"):
            await request(node, path)
    elif action == "prefetch":
        await output(node, "add", "web")
    else:
        await install(source := await world.start("source"), "web-1.0.1", "extra-1.0.0")
        adjust(node, offline=action == "paused import")
        await world.transfer(source, node)
    assert await paths(await world.start("hub"), "list") >= WALKED


async def test_an_export_has_the_tarball_that_a_license_rule_needs(node):
    await add_rules(node, "license deny AGPL-*")
    await request(node, "/repo/packages/extra")
    assert unrequested(node) == {NEW[1:]}


async def test_an_evicted_file_is_not_downloaded_again_in_a_loop(world, node):
    await output(node, "evict", "--path", NEW[1:])
    await follow(world, node, hours=1)
    assert world.upstream.requests[NEW] == 1


async def test_it_is_evicted_first_and_with_its_package(node):
    quota = str(mirror_of(node).cached.tarball("web", "1.0.0").size)
    assert await paths(node, "evict", "--quota", quota, "--dry-run") == WALKED - {"packages/extra"}
    assert NEW[1:] in await paths(node, "evict", "web")


@pytest.mark.parametrize("is_requested", [False, True])
async def test_it_is_deleted_after_an_upstream_removal(world, node, is_requested):
    if is_requested:
        await request(node, NEW)
    world.upstream.remove("web", "1.0.1")
    await follow(world, node)
    assert (await request(node, NEW)).status == (200 if is_requested else 404)
    assert (await output(node, "stats"))["removed_upstream"] == is_requested
    await follow(world, node)
    assert (mirror_of(node).index.get_any(NEW[1:]) is not None) == is_requested


@pytest.mark.parametrize("route", ["/repo", ""])
@pytest.mark.parametrize("removed", ["web-1.0.1", "extra-1.0.0"])
async def test_its_first_request_finds_a_removal_that_no_poll_has_seen(world, node, route, removed):
    world.upstream.remove(*removed.split("-"))
    await world.advance(days=8)
    for _ in range(2):
        assert (await request(node, f"{route}/tarballs/{removed}.tar")).status == 404


@pytest.mark.parametrize("is_removed", [False, True])
async def test_its_first_request_waits_for_a_slow_upstream(world, node, monkeypatch, is_removed):
    if is_removed:
        world.upstream.remove("web", "1.0.1")
    await world.advance(days=8)
    monkeypatch.setattr(mirror_of(node).upstream, "is_slow", lambda site: True)
    assert (await request(node, NEW)).status == (404 if is_removed else 200)


@pytest.mark.parametrize("lists", ["outdated", "unchanged", "rolled back"])
async def test_the_upstream_decides_if_a_removal_is_unconfirmed(world, node, monkeypatch, lists):
    upstream = world.upstream
    if lists == "outdated":
        upstream.stale["/versions"] = upstream.files["/versions"]
        upstream.remove("web", "1.0.1")
    elif lists == "unchanged":
        upstream.statuses = {"/packages/web": 404, NEW: 404}
    else:
        upstream.statuses = {"/packages/web": 404, NEW: 404, "/versions": 400}
        monkeypatch.setattr(mirror_of(node).cache, "is_rolled_back", "versions".__eq__)
    await world.advance(days=8)
    assert (await request(node, NEW)).status == 404


async def test_the_upstream_decides_if_only_the_list_omits_it(world, node):
    world.upstream.stale["/packages/web"] = world.upstream.files["/packages/web"]
    world.upstream.remove("web", "1.0.1")
    world.upstream.publish("extra", "1.0.1")
    await follow(world, node)
    assert (await request(node, NEW)).status == 404


@pytest.mark.parametrize("doubt", ["stale entry", "unlisted"])
async def test_a_license_rule_does_not_retain_a_release_that_may_be_removed(world, node, doubt):
    upstream = world.upstream
    await add_rules(node, "license deny AGPL-*")
    upstream.stale["/packages/web"] = upstream.files["/packages/web"]
    upstream.remove("web", "1.0.1")
    if doubt == "unlisted":
        upstream.publish("extra", "1.0.1")
        await follow(world, node)
    else:
        upstream.statuses = {"/packages/web": 400, "/versions": 400}
        await world.advance(days=8)
    assert (await request(node, "/repo/packages/web")).status == 200
    assert NEW[1:] in unrequested(node)
    assert (await request(node, f"/repo{NEW}")).status == 404


@pytest.mark.parametrize("status", [403, 404, 503])
async def test_it_is_served_while_the_upstream_refuses_every_file(world, node, monkeypatch, status):
    monkeypatch.setattr(
        mirror_of(node).verified.removals, "contradicted_versions", lambda _: {"1.0.1"}
    )
    adjust(node, retry_attempts=0)
    world.upstream.statuses = dict.fromkeys(world.upstream.files, status)
    await world.advance(days=8)
    assert (await request(node, NEW)).body == world.upstream.files[NEW]


async def test_a_request_on_another_node_prevents_the_deletion(node):
    await request(node, NEW)
    deletion = cached_files.RowChange(None, None, if_unrequested=True)
    await node.hub.hub.store.transact(cached_files.write, PUBLIC, dict.fromkeys(WALKED, deletion))
    assert await paths(node, "list", "--unrequested") & WALKED == {NEW[1:]}


async def test_it_expires_after_90_days_unless_a_walk_selects_it(world, node):
    world.upstream.publish("web", "1.0.2")
    for days, expected in ((89, WALKED), (2, set()), (91, set())):
        await world.advance(days=days)
        await request(node, "/repo/packages/web")
        await follow(world, node)
        assert unrequested(node) == expected | {"tarballs/web-1.0.2.tar"}
    await follow(world, node, days=91)
    assert unrequested(node) == set()
    assert world.upstream.requests["/tarballs/web-1.0.2.tar"] == 1
    assert mirror_of(node).cached.tarball("web", "1.0.0")


async def test_statistics_show_the_used_share_and_no_saving_for_the_first_request(world, node):
    hub, size = node.hub.hub, len(world.upstream.files[NEW])
    for _ in range(2):
        await request(node, NEW)
    total = sum(len(world.upstream.files[f"/{path}"]) for path in WALKED)
    expected = {"enabled": True, "suspended": None, "files": 3, "bytes": total, "used_bytes": size}
    assert (await output(node, "stats"))["read_ahead"] == expected
    assert f"{size / total:.0%} used" in (await node("mirror", "stats")).out
    await hub.counters.flush()
    with hub.store.view() as view:
        days = filter(None, daily_usage.recent(view, hub.now().date()).values())
        assert sum(day.totals.get(daily_usage.SAVED_BYTES, 0) for day in days) == size
