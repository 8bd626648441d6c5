"""Reconnection attempts to an absent member."""

import asyncio
from unittest.mock import AsyncMock, Mock

from cluster.connection_manager import LAST_RETRY_SECONDS, AddressBook, ConnectionManager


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
