"""Sizes with a binary unit, as settings, options, forms and hub.yaml accept them."""

from __future__ import annotations

import re

_UNITS = {"T": 1 << 40, "G": 1 << 30, "M": 1 << 20, "K": 1 << 10, "": 1}


def parse_size(text: str, bare: str = "") -> int | None:
    """Return the bytes of `20G`, `20Gi` or `1.5 GiB`. `bare` is the unit of a bare number.

    Returns None for any other text. `1.1G` is rounded down, but never to 0, which can be unlimited.
    """
    match = re.fullmatch(r"(\d{1,15})(?:\.(\d{1,9}))? ?(([KMGT]?)I?B?)", text.upper())
    if match is None:
        return None
    whole, decimals, suffix, unit = match.groups("")
    size, rest = divmod(
        int(whole + decimals) * _UNITS[unit if suffix else bare], 10 ** len(decimals)
    )
    return None if rest and (size == 0 or unit == "" == bare) else int(size)


def describe_size(bare: str = "") -> str:
    """Describe the values that `parse_size` accepts, for an error message."""
    unit = f"{bare}iB" if bare else "bytes"
    return f"such as 500M or 1.5G (a bare number is in {unit})"


def format_size(size: int) -> str:
    """Return the shortest text that `parse_size` reads as this size."""
    unit = next(name for name, factor in _UNITS.items() if size % factor == 0) if size else ""
    return f"{size // _UNITS[unit]}{unit}"
