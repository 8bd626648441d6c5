"""Which files a change and a client's miss cache."""

from datetime import timedelta
from unittest.mock import AsyncMock

import pytest
from aiohttp.web import Response

from hexhub.formats.repository.registry import Dependency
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
from tests.hexhub.mirror.release_checks import add_rules, poll, releases
from tests.support.locks import mix_lock
from tests.support.polling import eventually

pytestmark = pytest.mark.extended


async def test_a_new_release_and_its_dependency_are_served_during_an_outage(world, node):
    async def fail(_):
        return Response(status=503)

    await release(world, node)
    assert unrequested(node) == WALKED
    adjust(node, retry_attempts=0)  # the clock is stopped
    world.upstream.outage = fail
    await world.advance(days=1)
    await install(node, "web-1.0.1", "extra-1.0.0")
    assert unrequested(node) == set()


async def test_only_the_highest_release_and_the_series_in_use_are_cached(world, node):
    for version in ("1.0.1", "1.0.2", "1.1.0", "1.2.0", "2.0.0", "9.0.0", "10.0.0", "11.0.0-rc.1"):
        world.upstream.publish("web", version)
    await follow(world, node)
    assert unrequested(node) == {
        f"tarballs/web-{each}.tar" for each in ("1.0.2", "1.2.0", "10.0.0")
    }


@pytest.mark.parametrize("path", ["packages/extra", "tarballs/extra-1.0.0.tar"])
async def test_a_package_is_followed_from_its_first_request(world, node, path):
    world.upstream.publish("extra", "1.0.1")
    await request(node, f"/repo/{path}")
    await follow(world, node)
    assert unrequested(node) == {"tarballs/extra-1.0.1.tar"}


@pytest.mark.parametrize(("days", "expected"), [(89, WALKED), (91, set())])
async def test_a_package_is_followed_for_90_days_after_each_request(world, node, days, expected):
    await follow(world, node)
    await follow(world, node, days=days)
    await release(world, node)
    assert unrequested(node) == expected
    await request(node, "/repo/packages/web")
    await follow(world, node)
    assert unrequested(node) == WALKED


async def test_a_prefetched_package_is_followed_forever(world, node):
    await output(node, "add", "web")
    await follow(world, node, days=1000)
    await release(world, node)
    assert unrequested(node) == WALKED


async def test_an_imported_package_is_followed(world, node):
    await world.advance(days=200)
    await world.transfer(node, other := await world.start("other"))
    await follow(world, other)
    await release(world, other)
    assert unrequested(other) == WALKED


async def test_only_the_last_weeks_packages_are_revalidated(world, node):
    await follow(world, node, days=8)
    world.upstream.requests.clear()
    for _ in range(3):
        await follow(world, node, hours=1)
    assert world.upstream.requests == dict.fromkeys(
        ("/names", "/versions", "/keys/intermediate", "/keys/signing"), 3
    )


async def test_polling_ends_when_no_package_is_in_use(world, node):
    await follow(world, node, days=91)
    world.upstream.requests.clear()
    await follow(world, node)
    assert not world.upstream.requests


async def test_a_change_of_an_unrequested_dependency_is_followed(world, node):
    await release(world, node)
    for version in ("1.1.0", "2.0.0"):
        world.upstream.publish("extra", version, needs=["web"])
    await follow(world, node)
    assert unrequested(node) == WALKED | {"tarballs/extra-1.1.0.tar"}


async def test_a_restart_loses_no_change(world, node):
    world.upstream.publish("web", "1.0.1", needs=["extra"])
    await world.advance(seconds=31)
    await poll(node)
    await follow(world, node := await world.start("hub"))
    assert unrequested(node) == WALKED


async def test_releases_in_a_cooldown_are_cached_but_served_only_after_it(world, node):
    await add_rules(node, "cooldown 2d", "deny web == 1.0.4")
    world.upstream.publish("web", "1.0.1")
    for version, hours in (("1.0.2", 47), ("1.0.3", 1), ("1.0.4", 0)):
        world.upstream.publish("web", version, age=timedelta(hours=hours))
    await follow(world, node)
    cached = {f"tarballs/web-1.0.{patch}.tar" for patch in (1, 2, 3)}
    assert unrequested(node) == cached
    paths = ("/repo/tarballs/web-1.0.2.tar", "/tarballs/web-1.0.2.tar")
    for path in (*paths, "/api/packages/web/releases/1.0.2/download"):
        assert (await request(node, path)).status == 403
    assert unrequested(node) == cached
    adjust(node, retry_attempts=0)
    world.upstream.statuses = dict.fromkeys(world.upstream.files, 503)
    await world.advance(hours=2)
    assert max(await releases(node.hub.nobody, "/repo/packages/web")) == "1.0.2"
    assert {(await request(node, path)).status for path in paths} == {200}


async def test_the_release_below_a_retired_one_is_cached_for_gleam(world, node):
    world.upstream.publish("web", "1.0.2")
    world.upstream.retire("web", "1.0.2")
    await release(world, node)
    assert unrequested(node) == WALKED | {"tarballs/web-1.0.2.tar"}


async def test_a_denied_license_selects_the_next_release(world, node):
    await add_rules(node, "license deny AGPL-*")
    world.upstream.publish("web", "1.0.2", licenses=["AGPL-3.0-only"])
    world.upstream.publish("web", "2.0.0")
    await release(world, node)
    await follow(world, node)
    assert unrequested(node) >= WALKED


async def test_a_license_rule_with_a_cooldown_repeats_no_walk(world, node, monkeypatch):
    await add_rules(node, "license deny AGPL-*", "cooldown 7d")
    world.upstream.publish("extra", "2.0.0", age=timedelta(days=1))
    await release(world, node, age=timedelta(days=1))
    for _ in range(2):
        await follow(world, node)
    monkeypatch.setattr(mirror_of(node).read_ahead.steps, "run", step := AsyncMock())
    await follow(world, node)
    step.assert_not_called()


async def test_rules_select_the_release_and_apply_when_it_is_served(world, node):
    world.upstream.publish("web", "1.0.2")
    await add_rules(node, "deny web == 1.0.2")
    await release(world, node)
    await add_rules(node, "deny extra")
    assert (await request(node, "/repo/tarballs/extra-1.0.0.tar")).status == 403
    assert unrequested(node) == WALKED - {"packages/extra"}  # a miss also requests the entry


async def test_a_blocked_indirect_dependency_selects_the_next_release(world, node):
    await add_rules(node, "deny bad")
    for name, version, needs in (
        ("bad", "1.0.0", []),
        ("lib", "1.0.0", ["bad"]),
        ("web", "1.0.2", ["lib"]),
    ):
        world.upstream.publish(name, version, needs=needs)
    await release(world, node)
    assert unrequested(node) >= WALKED
    assert world.upstream.requests["/tarballs/bad-1.0.0.tar"] == 0


async def test_no_withheld_foreign_or_invalid_name_is_requested(world, node):
    assert (await node("package", "reserve", "acme_*")).code == 0
    foreign = Dependency("billing", "~> 1.0", repository="acme")
    world.upstream.requests.clear()
    await release(world, node, needs=["acme_auth", "../names", foreign])
    assert set(world.upstream.requests) == {"/names", "/versions", "/packages/web", NEW}


@pytest.mark.parametrize(
    ("route", "agent", "tarballs"),
    [("/repo", "Hex/2.6.0", ()), ("", "hex_core/0.12 (rebar3/3.28.0)", ("lib", "extra"))],
)
async def test_a_miss_caches_entries_and_for_rebar3_tarballs(world, node, route, agent, tarballs):
    upstream = world.upstream
    upstream.publish("lib", "1.0.0", needs=["extra"])
    upstream.publish("option", "1.0.0", needs=["unneeded"])
    upstream.publish("app", "1.0.0", needs=["lib", Dependency("option", "~> 1.0", True)])
    await request(node, f"{route}/packages/app", **{"User-Agent": agent})
    entries = {f"packages/{each}" for each in ("lib", "extra", "option")}
    assert unrequested(node) == entries | {f"tarballs/{each}-1.0.0.tar" for each in tarballs}
    assert upstream.requests["/packages/unneeded"] == 0


async def test_a_cluster_downloads_once_and_any_node_clears_the_mark(world):
    nodes = [await world.start_member(name) for name in "abc"]
    names = [f"lib{number}" for number in range(9)]
    for name in names:
        world.upstream.publish(name, "1.0.0", needs=["extra"])
    for node in nodes:
        await install(node, "web-1.0.0")
    await release(world, *nodes, needs=names)
    await eventually(lambda: all(len(unrequested(node)) == 21 for node in nodes))
    paths = sorted(unrequested(nodes[0]))
    for number, path in enumerate(paths):
        assert (await nodes[number % 3].hub.nobody.get(f"/{path}")).status == 200
    await eventually(lambda: not any(map(unrequested, nodes)))
    assert {world.upstream.requests[f"/{path}"] for path in paths if "tarballs" in path} == {1}

    world.upstream.statuses["/tarballs/web-1.0.2.tar"] = 429
    world.upstream.publish("web", "1.0.2")
    await follow(world, *nodes)
    await eventually(
        lambda: all("429" in str(mirror_of(n).upstream.background_obstacle()) for n in nodes)
    )


async def test_a_young_release_is_revalidated_in_the_background(world, node):
    await release(world, node, age=timedelta())
    await follow(world, node, hours=5)
    before = world.upstream.requests["/packages/web"]
    old = (await releases(node.hub.nobody, "/repo/packages/web"))["1.0.1"]
    assert world.upstream.requests["/packages/web"] == before

    world.upstream.freeze("/names", "/versions")
    world.upstream.publish("web", "1.0.1", licenses=["ISC"], age=timedelta(hours=5))
    await follow(world, node, seconds=60)
    new = mirror_of(node).index.get(NEW[1:])
    assert new.checksum != old.outer_checksum
    assert NEW[1:] in unrequested(node)


@pytest.mark.parametrize("response", [403, 404, "web page"])
async def test_gleam_resolves_a_new_release_while_the_api_is_filtered(world, node, response):
    async def web_filter(_):
        if response == "web page":
            return Response(text="<html>Blocked</html>", content_type="text/html")
        return Response(status=response)

    await release(world, node)
    adjust(node, retry_attempts=0)
    world.upstream.outage = web_filter
    path, agent = "/api/packages/web/releases/", {"User-Agent": "hexpm (5.0.0)"}
    found = (await request(node, path + "1.0.1", **agent)).value
    assert (found["version"], list(found["requirements"])) == ("1.0.1", ["extra"])
    assert (await request(node, path + "9.0.0", **agent)).status in (404, 502)


async def test_a_prefetch_names_an_outdated_entry(world, node, tmp_path):
    world.upstream.freeze("/packages/web")
    await release(world, node)
    (lock := tmp_path / "mix.lock").write_bytes(mix_lock({"web": "1.0.1"}))
    done = await node("mirror", "add", "--lock", str(lock))
    assert (done.code, "outdated registry entry" in done.out) == (1, True), done
