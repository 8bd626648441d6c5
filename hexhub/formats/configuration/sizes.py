"""Sizes with a binary unit, as settings and forms accept them."""

from __future__ import annotations

import re

_UNITS = {"T": 1 << 40, "G": 1 << 30, "M": 1 << 20, "K": 1 << 10, "": 1}


def parse_size(text: str) -> int | None:
    """Return the bytes of `500`, `10G` or `10 GiB`, or None for any other text."""
    match = re.fullmatch(r"([0-9]{1,12}) ?([KMGT]?)(?:I?B)?", text.upper())
    return int(match[1]) * _UNITS[match[2]] if match else None


def format_size(size: int) -> str:
    """Return the shortest text that `parse_size` reads as this size."""
    unit = next(name for name, factor in _UNITS.items() if size % factor == 0) if size else ""
    return f"{size // _UNITS[unit]}{unit}"
