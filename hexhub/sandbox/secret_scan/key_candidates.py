"""Collects every string that has the form of one of this hub's API keys: 32 hexadecimal digits.

The scanning process has no access to the hashing key, so the node looks the candidates up.
"""

from __future__ import annotations

KEY_LENGTH = 32
CANDIDATES_MAX = 50_000
_RUN_MAX = 39
"""A key may touch other hexadecimal digits, as in `%20KEY`. Longer runs are checksums."""
_MASK = bytes(byte in b"0123456789abcdef" for byte in range(256))
_RUN = b"\1" * KEY_LENGTH


class KeyCandidates:
    """Maps each file to its candidates and the line where each first appears."""

    def __init__(self) -> None:
        self.by_file: dict[str, dict[str, int]] = {}
        self.overflowed = False
        self._count = 0

    def collect(self, path: str, text: bytes, first_line: int) -> None:
        """Record possible API keys in `text`, with their line numbers, in `by_file`."""
        mask = text.translate(_MASK) + b"\0"
        line, counted, end = first_line, 0, 0
        while not self.overflowed and (start := mask.find(_RUN, end)) >= 0:
            end = mask.find(b"\0", start)
            if end - start > _RUN_MAX:
                continue
            line += text.count(b"\n", counted, start)
            counted = start
            known = self.by_file.setdefault(path, {})
            before = len(known)
            for at in range(start, end - KEY_LENGTH + 1):
                known.setdefault(text[at : at + KEY_LENGTH].decode(), line)
            self._count += len(known) - before
            self.overflowed = self._count > CANDIDATES_MAX
