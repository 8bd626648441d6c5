"""A hub revalidates a package once per interval, regardless of its members and restarts."""

import asyncio
from datetime import timedelta

import pytest

from hexhub.errors import Unavailable
from hexhub.formats.repository.registry_values import Severity
from hexhub.mirror.registry.refresh_schedule import REVALIDATE_AFTER
from tests.hexhub.mirror.release_checks import gate, open_world, poll, settle

NAMES = [f"package{number}" for number in range(12)]


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        for name in NAMES:
            world.upstream.publish(name, "1.0.0")
        yield world


def take_counts(world):
    """Return the distinct numbers of upstream requests per package since the last call."""
    return {world.upstream.requests.pop(f"/packages/{name}", 0) for name in NAMES}


async def use(node):
    await poll(node)
    for name in NAMES:
        assert (await node.hub.nobody.get(f"/packages/{name}")).status == 200
    await poll(node)


@pytest.mark.release
async def test_members_share_each_revalidation(world):
    nodes = [await world.start_member(name) for name in ("hub1", "hub2", "hub3")]
    nodes.append(await world.start_member("replica", "replica"))

    async def in_turn(action, seconds=100):
        for node in nodes:
            await node.hub.hub.store.barrier()
            await action(node)
            await world.advance(seconds=seconds)
        return take_counts(world)

    async def check(node):
        for name in NAMES:
            assert await gate(node.hub.nobody, name, "1.0.0") == {"passed"}

    assert await in_turn(use) == {1}
    await world.advance(minutes=10)
    assert await in_turn(use) == {1}
    await world.advance(minutes=50)
    assert await in_turn(poll) == {1}
    nodes[1] = await world.start_member("hub2")
    assert await in_turn(poll) == {0}
    assert await in_turn(check, seconds=6) == {1}


@pytest.mark.extended
@pytest.mark.parametrize("damaged", [False, True])
async def test_a_restart_repeats_no_revalidation(world, damaged):
    node = await world.start("hub")
    await use(node)
    await world.advance(minutes=51)
    await poll(node)
    assert take_counts(world) == {2}
    if damaged:
        await node.hub.hub.mirror.cache.freshness.validations.save()
        (file,) = (node.hub.folder / "data/mirror").iterdir()
        file.write_bytes(file.read_bytes()[:20])
    await poll(await world.start("hub"))
    assert take_counts(world) == {1 if damaged else 0}


@pytest.mark.release
async def test_the_gate_does_not_accept_the_age_of_a_running_background_refresh(world):
    voter, replica = await world.start_member("hub"), await world.start_member("replica", "replica")
    name, mirror = NAMES[0], replica.hub.hub.mirror
    for node in (replica, voter):
        assert await gate(node.hub.nobody, name, "1.0.0") == {"passed"}
        await world.advance(minutes=30)
    world.upstream.set_advisories(name, "1.0.0", Severity.HIGH)
    refresh = mirror.cache.refresh(f"packages/{name}", mirror.verified.package, REVALIDATE_AFTER)
    background, (_, entry) = await asyncio.gather(refresh, mirror.package(name))
    assert background.age >= timedelta(minutes=30)
    assert entry.advisories


@pytest.mark.release
async def test_an_unstored_entry_from_a_member_verifies_a_tarball(world, monkeypatch):
    async def full(*_, **__):
        raise Unavailable("the disk is full")

    nodes = [await world.start_member(name) for name in ("hub1", "hub2")]
    for node in nodes:
        monkeypatch.setattr(node.hub.hub.mirror.cache.storer.writer, "store", full)
    mirror = nodes[0].hub.hub.mirror
    name = next(each for each in NAMES if mirror.coordinator.peer_for(f"packages/{each}"))
    await mirror.package(name)
    await settle(nodes[0])
    with pytest.raises(Unavailable, match="the disk is full"):
        await mirror.repair(f"tarballs/{name}-1.0.0.tar")
