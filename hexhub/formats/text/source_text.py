"""Decodes package source files, detecting their encoding and line endings."""

from __future__ import annotations

import codecs
import re
from dataclasses import dataclass
from json import detect_encoding

_MARKED = {"utf-8-sig": ("UTF-8 with a byte order mark", "utf-8"), "utf-16": ("UTF-16", "utf-16")}
_NO_TEXT = re.compile(rb"[\x00-\x06\x0e-\x1a\x1c-\x1f]")
"""Control characters that indicate binary data. BEL, form feed and ESC do occur in source files."""


@dataclass(frozen=True, slots=True)
class Text:
    """Text with its original line endings. `encoding` is a display name; `charset` is for HTTP."""

    text: str
    encoding: str
    charset: str

    @property
    def lines(self) -> str:
        """The text with line endings normalized to LF."""
        return self.text.replace("\r\n", "\n").replace("\r", "\n")

    @property
    def line_ends(self) -> str:
        """The line endings in use, such as `CRLF and LF`. Empty if there are none."""
        crlf = self.text.count("\r\n")
        counts = {
            "CRLF": crlf,
            "LF": self.text.count("\n") - crlf,
            "CR": self.text.count("\r") - crlf,
        }
        used = [name for name, count in counts.items() if count]
        return " and ".join(used)


def read(data: bytes, *, part: bool = False) -> Text | None:
    """Decode a file, or return None if it is binary. Set `part` if `data` is only a prefix.

    Files that are not UTF-8 are usually Latin-1, Erlang's former source encoding, or Windows-1252.
    """
    if (codec := detect_encoding(data)) in _MARKED:
        text = _decoded(data, codec, part)
        return None if text is None else Text(text, *_MARKED[codec])
    text = None if b"\0" in data else _decoded(data, "utf-8", part)
    if text is not None:
        return Text(text, "UTF-8", "utf-8")
    if _NO_TEXT.search(data):
        return None
    if text := _decoded(data, "cp1252", part):
        return Text(
            text, "Windows-1252" if re.search(rb"[\x80-\x9f]", data) else "Latin-1", "windows-1252"
        )
    return Text(data.decode("latin-1"), "Latin-1", "iso-8859-1")


def _decoded(data: bytes, codec: str, part: bool) -> str | None:
    try:
        return codecs.getincrementaldecoder(codec)().decode(data, final=not part)
    except UnicodeDecodeError:
        return None
