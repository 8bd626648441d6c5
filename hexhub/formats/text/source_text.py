"""Decodes package source files, detecting their encoding and line endings."""

from __future__ import annotations

import codecs
import re
from dataclasses import dataclass

_MARKED = (
    (codecs.BOM_UTF8, "utf-8-sig", "UTF-8 with a byte order mark"),
    (codecs.BOM_UTF16_LE, "utf-16", "UTF-16"),
    (codecs.BOM_UTF16_BE, "utf-16", "UTF-16"),
)
_NO_TEXT = re.compile(rb"[\x00-\x06\x0e-\x1a\x1c-\x1f]")
"""Control characters that indicate binary data. BEL, form feed and ESC do occur in source files."""
_CHARSETS = {"utf-8-sig": "utf-8", "cp1252": "windows-1252", "latin-1": "iso-8859-1"}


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
    for mark, codec, name in _MARKED:
        if data.startswith(mark):
            text = _decoded(data, codec, part)
            return None if text is None else Text(text, name, _CHARSETS.get(codec, codec))
    text = None if b"\0" in data else _decoded(data, "utf-8", part)
    if text is not None:
        return Text(text, "UTF-8", "utf-8")
    if _NO_TEXT.search(data):
        return None
    for codec, name in (("cp1252", "Windows-1252"), ("latin-1", "Latin-1")):
        text = _decoded(data, codec, part)
        if text is not None:
            shown = "Latin-1" if not re.search(rb"[\x80-\x9f]", data) else name
            return Text(text, shown, _CHARSETS[codec])
    return None


def _decoded(data: bytes, codec: str, part: bool) -> str | None:
    try:
        return codecs.getincrementaldecoder(codec)().decode(data, final=not part)
    except UnicodeDecodeError:
        return None
