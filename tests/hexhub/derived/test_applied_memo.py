"""A remembered lookup is never older than the tables."""

from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import Mock

from hexhub.derived.applied_memo import AppliedMemo


def memo_of(rows):
    store = Mock(applied=1, view=lambda: nullcontext(rows))
    read = Mock(side_effect=lambda view, key: view.get(key))
    return store, read, AppliedMemo(store, read)


def test_a_row_is_read_once_per_applied_index():
    rows = {}
    store, read, memo = memo_of(rows)
    assert [memo.get("a"), memo.get("a"), read.call_count] == [None, None, 1]
    rows["a"], store.applied = "new", 2  # no subscriber has been notified yet
    assert [memo.get("a"), memo.get("a"), read.call_count] == ["new", "new", 2]


def test_replaced_tables_are_read_again_at_the_same_index():
    rows = {"a": "old"}
    store, _, memo = memo_of(rows)
    assert memo.get("a") == "old"
    rows["a"] = "new"
    store.subscribe.call_args.args[0](SimpleNamespace(keys=None))
    assert memo.get("a") == "new"
