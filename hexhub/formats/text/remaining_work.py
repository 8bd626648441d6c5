"""Describes the estimated rest of a long download."""

from hexhub.formats.text.byte_counts import size


def describe_remaining(octets: int | None, seconds: int | None) -> str:
    """Return text such as `about 12 GB and 40 min remaining`; empty without an estimate."""
    parts = [size(octets)] if octets else []
    if seconds:
        minutes = -(-seconds // 60)
        parts.append(f"{minutes} min" if minutes < 120 else f"{round(minutes / 60)} h")
    return f"about {' and '.join(parts)} remaining" if parts else ""
