"""Files as editors, Windows and spreadsheets save them, read whole and line by line."""

from __future__ import annotations

import codecs
import io

import pytest

from hexhub.errors import Malformed
from hexhub.formats.text import text_file

TEXT = '{"description": "Grüße",\n"visibility": "private"}\n'
SAVED = {
    "plain": TEXT.encode(),
    "crlf": TEXT.replace("\n", "\r\n").encode(),
    "mark": codecs.BOM_UTF8 + TEXT.encode(),
    "utf-16": codecs.BOM_UTF16_LE + TEXT.encode("utf-16-le"),
    "utf-16-be": codecs.BOM_UTF16_BE + TEXT.replace("\n", "\r\n").encode("utf-16-be"),
    "utf-16 without a mark": TEXT.encode("utf-16-le"),
    "utf-32": codecs.BOM_UTF32_LE + TEXT.encode("utf-32-le"),
}


@pytest.mark.parametrize("data", SAVED.values(), ids=SAVED)
def test_every_supported_encoding_decodes_to_the_same_text(data: bytes) -> None:
    assert text_file.decode(data) == TEXT
    assert list(text_file.read_lines(io.BytesIO(data))) == TEXT.splitlines()


def test_long_files_are_read_in_pieces() -> None:
    lines = [f"{number} grün" for number in range(20_000)]
    data = codecs.BOM_UTF16_LE + "\r\n".join(lines).encode("utf-16-le")
    assert list(text_file.read_lines(io.BytesIO(data))) == lines


@pytest.mark.parametrize("end", [b"", b"\nmore"])
def test_a_code_page_is_refused_with_the_line(end: bytes) -> None:
    data = b"one\n" * 30_000 + "Grüße".encode("latin-1") + end
    with pytest.raises(Malformed, match="line 30001 is not UTF-8: save the file as UTF-8"):
        text_file.decode(data)
    with pytest.raises(Malformed, match="is not UTF-8: save the file as UTF-8"):
        list(text_file.read_lines(io.BytesIO(data)))
