"""Matching and ranking in the documentation index."""

from contextlib import closing

import pytest

from hexhub.search.index import Index
from hexhub.search.sources import Item

ENTRIES = {
    "Json.Encode": "encode encode",
    "Json.encode/2": "encode a value",
    "Examples - Json.encode!/2": "encode",
    "Json.encode!/2": "Raises on errors. " * 20,
    "Conn.put_cookie/4": "Puts a response cookie.",
    "Query.from/2": "Creates a response.",
}


@pytest.fixture
def search(tmp_path):
    with closing(Index(tmp_path / "index")) as index:
        items = [Item("function", "a.html", title, text) for title, text in ENTRIES.items()]
        index.put("acme", "core", "1.0.0", "00", items)
        yield lambda text, offset=0: [
            hit.title for hit in index.find(text, ["acme"], None, 10, offset)
        ]


@pytest.mark.parametrize(
    ("query", "first"),
    [
        ("encode!", "Json.encode!/2"),
        ("Json.encode!/2", "Json.encode!/2"),
        ("encode", "Json.encode/2"),
        ("from", "Query.from/2"),
        ("How do I set a cookie?", "Conn.put_cookie/4"),
    ],
)
def test_best_match_is_first(search, query, first):
    assert search(query)[0] == first


def test_paging_does_not_broaden_the_query(search):
    assert search("the response cookie") == ["Conn.put_cookie/4"]
    assert search("the response cookie", offset=1) == []
