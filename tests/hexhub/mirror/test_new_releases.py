"""The gate and `mirror add` call a release absent only after a revalidation."""

from datetime import timedelta

import pytest

from tests.hexhub.mirror.release_checks import gate, open_world
from tests.support.locks import mix_lock


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        world.upstream.publish("oak", "1.0.0")
        yield world


@pytest.fixture
async def node(world):
    """A hub that has just validated its lists and an entry."""
    node = await world.start("hub")
    assert await gate(node.hub.nobody, "oak", "1.0.0") == {"passed"}
    assert (await node.hub.nobody.get("/packages/mistyped")).status == 404
    return node


@pytest.mark.parametrize("name", ["oak", "debut"])
@pytest.mark.parametrize("caller", ["gate", "add", "lock"])
async def test_a_release_of_the_last_second_is_found(world, node, tmp_path, name, caller):
    world.upstream.publish(name, "1.1.0", age=timedelta())
    if caller == "gate":
        assert await gate(node.hub.nobody, name, "1.1.0") == {"passed"}
        return
    (tmp_path / "mix.lock").write_bytes(mix_lock({name: "1.1.0"}))
    arguments = [f"{name}@1.1.0"] if caller == "add" else ["--lock", str(tmp_path / "mix.lock")]
    done = await node("mirror", "add", *arguments)
    assert done.code == 0, done
    assert node.hub.hub.mirror.index.get(f"tarballs/{name}-1.1.0.tar")


async def test_unlisted_names_share_one_revalidation_and_are_not_sent(world, node):
    before = world.upstream.requests["/names"]
    lock = mix_lock({f"ledger{number}": "1.0.0" for number in range(40)})
    assert len((await node.hub.nobody.post("/api/check", data=lock)).value["findings"]) == 40
    assert world.upstream.requests["/names"] == before + 1
    assert (await node("mirror", "add", "ledger@1.0.0")).code != 0
    assert not [path for path in world.upstream.requests if "ledger" in path]


@pytest.mark.parametrize("name", ["oak", "debut"])
async def test_a_failed_revalidation_proves_no_absence(world, node, name):
    world.upstream.statuses |= {"/names": 503, "/versions": 503}
    assert await gate(node.hub.nobody, name, "1.1.0") == {"incomplete"}
    assert not [path for path in world.upstream.requests if "debut" in path]
