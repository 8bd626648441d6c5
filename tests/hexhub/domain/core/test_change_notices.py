"""A notice reaches only the task whose transaction committed it."""

import asyncio

import pytest

from hexhub.domain.core import change_notices
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.errors import NotFound
from hexhub.schema import Setting


def count(tx):
    row = tx.get(Setting, "count")
    value = (row.value if row else b"") + b"x"
    tx.put(Setting(name="count", value=value))
    change_notices.add(tx, ChangeNotice(NoticeKind.OMITTED, value.decode()))


async def test_a_conflicting_run_and_another_task_deliver_nothing(hub):
    store = hub.hub.store
    with change_notices.collecting(asyncio.current_task) as collector:
        await store.transact_after(lambda: asyncio.create_task(store.transact(count)), count)
        await store.transact_in_thread(count)
    assert [each.text for each in collector.entries] == ["xx", "xxx"]


async def test_a_refused_run_delivers_nothing(hub):
    def refuse(tx):
        count(tx)
        raise NotFound

    with change_notices.collecting(asyncio.current_task) as collector, pytest.raises(NotFound):
        await hub.hub.store.transact(refuse)
    assert collector.entries == []
