"""Converts between a rule's stored ID and the name that users read and type.

License rules are stored as `licence …`. Stored data, JSON and older members depend on that ID.
"""

from __future__ import annotations

_STORED, _DISPLAYED = "licence", "license"


def display_name(id: str) -> str:
    """Return the name of a rule, or of a kind of rule, for a message."""
    return _replace_kind(id, _STORED, _DISPLAYED)


def stored_id(name: str) -> str:
    """Return the stored ID of a rule, or of a kind of rule, in either spelling."""
    return _replace_kind(name, _DISPLAYED, _STORED)


def format_age(seconds: str | None) -> str:
    """Format a cooldown rule's value as it is typed, such as `7d` or `12h`."""
    hours = int(seconds or 0) // 3600
    return f"{hours // 24}d" if hours % 24 == 0 else f"{hours}h"


def _replace_kind(text: str, old: str, new: str) -> str:
    kind, space, rest = text.partition(" ")
    return new + space + rest if kind == old else text
