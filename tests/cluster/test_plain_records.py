"""msgpack packs plain records into the bytes that earlier releases wrote with msgspec."""

import zlib

import msgpack
import msgspec
from hypothesis import example, given, strategies as st

from cluster.consensus import journal

NUMBERS = st.integers(0, 2**64 - 1)
ROWS = st.lists(st.tuples(st.binary(max_size=300), st.binary(max_size=300)), max_size=20)
TERM = st.tuples(NUMBERS, st.none() | st.text(max_size=300))
BASE = st.tuples(NUMBERS, st.lists(st.text(max_size=40), max_size=20).map(tuple))
BOUNDARIES = (0, 15, 16, 31, 32, 127, 128, 255, 256, 65_535, 65_536)
"""The lengths and numbers at which the encoding changes."""


@given(ROWS | TERM | BASE)
@example([(bytes(size), "x" * size, size, [b""] * size) for size in BOUNDARIES])
@example((2**32 - 1, 2**32, 2**63, 2**64 - 1))
def test_both_libraries_write_the_same_bytes(record):
    assert msgpack.packb(record) == msgspec.msgpack.encode(record)


@given(st.dictionaries(st.sampled_from([b"identity", b"term", b"base"]), st.binary(max_size=300)))
def test_the_journals_checksum_is_that_of_earlier_releases(values):
    crc = zlib.crc32(msgspec.msgpack.encode(sorted(values.items())))
    earlier = msgspec.msgpack.encode((crc, values.get(b"identity", b"")))
    assert journal._metadata_checksum(values) == earlier
