"""Key encoding and the validation of table declarations."""

from __future__ import annotations

import pytest
from hypothesis import given, strategies as st

from cluster import KeyInvalid, Record, Schema
from cluster.table import after, check_key_length, pack, unpack

part = st.text(st.characters(exclude_characters="\x00", exclude_categories=["Cs"]), max_size=12)
parts = st.lists(part, min_size=1, max_size=4).map(tuple)


@given(parts, parts)
def test_packed_keys_sort_as_their_parts_do(a: tuple[str, ...], b: tuple[str, ...]) -> None:
    assert (pack(a) < pack(b)) == (a < b)


@given(parts)
def test_packed_keys_round_trip(key: tuple[str, ...]) -> None:
    assert unpack(pack(key)) == key


@given(parts, parts)
def test_a_prefix_range_contains_exactly_the_keys_with_that_prefix(
    prefix: tuple[str, ...], key: tuple[str, ...]
) -> None:
    inside = pack(prefix) <= pack(key) < after(pack(prefix))
    assert inside == (key[: len(prefix)] == prefix)


@given(parts, parts)
def test_every_extension_of_a_prefix_is_in_its_range(
    prefix: tuple[str, ...], rest: tuple[str, ...]
) -> None:
    assert pack(prefix) <= pack(prefix + rest) < after(pack(prefix))


@pytest.mark.parametrize("bad", ["a\x00b", "\x00", "\ud800"])
def test_a_part_that_cannot_be_packed_is_refused(bad: str) -> None:
    with pytest.raises(KeyInvalid):
        pack(("fine", bad))


def test_a_key_longer_than_lmdb_allows_is_refused() -> None:
    assert check_key_length(b"k" * 511)
    with pytest.raises(KeyInvalid):
        check_key_length(b"k" * 512)


def test_an_invalid_table_or_migration_declaration_is_rejected() -> None:
    class Row(Record, kw_only=True):
        name: str

    schema = Schema(number=2)
    with pytest.raises(TypeError, match="no field"):
        schema.table("rows", key=("id",))(Row)
    with pytest.raises(TypeError, match="has no"):
        schema.table("rows", key=("name",), indexes={"other": ("missing",)})(Row)
    with pytest.raises(TypeError, match="not a valid name"):
        schema.table("Rows!", key=("name",))(Row)
    with pytest.raises(TypeError, match="no key"):
        schema.table("rows", key=())(Row)
    schema.table("rows", key=("name",))(Row)
    with pytest.raises(TypeError, match="twice"):
        schema.table("rows", key=("name",))(Row)
    with pytest.raises(TypeError, match="duplicate or invalid migration"):
        schema.migration(3)(lambda tx: None)
