"""Formats a number of bytes alike on pages and in commands."""

from hexhub.formats.text.plurals import pluralize


def size(octets: int) -> str:
    """Format a size in decimal units (kB, MB, GB or TB)."""
    if octets < 1000:
        return pluralize(octets, "byte")
    value, unit = octets / 1000, "kB"
    for larger in ("MB", "GB", "TB"):
        if value < 999.5:
            break
        value, unit = value / 1000, larger
    return f"{value:.1f} {unit}" if value < 10 else f"{value:.0f} {unit}"
