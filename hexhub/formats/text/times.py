"""Parses ISO 8601 times, and formats times and durations for users."""

from __future__ import annotations

from datetime import UTC, datetime

from hexhub.formats.text.plurals import pluralize


def parse_utc(text: str) -> datetime:
    """Parse a date or time, which is UTC unless it has an offset. Raises ValueError."""
    moment = datetime.fromisoformat(text)
    try:
        return moment.astimezone(UTC) if moment.tzinfo else moment.replace(tzinfo=UTC)
    except OverflowError:
        raise ValueError("the year is out of range") from None


def format_time(moment: datetime | str | None) -> str:
    """Format a time or its ISO 8601 text as `2027-01-03 09:41 UTC`. None gives an empty string."""
    return f"{parse_utc(str(moment)):%Y-%m-%d %H:%M} UTC" if moment else ""


def describe_duration(seconds: int) -> str:
    """Use the largest unit that is exact, as in `3 days` or `90 minutes`."""
    for length, unit in ((86_400, "day"), (3_600, "hour"), (60, "minute")):
        if seconds % length == 0:
            return pluralize(seconds // length, unit)
    return pluralize(seconds, "second")
