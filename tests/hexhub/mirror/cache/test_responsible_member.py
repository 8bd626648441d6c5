"""The hub selects the load balancer's member for a package, while that one is available."""

import asyncio
from types import SimpleNamespace

import pytest

from hexhub.formats.network import package_affinity
from hexhub.mirror.cache.fetch_coordinator import SERVING_PEER
from hexhub.mirror.cache.responsible_member import select
from hexhub.storage.backends import layers_of
from hexhub.storage.peers.fetching import Fetcher
from hexhub.storage.spool import is_small
from tests.hexhub.mirror.release_checks import open_world
from tests.support.polling import eventually

PATHS = [f"packages/oak{number}" for number in range(300)]


def members(*, lost=""):
    return [
        SimpleNamespace(name=name, reachable=name != lost, replica=name == "a")
        for name in ("d", "a", "c", "b")
    ]


def test_the_load_balancers_choice_is_preferred():
    for path in PATHS:
        expected = package_affinity.preferred(path.removeprefix("packages/"), "bcd")
        tarball = path.replace("packages", "tarballs") + "-1.0.0-rc.1.tar"
        assert {select(members(), members(), each) for each in (path, tarball)} == {expected}


def test_a_lost_member_moves_only_its_own_packages():
    before = {path: select(members(), members(), path) for path in PATHS}
    after = {path: select(members(lost="c"), members(lost="c"), path) for path in PATHS}
    moves = {(before[path], after[path]) for path in PATHS}
    assert moves == {("b", "b"), ("d", "d"), ("c", "b"), ("c", "d")}


@pytest.mark.extended
async def test_members_that_select_each_other_do_not_wait_for_each_other(tmp_path, monkeypatch):
    async with open_world(tmp_path) as world:
        world.upstream.publish("pine", "1.0.0")
        nodes = [await world.start_member(name) for name in "ab"]
        both, served = asyncio.Barrier(2), []
        for node, other in zip(nodes, "ba", strict=True):
            await node.hub.nobody.get("/names")
            coordinator = node.hub.hub.mirror.cache.peers.coordinator

            def choose(members, path, skip, other=other):
                return other if members else None

            async def fetch(path, *arguments, fetch=coordinator.fetch, **options):
                if is_asking := path == "packages/pine" and not SERVING_PEER.get():
                    await both.wait()
                found = await fetch(path, *arguments, **options)
                served.extend([found is not None] * is_asking)
                return found

            monkeypatch.setattr(coordinator, "_select", choose)
            monkeypatch.setattr(coordinator, "fetch", fetch)
        responses = await asyncio.gather(*(each.hub.nobody.get("/packages/pine") for each in nodes))
        assert ([each.status for each in responses], served) == ([200, 200], [True, True])


@pytest.mark.extended
async def test_a_file_whose_copy_is_deferred_comes_from_its_member(tmp_path, monkeypatch):
    async with open_world(tmp_path) as world:
        world.upstream.publish("pine", "1.0.0")
        hubs = [(await world.start_member(name)).hub for name in "ab"]
        for hub in hubs:
            await hub.nobody.get("/names")
        paths = ("packages/pine", "tarballs/pine-1.0.0.tar")
        owner, other = sorted(
            hubs, key=lambda hub: bool(hub.hub.mirror.coordinator.peer_for(paths[0]))
        )

        async def never(*_):
            await asyncio.Future()

        async def fetch_singly(_, checksum, error):
            singly.append(checksum)
            raise error

        singly = []
        for name in ("_fetch", "fetch_batch"):
            monkeypatch.setattr(Fetcher, name, never)
        monkeypatch.setattr(Fetcher, "open_fetched", fetch_singly)
        expected = [(await owner.nobody.get(f"/{path}")).body for path in paths]
        await eventually(lambda: all(map(other.hub.mirror.index.get, paths)))
        assert layers_of(other.hub.storage).peers.queue.behind
        assert [(await other.nobody.get(f"/{path}")).body for path in paths] == expected
        # After such a failure, the upstream would supply the same bytes.
        assert (singly == []) == all(is_small(len(body)) for body in expected)
