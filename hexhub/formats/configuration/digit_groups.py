"""Detects mistyped numbers: a period as a thousands separator, or a quota without its unit."""

import re


def find_problem(text: str) -> str | None:
    """Explain a value such as `1.000` or `10.000d`. `1.125G` is an ordinary fraction."""
    found = re.fullmatch(r"([1-9]\d{0,2})\.(\d{3}$|000) ?[A-Za-z]{0,3}", text)
    if found is None:
        return None
    whole, decimals = found.groups()
    read = f"{whole}.{decimals}".rstrip("0").rstrip(".")
    return f"{text} means {read}, not {whole}{decimals}: write it without a period"


def find_quota_problem(text: str) -> str | None:
    """Explain a mirror quota such as `50`, which is a number of bytes below one megabyte."""
    if re.fullmatch(r"[1-9]\d{0,5}", text.strip()) is None:
        return None
    return f"{text} means {text} bytes, which evicts nearly every file: add a unit, as in {text}G"
