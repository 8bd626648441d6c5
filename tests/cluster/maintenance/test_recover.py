"""Recovery of a cluster from one member after the majority is lost."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster import Damaged, DataInUse, LinkRefused, NotJoined, recover
from tests.cluster.members import Members, get
from tests.cluster.tables import Counter, increment
from tests.support.polling import eventually


async def test_a_recovered_member_forms_a_new_cluster_and_rejects_former_members(
    members: Members,
) -> None:
    a, b, _ = await members.three()
    await a.store.transact(increment, "c")
    await a.snapshot()
    await a.store.transact(increment, "c")
    old, applied = a.status().cluster, a.store.applied
    with pytest.raises(DataInUse):
        recover(a.settings.directory, name="a")
    await members.close()
    index, term = recover(a.settings.directory, name="a")
    assert index >= applied
    assert term >= 1
    a = await members.open("a")
    assert a.status().cluster != old
    assert [member.name for member in a.members()] == ["a"]
    assert await a.store.transact(increment, "c") == 3
    b = await members.open("b")
    with pytest.raises(LinkRefused, match="a and b belong to different clusters"):
        await b.streams.dial(a.address, "raft")
    with pytest.raises(NotJoined, match="must leave"):
        await b.join(a.address)
    fresh = await members.join("d", a)
    assert get(fresh, Counter, "c").value == 3
    await eventually(lambda: len(a.members()) == 2)


async def test_a_directory_without_data_is_not_recovered(tmp_path: Path) -> None:
    with pytest.raises(Damaged, match="no data"):
        recover(tmp_path, name="a")
