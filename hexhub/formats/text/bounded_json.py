"""Decodes untrusted JSON with a limit on the number of values.

The decoder holds the interpreter lock, and megabytes of `[],` would block every other request.
"""

from __future__ import annotations

import msgspec

from hexhub.errors import TooLarge


def decode(data: bytes, values_max: int) -> object:
    """Decode JSON with at most `values_max` values. Raises TooLarge and msgspec errors."""
    check_size(data, values_max)
    return msgspec.json.decode(data)


def check_size(data: bytes, values_max: int) -> None:
    """Raise TooLarge above `values_max` values. An empty array or object counts as two."""
    if len(data) > values_max and _separators(data) > values_max:
        # Count again without the strings. A value has at most four quotes, including its key's.
        pieces = data.replace(b"\\\\", b"__").replace(b'\\"', b"__").split(b'"', 4 * values_max)
        if _separators(b"".join(pieces[::2])) > values_max:
            raise TooLarge(f"The JSON document has more than {values_max:,} values.")


def _separators(data: bytes) -> int:
    return sum(data.count(mark) for mark in b",[{")
