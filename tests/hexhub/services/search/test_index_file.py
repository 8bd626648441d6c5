"""The documentation index never leaves its database open."""

import asyncio
import sqlite3
import threading
from contextlib import closing
from unittest.mock import Mock

import pytest

from hexhub.services.search import docs
from hexhub.services.search.fulltext.index import Index


async def test_an_index_that_is_still_opening_at_shutdown_is_closed(tmp_path, monkeypatch):
    opening, proceed, index = threading.Event(), threading.Event(), Mock()

    def open_slowly(path):
        opening.set()
        proceed.wait(10)
        return index

    monkeypatch.setattr(docs, "Index", open_slowly)
    search = docs.DocsSearch(Mock(), Mock(), Mock(), tmp_path / "docs.sqlite3")
    query = asyncio.create_task(search.find("text", []))
    await asyncio.to_thread(opening.wait)
    query.cancel()
    asyncio.get_running_loop().call_soon(proceed.set)
    await search.close()
    index.close.assert_called_once()


def test_a_file_with_a_corrupt_table_is_replaced(tmp_path):
    Index(path := tmp_path / "docs.sqlite3").close()
    with path.open("r+b") as file:
        file.seek(4096)  # the first table's page
        file.write(b"\xff" * 4096)
    with closing(Index(path)) as index:
        assert index.packages() == {}


def test_a_file_that_cannot_be_created_fails_with_the_cause(tmp_path, monkeypatch):
    connection = Mock()
    connection.execute.side_effect = sqlite3.OperationalError("database or disk is full")
    monkeypatch.setattr(sqlite3, "connect", connect := Mock(return_value=connection))
    with pytest.raises(sqlite3.OperationalError, match="full"):
        Index(tmp_path / "docs.sqlite3")
    assert connection.close.call_count == connect.call_count
