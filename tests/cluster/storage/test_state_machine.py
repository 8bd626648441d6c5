"""The state machine, over rows in a plain dict: same entries, same rows, and never an exception."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from hypothesis import given, strategies as st

from cluster import SchemaTooNew
from cluster.storage import log_entries, state_machine
from cluster.storage.log_entries import Commit, Migrate, Point, Proposal, Range, Stage, Write
from cluster.storage.state_machine import Outcome, Space


class Rows:
    def __init__(self) -> None:
        self.data: dict[tuple[Space, bytes], bytes] = {}

    def get(self, space: Space, key: bytes) -> bytes | None:
        return self.data.get((space, key))

    def put(self, space: Space, key: bytes, value: bytes) -> None:
        assert 0 < len(key) <= 511
        self.data[space, key] = value

    def delete(self, space: Space, key: bytes) -> None:
        self.data.pop((space, key), None)

    def scan(self, space: Space, start: bytes, stop: bytes) -> Iterator[tuple[bytes, bytes]]:
        yield from sorted(
            (key, value)
            for (found, key), value in self.data.items()
            if found == space and start <= key < stop
        )


def entry(*commands: log_entries.Command, first: int = 0) -> bytes:
    return log_entries.join(
        [
            log_entries.encode(Proposal((first + at).to_bytes(16, "big"), command))
            for at, command in enumerate(commands)
        ]
    )


def outcomes(done: state_machine.Applied) -> list[Outcome]:
    return [outcome for _, outcome in done.outcomes]


def test_a_range_conflicts_after_the_deletion_of_a_row_that_is_not_its_newest() -> None:
    rows = Rows()
    state_machine.apply(1, 1, entry(Commit((), (), (Write(b"t\0a", b"old"),))), rows)
    state_machine.apply(2, 1, entry(Commit((), (), (Write(b"t\0b", b"new"),)), first=1), rows)
    reader = Commit((), (Range(b"t\0", b"t\x01", rows=2, newest=2),), (Write(b"u\0n", b"2"),))
    deletion = Commit((), (), (Write(b"t\0a", None),))
    done = state_machine.apply(3, 1, entry(reader, deletion, reader, first=2), rows)
    assert outcomes(done) == [Outcome.COMMITTED, Outcome.COMMITTED, Outcome.CONFLICT]


def test_a_duplicate_proposal_is_applied_once() -> None:
    rows = Rows()
    once = entry(Commit((), (), (Write(b"t\0k\0", b"1"),)))
    assert state_machine.apply(2, 1, once, rows).changed == (b"t\0k\0",)
    state_machine.apply(3, 1, entry(Commit((), (), (Write(b"t\0k\0", b"2"),)), first=9), rows)
    again = state_machine.apply(4, 1, once, rows)
    assert again.changed == ()
    assert outcomes(again) == [Outcome.COMMITTED]
    row = rows.get(Space.ROWS, b"t\0k\0")
    assert row is not None
    assert state_machine.record_of(row) == b"2"
    assert state_machine.applied(rows) == (4, 1)


def test_the_outcome_of_a_conflict_is_remembered_too() -> None:
    rows = Rows()
    loser = entry(Commit((Point(b"t\0k\0", 7),), (), (Write(b"t\0k\0", b"1"),)))
    assert outcomes(state_machine.apply(2, 1, loser, rows)) == [Outcome.CONFLICT]
    assert outcomes(state_machine.apply(3, 1, loser, rows)) == [Outcome.CONFLICT]
    assert rows.get(Space.ROWS, b"t\0k\0") is None


def test_the_second_of_two_conflicting_proposals_in_one_entry_fails() -> None:
    rows = Rows()
    both = Commit((Point(b"t\0k\0", 0),), (), (Write(b"t\0k\0", b"1"),))
    assert outcomes(state_machine.apply(2, 1, entry(both, both), rows)) == [
        Outcome.COMMITTED,
        Outcome.CONFLICT,
    ]


def test_proposal_ids_expire_by_log_index() -> None:
    rows = Rows()
    once = entry(Commit((), (), (Write(b"t\0k\0", b"1"),)))
    state_machine.apply(2, 1, once, rows)
    state_machine.apply(1 + state_machine.REMEMBERED, 1, entry(Commit((), (), ()), first=5), rows)
    assert rows.get(Space.PROPOSALS, (0).to_bytes(16, "big")) is not None
    state_machine.apply(2 + state_machine.REMEMBERED, 1, entry(Commit((), (), ()), first=6), rows)
    assert rows.get(Space.PROPOSALS, (0).to_bytes(16, "big")) is None
    assert rows.get(Space.RECENT, (2).to_bytes(8, "big")) is None


def test_index_rows_follow_their_row() -> None:
    rows = Rows()
    key = b"t\0k\0"
    state_machine.apply(2, 1, entry(Commit((), (), (Write(key, b"1", (b"t.i\0a\0k\0",)),))), rows)
    state_machine.apply(
        3, 1, entry(Commit((), (), (Write(key, b"1", (b"t.i\0b\0k\0",)),)), first=1), rows
    )
    found = list(rows.scan(Space.ROWS, b"t.i\0", b"t.i\x01"))
    assert found == [(b"t.i\0b\0k\0", (3).to_bytes(8, "big") + key)]
    state_machine.apply(4, 1, entry(Commit((), (), (Write(key, None),)), first=2), rows)
    assert list(rows.scan(Space.ROWS, b"", b"\xff")) == []


def test_the_last_write_to_a_row_in_one_command_wins() -> None:
    rows, key = Rows(), b"t\0k\0"
    first, last = Write(key, b"1", (b"t.i\0a\0k\0",)), Write(key, b"2", (b"t.i\0b\0k\0",))
    state_machine.apply(2, 1, entry(Commit((Point(key, 0),), (), (first, last))), rows)
    found = tuple(each for each, _ in rows.scan(Space.ROWS, b"t.i\0", b"t.i\x01"))
    assert found == last.index_keys
    gone = Commit((), (), (Write(key, None), first, Write(key, None)))
    state_machine.apply(3, 1, entry(gone, first=1), rows)
    assert list(rows.scan(Space.ROWS, b"", b"\xff")) == []


def test_staged_writes_are_visible_only_after_the_migration_completes() -> None:
    rows = Rows()
    id_, other = b"m" * 16, b"o" * 16
    write = (Write(b"t\0k\0", b"1"),)
    state_machine.apply(2, 1, entry(Stage(id_, 0, write), Stage(id_, 1, write)), rows)
    assert rows.get(Space.ROWS, b"t\0k\0") is None
    incomplete = state_machine.apply(3, 1, entry(Migrate(id_, 3, 2, b""), first=5), rows)
    assert outcomes(incomplete) == [Outcome.CONFLICT]
    foreign = state_machine.apply(4, 1, entry(Migrate(other, 2, 2, b""), first=6), rows)
    assert outcomes(foreign) == [Outcome.CONFLICT]
    whole = state_machine.apply(5, 1, entry(Migrate(id_, 2, 2, b"shape"), first=7), rows)
    assert outcomes(whole) == [Outcome.COMMITTED]
    assert rows.get(Space.ROWS, b"t\0k\0") is not None
    assert state_machine.schema_of(rows) == (2, b"shape")
    assert not list(rows.scan(Space.STAGED, b"", b"\xff"))
    back = state_machine.apply(
        6, 1, entry(Stage(other, 0, ()), Migrate(other, 1, 1, b""), first=8), rows
    )
    assert outcomes(back) == [Outcome.COMMITTED, Outcome.CONFLICT]


def test_an_entry_of_a_newer_version_stops_the_machine() -> None:
    rows = Rows()
    newer = log_entries.join([], log_entries.VERSION + 1)
    for unknown in (b"", newer, b"\x01\x91\x92\xc4\x00\x91\x63", b"\x01garbage"):
        with pytest.raises(SchemaTooNew):
            state_machine.apply(2, 1, unknown, rows)
    assert not rows.data


keys = st.binary(max_size=600)
writes = st.lists(
    st.builds(
        Write, keys, st.none() | st.binary(max_size=9), st.lists(keys, max_size=2).map(tuple)
    ),
    max_size=3,
).map(tuple)
numbers = st.integers(-1, 1 << 63)
commands = st.one_of(
    st.builds(
        Commit,
        st.lists(st.builds(Point, keys, numbers), max_size=2).map(tuple),
        st.lists(st.builds(Range, keys, keys, numbers, numbers), max_size=2).map(tuple),
        writes,
    ),
    st.builds(Stage, st.binary(max_size=17), st.integers(-1, 1 << 40), writes),
    st.builds(Migrate, st.binary(max_size=17), numbers, numbers, st.binary(max_size=4)),
)


@given(st.lists(st.tuples(st.binary(max_size=17), commands), max_size=5))
def test_no_data_makes_apply_raise_and_equal_entries_make_equal_rows(
    proposals: list[tuple[bytes, log_entries.Command]],
) -> None:
    data = log_entries.join(
        [log_entries.encode(Proposal(id_, command)) for id_, command in proposals]
    )
    one, two = Rows(), Rows()
    assert state_machine.apply(5, 2, data, one) == state_machine.apply(5, 2, data, two)
    assert one.data == two.data


def test_a_migration_conflicts_with_a_write_to_the_rows_that_it_read() -> None:
    rows, id_ = Rows(), b"m" * 16
    written = Commit((), (), (Write(b"t\0k\0", b"new"),))
    migrate = Migrate(id_, 1, 2, b"", (Range(b"t\0", b"t\x01", rows=0, newest=0),))
    done = state_machine.apply(1, 1, entry(Stage(id_, 0, ()), written, migrate), rows)
    assert outcomes(done)[-1] is Outcome.CONFLICT


def test_a_new_migration_discards_the_parts_of_an_abandoned_one() -> None:
    rows = Rows()
    state_machine.apply(1, 1, entry(Stage(b"o" * 16, 1, ()), Stage(b"m" * 16, 0, ())), rows)
    assert len(list(rows.scan(Space.STAGED, b"", b"\xff"))) == 1


@pytest.mark.parametrize(
    ("id_size", "command"),
    [
        (15, Commit((), (), ())),
        (16, Stage(b"short", 0, ())),
        (16, Stage(b"m" * 16, 1 << 32, ())),
        (16, Migrate(b"m" * 16, 1 << 32, 1, b"")),
        (16, Migrate(b"m" * 16, 0, 0, b"")),
    ],
)
def test_a_malformed_proposal_is_refused(id_size, command) -> None:
    data = log_entries.join([log_entries.encode(Proposal(bytes(id_size), command))])
    assert outcomes(state_machine.apply(1, 1, data, Rows())) == [Outcome.REFUSED]


def test_the_entry_version_never_decreases(monkeypatch) -> None:
    monkeypatch.setattr(log_entries, "VERSION", 3)
    rows = Rows()
    for index, (version, expected) in enumerate(((1, 1), (3, 3), (2, 3)), 1):
        state_machine.apply(index, 1, log_entries.join([], version), rows)
        assert state_machine.entry_version_of(rows) == expected
