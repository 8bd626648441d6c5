"""Counts with a noun in the matching number."""


def pluralize(number: int, noun: str, plural: str | None = None) -> str:
    """Format a count with its noun, such as `1 release` or `12,000 releases`."""
    return f"{number:,} {noun if number == 1 else plural or noun + 's'}"
