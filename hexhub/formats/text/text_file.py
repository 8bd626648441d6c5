"""Decodes user-supplied text files in UTF-8 or UTF-16, with or without a byte order mark (BOM)."""

from __future__ import annotations

from collections.abc import Iterator
from io import BufferedReader, BytesIO, TextIOWrapper
from json import detect_encoding
from typing import BinaryIO

from hexhub.errors import Malformed

ADVICE = "save the file as UTF-8 (or UTF-16 with a BOM)"


def decode(data: bytes) -> str:
    """Decode a file, removing the BOM and normalizing line endings to LF. Raises Malformed.

    Legacy code pages are never guessed, because they cannot be told apart.
    """
    try:
        return TextIOWrapper(BytesIO(data), detect_encoding(data)).read()
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise Malformed(f"line {line} is not {error.encoding.upper()}: {ADVICE}") from None


def read_lines(file: BinaryIO) -> Iterator[str]:
    """Stream the lines of a large file, decoded as in `decode`. Raises Malformed."""
    buffered = BufferedReader(file)  # type: ignore[type-var]  # a pipe cannot seek back
    try:
        with TextIOWrapper(buffered, detect_encoding(buffered.peek(4))) as text:
            yield from (line.removesuffix("\n") for line in text)
    except UnicodeDecodeError as error:
        raise Malformed(f"is not {error.encoding.upper()}: {ADVICE}") from None
