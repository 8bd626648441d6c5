"""Detecting the encoding and line endings of source files."""

from __future__ import annotations

import pytest
from hypothesis import given, strategies as st

from hexhub.formats.text import source_text


@pytest.mark.parametrize(
    ("codec", "text", "shown", "charset"),
    [
        ("utf-8", "%% by Jörg\n", "UTF-8", "utf-8"),
        ("utf-8-sig", "%% by Jörg\n", "UTF-8 with a byte order mark", "utf-8"),
        ("latin-1", "%% by Jörg\n", "Latin-1", "windows-1252"),
        ("cp1252", "%% “by” Jörg\n", "Windows-1252", "windows-1252"),
        ("utf-16", "%% by Jörg\n", "UTF-16", "utf-16"),
    ],
)
def test_a_source_is_read_in_its_encoding(codec: str, text: str, shown: str, charset: str) -> None:
    read = source_text.read(text.encode(codec))
    assert read is not None
    assert (read.text, read.encoding, read.charset) == (text, shown, charset)


@pytest.mark.parametrize(
    "data", [bytes(range(256)), b"\x7fELF\x02\x01\x01\xff", b"\x89PNG\r\n\x1a\n\0"]
)
def test_binary_data_is_not_decoded_as_text(data: bytes) -> None:
    assert source_text.read(data) is None


def test_a_prefix_cut_inside_a_character_is_still_utf8() -> None:
    beginning = "Jö".encode()[:-1]
    read = source_text.read(beginning, part=True)
    assert read is not None
    assert read.encoding == "UTF-8"


@pytest.mark.parametrize(
    ("text", "ends"),
    [
        ("a", ""),
        ("a\nb\n", "LF"),
        ("a\r\nb\r\n", "CRLF"),
        ("a\rb\r", "CR"),
        ("a\r\nb\n", "CRLF and LF"),
    ],
)
def test_line_endings_are_detected_and_normalized(text: str, ends: str) -> None:
    read = source_text.read(text.encode())
    assert read is not None
    assert read.line_ends == ends
    assert "\r" not in read.lines


@given(st.binary(max_size=200))
def test_arbitrary_bytes_raise_no_error(data: bytes) -> None:
    read = source_text.read(data)
    assert read is None or isinstance(read.lines, str)
