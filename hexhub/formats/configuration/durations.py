"""Durations with a unit, as settings, options, forms and hub.yaml accept them."""

import re

_DAY = 86_400_000
_UNITS = {
    "ms": 1,
    "s": 1000,
    "m": 60_000,
    "h": 3_600_000,
    "d": _DAY,
    "w": 7 * _DAY,
    "mo": 30 * _DAY,
}
_NAMES = {"ms": "milliseconds", "s": "seconds", "m": "minutes", "h": "hours", "d": "days"}
_EXAMPLES = {
    "ms": "such as 500ms or 30s",
    "s": "such as 90s or 7d",
    "m": "in whole minutes, such as 5m or 1d",
    "h": "in whole hours, such as 12h, 7d or 1mo",
    "d": "in whole days, such as 2w or 6mo",
}


def parse_duration(text: str, unit: str, *, bare: str | None) -> int | None:
    """Return `60s`, `1.5 h` or `1w` in `unit`. `bare` is the unit of a bare number, if allowed.

    Returns None for any other text, and for a fraction of `unit`: rounding could give 0, which
    often disables a limit.
    """
    match = re.fullmatch(r"(\d{1,15})(?:\.(\d{1,9}))? ?([a-z]{0,2})", text.lower())
    if match is None or text.endswith("M"):  # `6M` could mean minutes or months
        return None
    whole, decimals, suffix = match.groups("")
    if (typed := suffix or bare) not in _UNITS:
        return None
    count, rest = divmod(int(whole + decimals) * _UNITS[typed], 10 ** len(decimals) * _UNITS[unit])
    return None if rest else int(count)


def describe_duration(unit: str, *, bare: str | None) -> str:
    """Describe the values that `parse_duration` accepts, for an error message."""
    note = f"a bare number is in {_NAMES[bare]}" if bare else "a unit is required"
    return f"{_EXAMPLES[unit]} ({note})"
