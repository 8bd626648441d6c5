"""Decodes user-supplied text files in UTF-8 or UTF-16, with or without a byte order mark (BOM)."""

from __future__ import annotations

import codecs
from collections.abc import Iterator
from io import IncrementalNewlineDecoder
from typing import BinaryIO

from hexhub.errors import Malformed

_MARKS = (
    (codecs.BOM_UTF8, "utf-8"),
    # UTF-32 comes first, because its BOM starts with the UTF-16 BOM.
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
_PIECE = 64 * 1024


def decode(data: bytes) -> str:
    """Decode a file, removing the BOM and normalizing line endings to LF. Raises Malformed.

    Legacy code pages are never guessed, because they cannot be told apart.
    """
    encoding, mark = _detect_encoding(data)
    try:
        return data[mark:].decode(encoding).replace("\r\n", "\n").replace("\r", "\n")
    except UnicodeDecodeError as error:
        raise _decode_error(encoding, data.count(b"\n", 0, mark + error.start) + 1) from None


def read_lines(file: BinaryIO) -> Iterator[str]:
    """Stream the lines of a large file, decoded as in `decode`. Raises Malformed."""
    piece = file.read(4)
    encoding, mark = _detect_encoding(piece)
    decoder = IncrementalNewlineDecoder(codecs.getincrementaldecoder(encoding)(), translate=True)
    piece, pending, count = piece[mark:] or file.read(_PIECE), "", 0
    try:
        while piece:
            *whole, pending = (pending + decoder.decode(piece)).split("\n")
            yield from whole
            count += len(whole)
            piece = file.read(_PIECE)
        pending += decoder.decode(b"", final=True)
    except UnicodeDecodeError as error:
        raise _decode_error(
            encoding, count + error.object.count(b"\n", 0, error.start) + 1
        ) from None
    if pending:
        yield pending


def _detect_encoding(data: bytes) -> tuple[str, int]:
    """Detect the encoding from the first bytes. Return it and the length of the BOM."""
    for mark, encoding in _MARKS:
        if data.startswith(mark):
            return encoding, len(mark)
    # Supported formats start with ASCII and contain no NUL, so a zero byte indicates UTF-16.
    if data[1:2] == b"\0":
        return "utf-16-le", 0
    return ("utf-16-be" if data[:1] == b"\0" else "utf-8"), 0


def _decode_error(encoding: str, line: int) -> Malformed:
    if encoding != "utf-8":
        return Malformed(f"is not valid {encoding.upper()}: save the file as UTF-8")
    return Malformed(f"line {line} is not UTF-8: save the file as UTF-8 (or UTF-16 with a BOM)")
