"""Members compare their rows at one log index, without false alarms."""

import asyncio

import pytest

from cluster import Damaged
from cluster.maintenance import integrity
from cluster.maintenance.integrity import Comparison
from cluster.storage import file_check
from cluster.storage.environment import CheckInterrupted
from tests.cluster.damage import change_value, state_file, zero_pages
from tests.cluster.maintenance.sample_rows import ROW, fill
from tests.cluster.tables import Note, increment, put
from tests.support.polling import eventually


async def test_equal_members_are_compared_without_a_write(members):
    a, b, c = await members.three()
    r = await members.join("r", a, replica=True)
    await a.store.transact(fill)
    await b.compact()
    await r.store.barrier()
    await eventually(lambda: all(member.reachable for member in a.members()))
    before = a.store.applied
    found = await a.integrity.compare()
    assert sorted(found.digests) == ["a", "b", "c", "r"]
    assert len(set(found.digests.values())) == 1
    assert found.index == before == a.store.applied
    for node in (a, b, c, r):
        await eventually(lambda node=node: node.integrity.comparison == found)
        assert (node.integrity.differing, node.integrity.not_compared) == ([], {})


async def test_writes_and_compaction_cause_no_false_alarm(members):
    nodes = await members.three(map_size=64 << 10)
    done = asyncio.Event()

    async def write(node):
        number = 0
        while not done.is_set():
            number += 1
            note = Note(shelf=node.settings.name, title=str(number % 50), text="x" * number * 9)
            await node.store.transact(put, note)
            if not number % 40:
                await node.compact()

    writers = [asyncio.create_task(write(node)) for node in nodes]
    complete = set()
    try:
        async with asyncio.timeout(120):
            while len(complete) < 15:
                found = await nodes[len(complete) % 3].integrity.compare()
                assert not found.differing
                if not found.skipped:
                    complete.add(found.index)
    finally:
        done.set()
        await asyncio.gather(*writers)
    assert not any(node.integrity.damage for node in nodes)


@pytest.mark.parametrize("size", [100, 20_000], ids=["leaf page", "overflow pages"])
async def test_a_changed_value_is_reported_until_it_is_found_equal(members, size, monkeypatch):
    a, b, c = await members.three()
    await a.store.transact(put, Note(shelf="s", title="t", text=ROW.decode().rjust(size)))
    change_value(state_file(c.settings.directory), ROW, ROW.upper())
    assert (await a.integrity.compare()).differing == {"c"}
    await eventually(lambda: b.integrity.differing == c.integrity.differing == ["c"])
    with monkeypatch.context() as patch:
        patch.delitem(c.streams._served, integrity.SERVICE)
        assert "c" in (await a.integrity.compare()).skipped
    assert a.integrity.differing == ["c"]
    change_value(state_file(c.settings.directory), ROW.upper(), ROW)
    await a.integrity.compare()
    assert a.integrity.differing == []


async def test_members_that_cannot_be_compared_are_not_equal(members, monkeypatch):
    a, b, c = await members.three()
    assert set(a.integrity.not_compared) == {"a", "b", "c"}
    await c.close()
    with monkeypatch.context() as patch:
        patch.delitem(b.streams._served, integrity.SERVICE)
        await a.integrity.compare()
    assert set(a.integrity.not_compared) == {"b", "c"}
    assert "has no service" in a.integrity.not_compared["b"]
    assert b.integrity.comparison is None

    monkeypatch.setattr(integrity, "CATCH_UP_SECONDS", 0)
    monkeypatch.setattr(integrity._RemoteDigest, "begin", ahead(integrity._RemoteDigest.begin))
    assert (await a.integrity.compare()).digests == {}
    assert a.integrity.not_compared["a"] == "too far behind"


def ahead(begin):
    async def reports_more(self):
        return await begin(self) + 1000

    return reports_more


async def test_a_row_comparison_detects_a_members_damaged_state_file(members):
    a, _, c = await members.three()
    await a.store.transact(fill)
    zero_pages(state_file(c.settings.directory), ROW)
    assert "is damaged" in (await a.integrity.compare()).skipped["c"]
    await c.integrity.damage_found.wait()
    with pytest.raises(Damaged):
        await c.integrity.compare()


@pytest.mark.parametrize(
    ("digests", "differing"),
    [
        ({"a": "1", "b": "1", "c": "2", "r": "3"}, "cr"),
        ({"a": "1", "b": "2", "r": "1"}, "abr"),
        ({"a": "1", "r": "1"}, ""),
    ],
)
def test_only_a_majority_of_the_voters_decides(digests, differing):
    assert Comparison(1, digests, {}, ("a", "b", "c")).differing == set(differing)


async def test_a_check_never_delays_the_growth_of_the_map(open_node, monkeypatch):
    node = await open_node(map_size=64 << 10)
    loop, real = asyncio.get_running_loop(), file_check.check

    async def grow():
        await node.store.transact(fill, 200, 4000)
        await node.store.transact(increment, "c")

    def check_during_growth(path, **options):
        asyncio.run_coroutine_threadsafe(grow(), loop).result()
        return real(path, **options)

    monkeypatch.setattr(file_check, "check", check_during_growth)
    with pytest.raises(CheckInterrupted):
        await node.store.check_rows()
    assert not node.integrity.damage


async def test_a_comparison_reports_the_interruption_of_another_member(members, monkeypatch):
    a, _, c = await members.three()
    real = file_check.check

    def check_during_growth(path, **options):
        if path == state_file(c.settings.directory):
            c.store._state._env._grow()
        return real(path, **options)

    await eventually(lambda: all(member.reachable for member in a.members()))
    monkeypatch.setattr(file_check, "check", check_during_growth)
    found = await a.integrity.compare()
    assert (found.was_interrupted, list(found.skipped)) == (True, ["c"])
    await c.close()
    found = await a.integrity.compare()
    assert (found.was_interrupted, list(found.skipped)) == (False, ["c"])
