"""Reconnection attempts to an absent member."""

import asyncio
from unittest.mock import AsyncMock, Mock

from cluster.membership.connection_manager import LAST_RETRY_SECONDS, AddressBook, ConnectionManager
from tests.support.polling import eventually


async def test_attempts_continue_after_more_failures_than_a_float_has_exponents(tmp_path):
    absent, attempts = "1/b", 1100
    raft = Mock(member="2/a", replica=False, replicas=frozenset(), neighbors=frozenset())
    raft.carrier.has.return_value = False
    streams = Mock(dial=AsyncMock(side_effect=ConnectionRefusedError))
    book = AddressBook(tmp_path / "addresses")
    book.update({absent: ("127.0.0.1", 1)})
    manager = ConnectionManager(raft, streams, book, None, lambda hello: True)
    for number in range(attempts):
        manager._ensure_connected(absent, number * LAST_RETRY_SECONDS)
        await asyncio.sleep(0)
    assert streams.dial.await_count == attempts
    assert manager.unreachable_members() == {absent}


async def test_a_connected_member_is_not_polled_until_it_disconnects(tmp_path, monkeypatch):
    monkeypatch.setattr("cluster.membership.connection_manager.POLL_SECONDS", 0)
    raft = Mock(member="2/a", replica=False, replicas=frozenset(), neighbors=frozenset({"1/b"}))
    raft.has_wire.return_value = False
    streams = Mock(dial=AsyncMock(side_effect=ConnectionRefusedError))
    book = AddressBook(tmp_path / "addresses")
    book.update({"1/b": ("127.0.0.1", 1)})
    running = asyncio.create_task(ConnectionManager(raft, streams, book, None, bool).run())
    for _ in range(20):
        await asyncio.sleep(0)
    assert raft.carrier.has.call_count == 1
    raft.carrier.has.return_value = False
    await asyncio.to_thread(raft.on_disconnect)
    await eventually(lambda: streams.dial.await_count)
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)
