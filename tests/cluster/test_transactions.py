"""Views, transaction conflicts, side effects and change notifications."""

from __future__ import annotations

import asyncio
import random
import threading
from functools import partial
from itertools import islice

import pytest

from cluster import Change, KeyInvalid, Node, TooLarge, Transaction
from tests.cluster.tables import Book, Counter, Note, increment, put

pytestmark = pytest.mark.extended


async def test_a_row_is_readable_when_its_write_returns(node: Node) -> None:
    await node.store.transact(put, Note(shelf="a", title="t", text="hello"))
    with node.store.view() as view:
        assert view.get(Note, "a", "t") == Note(shelf="a", title="t", text="hello")
        assert view.get(Note, "a", "u") is None
        assert view.applied == node.store.applied


async def test_a_scan_is_ordered_by_key_and_filtered_by_prefix(node: Node) -> None:
    def fill(tx: Transaction) -> None:
        for shelf in ("a", "ab", "b"):
            for title in ("1", "2", "3"):
                tx.put(Note(shelf=shelf, title=title))

    await node.store.transact(fill)
    with node.store.view() as view:
        assert [(n.shelf, n.title) for n in view.scan(Note, "a")] == [
            ("a", "1"),
            ("a", "2"),
            ("a", "3"),
        ]
        assert [n.title for n in view.scan(Note, "ab", after=("ab", "1"))] == ["2", "3"]
        assert [n.title for n in view.scan(Note, "ab", reverse=True)] == ["3", "2", "1"]
        assert [n.title for n in view.scan(Note, "b", after=("b", "3"), reverse=True)] == ["2", "1"]
        assert {n.shelf for n in view.scan(Note, after=("a",))} == {"ab", "b"}
        assert [n.title for n in view.scan(Note, "ab", "2")] == ["2"]
        assert view.count(Note) == 9
        assert view.count(Note, "ab") == 3
        assert not list(view.scan(Note, "b", after=("c",)))


async def test_an_index_orders_rows_and_omits_null_values(node: Node) -> None:
    def fill(tx: Transaction) -> None:
        tx.put(Note(shelf="x", title="2", author="ann"))
        tx.put(Note(shelf="y", title="1", author="ann"))
        tx.put(Note(shelf="z", title="3", author=None))
        tx.put(Book(name="Z", tags=("old", "new", "old"), year="1999"))
        tx.put(Book(name="a", tags=("new",), year="1980"))

    await node.store.transact(fill)
    with node.store.view() as view:
        assert [n.title for n in view.find(Note, "author")] == ["1", "2"]
        assert [n.title for n in view.find(Note, "author", "ann", reverse=True)] == ["2", "1"]
        assert [n.title for n in view.find(Note, "author", after=("ann", "1", "y", "1"))] == ["2"]
        assert not list(view.find(Note, "author", "ann", after=("ann", "2", "x", "2")))
        assert [b.name for b in view.find(Book, "tag", "new")] == ["a", "Z"]
        assert [b.name for b in view.find(Book, "tag", "old")] == ["Z"]
        assert [b.name for b in view.find(Book, "lower")] == ["a", "Z"]
        assert [b.name for b in view.find(Book, "lower", "z")] == ["Z"]
    await node.store.transact(put, Note(shelf="y", title="1", author="bob"))
    await node.store.transact(lambda tx: tx.delete(Book(name="Z")))
    with node.store.view() as view:
        assert [n.author for n in view.find(Note, "author")] == ["ann", "bob"]
        assert [b.name for b in view.find(Book, "tag")] == ["a"]


@pytest.mark.parametrize(
    ("change", "is_conflict"),
    [
        (lambda tx: tx.put(Note(shelf="a", title="3", author="ann")), True),
        (lambda tx: tx.put(Note(shelf="a", title="1", author="ann", text="new")), True),
        (lambda tx: tx.delete(Note(shelf="a", title="1")), True),
        (lambda tx: tx.put(Note(shelf="a", title="3", author="bob")), False),
    ],
)
async def test_index_revision_changes_and_conflicts_with_its_rows(node, change, is_conflict):
    for title in "12":
        await node.store.transact(put, Note(shelf="a", title=title, author="ann"))
    loop, seen = asyncio.get_running_loop(), []

    def read(tx):
        seen.append(tx.index_revision(Note, "author", "ann"))
        if len(seen) == 1:
            asyncio.run_coroutine_threadsafe(node.store.transact(change), loop).result()
        tx.put(Book(name="result"))

    await node.store.transact_in_thread(read)
    assert seen[0][0] == 2
    assert len(seen) == len(set(seen)) == 1 + is_conflict
    with node.store.view() as view:
        assert view.index_revision(Note, "author", "ann") == seen[-1]


async def test_a_transaction_reads_its_own_writes(node: Node) -> None:
    await node.store.transact(put, Note(shelf="a", title="1", author="ann"))
    await node.store.transact(put, Note(shelf="a", title="3", author="ann"))

    def work(tx: Transaction) -> None:
        tx.put(Note(shelf="a", title="2", author="ann"))
        tx.put(Note(shelf="a", title="3", author="bob"))
        tx.delete(Note(shelf="a", title="1"))
        assert tx.get(Note, "a", "1") is None
        assert [n.title for n in tx.scan(Note, "a")] == ["2", "3"]
        assert [n.title for n in tx.scan(Note, "a", reverse=True)] == ["3", "2"]
        assert [n.title for n in tx.find(Note, "author", "ann")] == ["2"]
        assert [n.title for n in tx.find(Note, "author", reverse=True)] == ["3", "2"]
        assert tx.count(Note, "a") == 2

    await node.store.transact(work)
    with node.store.view() as view:
        assert [(n.title, n.author) for n in view.scan(Note)] == [("2", "ann"), ("3", "bob")]


async def test_a_row_may_be_deleted_while_it_is_scanned(node: Node) -> None:
    def fill(tx: Transaction) -> None:
        for title in "abc":
            tx.put(Note(shelf="s", title=title, author="ann"))

    def clear(tx: Transaction) -> int:
        count = 0
        for note in tx.find(Note, "author", "ann"):
            tx.delete(note)
            count += 1
        return count

    await node.store.transact(fill)
    assert await node.store.transact(clear) == 3
    with node.store.view() as view:
        assert view.count(Note) == 0


async def test_an_exception_aborts_the_transaction_and_propagates(node: Node) -> None:
    def work(tx: Transaction) -> None:
        tx.put(Note(shelf="a", title="t"))
        raise LookupError("no")

    before = node.store.applied
    with pytest.raises(LookupError, match="no"):
        await node.store.transact(work)
    assert node.store.applied == before


async def test_work_that_writes_nothing_proposes_nothing(node: Node) -> None:
    before = node.store.applied
    assert await node.store.transact(lambda tx: tx.count(Note)) == 0
    assert node.store.applied == before


async def test_concurrent_increments_are_all_counted(node: Node) -> None:
    got = await asyncio.gather(*(node.store.transact(increment, "c") for _ in range(60)))
    assert sorted(got) == list(range(1, 61))
    with node.store.view() as view:
        assert view.get(Counter, "c") == Counter(name="c", value=60)


READS = {
    "a row": lambda tx: tx.get(Note, "s", "m"),
    "a row that is not there": lambda tx: tx.get(Note, "s", "n"),
    "a whole range": lambda tx: list(tx.scan(Note, "s")),
    "a whole range backwards": lambda tx: list(tx.scan(Note, "s", reverse=True)),
    "an index": lambda tx: list(tx.find(Note, "author", "ann")),
    "a count": lambda tx: tx.count(Note, "s"),
}
CHANGES = {
    "a row": [Note(shelf="s", title="m", author="ann", text="changed")],
    "a row that is not there": [Note(shelf="s", title="n")],
    "a whole range": [Note(shelf="s", title="m", text="changed"), Note(shelf="s", title="zz")],
    "a whole range backwards": [Note(shelf="s", title="aa")],
    "an index": [Note(shelf="other", title="z", author="ann")],
    "a count": [Note(shelf="s", title="zz")],
}


@pytest.mark.parametrize("what", READS)
async def test_a_transaction_is_retried_when_its_read_set_changes(node: Node, what: str) -> None:
    for change in CHANGES[what]:
        await node.store.transact(put, Note(shelf="s", title="m", author="ann"))
        runs = await _race(node, READS[what], change)
        assert runs == 2, what
        await node.store.transact(lambda tx, row: tx.delete(row), change)


async def test_a_transaction_is_retried_when_a_scanned_row_is_deleted(node: Node) -> None:
    await node.store.transact(put, Note(shelf="s", title="m", author="ann"))
    for read in (READS["a whole range"], READS["an index"]):
        await node.store.transact(put, Note(shelf="s", title="q", author="ann"))
        assert await _race(node, read, None) == 2


@pytest.mark.parametrize("what", READS)
async def test_a_change_outside_the_read_set_causes_no_conflict(node: Node, what: str) -> None:
    await node.store.transact(put, Note(shelf="s", title="m", author="ann"))
    assert await _race(node, READS[what], Note(shelf="t", title="m", author="bob")) == 1


async def test_a_partial_scan_conflicts_only_within_the_range_it_read(node: Node) -> None:
    for title in ("a", "b", "c"):
        await node.store.transact(put, Note(shelf="s", title=title))
    first = lambda tx: next(tx.scan(Note, "s"))  # noqa: E731
    assert await _race(node, first, Note(shelf="s", title="b", text="x")) == 1
    assert await _race(node, first, Note(shelf="s", title="0")) == 2
    last = lambda tx: next(tx.scan(Note, "s", reverse=True))  # noqa: E731
    assert await _race(node, last, Note(shelf="s", title="a", text="x")) == 1
    assert await _race(node, last, Note(shelf="s", title="d")) == 2


async def _race(node: Node, read: object, change: Note | None) -> int:
    """How often work that reads ran, when `change` (or a delete of s/q) was proposed before it."""
    runs = 0

    def slow(tx: Transaction) -> None:
        nonlocal runs
        runs += 1
        read(tx)  # type: ignore[operator]
        tx.put(Counter(name="race"))

    def quick(tx: Transaction) -> None:
        if change is None:
            tx.delete(Note(shelf="s", title="q"))
        else:
            tx.put(change)

    await asyncio.gather(node.store.transact(quick), node.store.transact(slow))
    return runs


async def test_subscribers_are_notified_before_the_write_returns(node: Node) -> None:
    heard: list[Change] = []
    node.store.subscribe(heard.append)
    await node.store.transact(put, Note(shelf="a", title="t"))
    assert heard == [Change(node.store.applied, ((Note, ("a", "t")),))]
    await node.store.transact(lambda tx: tx.delete(Note(shelf="a", title="t")))
    assert [change.keys for change in heard[1:]] == [((Note, ("a", "t")),)]


async def test_an_immediate_subscriber_runs_first_on_the_apply_thread(node: Node) -> None:
    order: list[tuple[str, bool]] = []

    def record_call(word: str) -> None:
        order.append((word, threading.current_thread() is threading.main_thread()))
        if word == "at once":
            node.store.post(node.store.notify_subscribers)  # hearing early tells nobody twice

    node.store.subscribe(lambda change: record_call("then"))
    node.store.subscribe(lambda change: record_call("at once"), at_once=True)
    await node.store.transact(put, Note(shelf="a", title="t"))
    assert order == [("at once", False), ("then", True)]


async def test_a_failing_subscriber_does_not_block_other_subscribers(
    node: Node, caplog: pytest.LogCaptureFixture
) -> None:
    heard: list[Change] = []

    def broken(change: Change) -> None:
        raise RuntimeError("broken")

    node.store.subscribe(broken)
    node.store.subscribe(heard.append)
    await node.store.transact(put, Note(shelf="a", title="t"))
    assert len(heard) == 1
    assert "a subscriber failed" in caplog.text


@pytest.mark.parametrize("title", ["a\x00b", "\ud800", "x" * 600])
async def test_an_invalid_key_is_not_found_and_cannot_be_written(node: Node, title: str) -> None:
    with pytest.raises(KeyInvalid):
        await node.store.transact(put, Note(shelf="a", title=title))
    with node.store.view() as view:
        assert view.get(Note, "a", title) is None
        assert not list(view.scan(Note, "a", title))
        assert not list(view.find(Note, "author", title))
        assert view.count(Note, "a", title) == 0


async def test_a_transaction_larger_than_an_entry_is_refused(node: Node) -> None:
    await node.store.transact(put, Note(shelf="a", title="fits", text="x" * 700_000))
    with pytest.raises(TooLarge):
        await node.store.transact(put, Note(shelf="a", title="t", text="x" * 1_100_000))
    with node.store.view() as view:
        assert view.count(Note) == 1


async def test_an_oversized_transaction_is_reported_with_its_cause(node: Node, caplog) -> None:
    def read_everything(secret: str, tx: Transaction) -> None:
        for number in range(10_000):
            tx.get(Book, f"{number:0100}")
        tx.put(Note(shelf="a", title="t"))

    with pytest.raises(TooLarge, match=r"read_everything has 1,\d+,\d+ bytes, .* table books,"):
        await node.store.transact(partial(read_everything, "hunter2"))
    (record,) = (each for each in caplog.records if each.levelname == "ERROR")
    assert record.getMessage().startswith("transaction too large: ")
    assert "hunter2" not in caplog.text


@pytest.mark.parametrize("seed", range(5))
async def test_size_is_a_close_upper_bound_of_the_proposal(node: Node, seed: int) -> None:
    proposed: list[int] = []
    node.store.on_proposal = lambda name, size: proposed.append(size)

    def work(tx: Transaction, seed: int) -> int:
        rng, unfinished = random.Random(seed), []
        for _ in range(500):
            shelf, title = f"shelf-{rng.randrange(30):020}", str(rng.randrange(20))
            note = Note(shelf=shelf, title=title, author=shelf, text="x" * rng.randrange(300))
            match rng.randrange(7):
                case 0 | 1:
                    tx.put(note)
                case 2:
                    tx.delete(note)
                case 3:
                    tx.get(Note, shelf, title)
                case 4:
                    list(islice(tx.find(Note, "author", shelf), rng.randrange(5)))
                case 5:
                    tx.count(Note, shelf)
                case 6:
                    unfinished.append(tx.scan(Note, shelf, reverse=rng.random() < 0.5))
                    next(unfinished[-1], None)
        return tx.size

    for run in range(3):
        size = await node.store.transact(work, seed * 3 + run)
        assert proposed[-1] <= size <= proposed[-1] * 1.25


async def test_a_barrier_returns_on_the_leader(node: Node) -> None:
    await node.store.barrier()


async def test_a_side_effect_runs_once_before_the_commit_despite_retries(node: Node) -> None:
    effects: list[int] = []
    runs: list[int] = []

    def work(tx: Transaction) -> int:
        runs.append(tx.applied)
        return increment(tx, "c")

    async def effect() -> None:
        with node.store.view() as view:
            assert view.get(Counter, "c") is None
        effects.append(await node.store.transact(increment, "c"))  # gets in between

    assert await node.store.transact_after(effect, work) == 2
    assert (effects, len(runs)) == ([1], 2)


async def test_a_rejected_transaction_skips_its_effect_and_a_failed_effect_aborts_it(
    node: Node,
) -> None:
    effects: list[str] = []

    async def effect() -> None:
        effects.append("made")
        raise OSError("no room")

    def refuse(tx: Transaction) -> None:
        tx.put(Note(shelf="a", title="t"))
        raise LookupError("no")

    with pytest.raises(LookupError, match="no"):
        await node.store.transact_after(effect, refuse)
    assert not effects
    with pytest.raises(OSError, match="no room"):
        await node.store.transact_after(effect, put, Note(shelf="a", title="t"))
    with node.store.view() as view:
        assert view.get(Note, "a", "t") is None


async def test_transact_forwards_all_keyword_arguments(node: Node) -> None:
    def work(tx: Transaction, *, work: str, deadline: str) -> str:
        return work + deadline

    assert await node.store.transact(work, work="a", deadline="b") == "ab"


async def test_a_transaction_reruns_when_its_side_effect_requests_it(node: Node) -> None:
    reported = ["before"]

    async def effect() -> bool:
        reported[0] = "after"
        return True

    def work(tx: Transaction) -> str:
        tx.put(Note(shelf="a", title=reported[0]))
        return reported[0]

    assert await node.store.transact_after(effect, work) == "after"
    with node.store.view() as view:
        assert [note.title for note in view.scan(Note, "a")] == ["after"]


@pytest.mark.parametrize("changed", ["1", "unread"])
async def test_widened_reads_are_small_and_still_conflict(node: Node, changed: str) -> None:
    await node.store.transact(put, Note(shelf="a", title="1"))
    sizes, proposed = [], []

    def work(tx: Transaction) -> None:
        for number in range(1000):
            tx.get(Note, "a", str(number))
        tx.widen_reads()
        tx.put(Note(shelf="b", title="t"))
        sizes.append(tx.size)

    async def change() -> None:
        await node.store.transact(put, Note(shelf="a", title=changed, text="new"))

    node.store.on_proposal = lambda name, size: proposed.append(size)
    await node.store.transact_after(change, work)
    assert (len(sizes), len(proposed)) == (2, 3)
    assert max(sizes + proposed) < 500


async def test_widening_keeps_an_open_scan_and_replaces_the_ended_ones(node: Node) -> None:
    await node.store.transact(put, Counter(name="c"))

    def work(tx: Transaction) -> None:
        counters = tx.scan(Counter)
        next(counters)
        for number in range(100):
            list(tx.scan(Note, str(number)))
        tx.widen_reads()
        tx.put(Book(name="b"))
        assert [(each.start[:5], each.rows) for each in tx.commit().ranges] == [
            (b"count", 1),
            (b"notes", 0),
        ]

    await node.store.transact(work)


@pytest.mark.parametrize("reverse", [False, True])
async def test_a_scan_sorts_its_own_writes_among_the_stored_rows(node: Node, reverse) -> None:
    await node.store.transact(put, Counter(name="b"))

    def work(tx: Transaction) -> list[str]:
        tx.put(Counter(name="a"))
        tx.put(Counter(name="c"))
        return [each.name for each in tx.scan(Counter, reverse=reverse)]

    assert await node.store.transact(work) == sorted("abc", reverse=reverse)


async def test_reading_an_index_revision_counts_toward_the_size(node: Node) -> None:
    def work(tx: Transaction) -> None:
        before = tx.size
        tx.index_revision(Note, "author", "ann")
        assert tx.size > before

    await node.store.transact(work)


async def test_a_repeated_count_follows_the_writes(node: Node) -> None:
    rng = random.Random(1)

    def work(tx: Transaction) -> None:
        for _ in range(50):
            note = Note(shelf=rng.choice(("a", "ab")), title=rng.choice("12345"))
            rng.choice((tx.put, tx.delete))(note)
            assert tx.count(Note, "a") == len(list(tx.scan(Note, "a")))

    for _ in range(5):
        await node.store.transact(work)
