"""Converts between a rule's stored ID and the name that users read and type.

License rules are stored as `licence …`. Stored data, JSON and older members depend on that ID.
"""

from __future__ import annotations

from hexhub.formats.configuration.durations import parse_duration

_STORED, _DISPLAYED = "licence", "license"

DESPITE_DENY, DESPITE_COOLDOWN = "allow-despite-deny", "allow-despite-cooldown"
"""The narrow grants are kinds of their own, so that no older program reads one as `allow`."""
NARROW = {"cooldown": DESPITE_COOLDOWN, "deny": DESPITE_DENY}
"""By the kind of rule that each lifts."""
DESPITE_ADVISORY = "allow-despite-advisory"
"""Lifts no rule, but makes the advisory rules ignore one advisory."""
ALLOWING = ("allow", *NARROW.values(), DESPITE_ADVISORY)
NAMED = ("deny", *ALLOWING)
"""The kinds that need only a release's name and version."""
REASON_SEPARATOR = " # "
"""Precedes the reason in a one-line rule."""
AGE_MAX = 99_999
"""The longest cooldown, in `h`, `d`, `w` or `mo`."""


def display_name(id: str) -> str:
    """Return the name of a rule, or of a kind of rule, for a message."""
    return _replace_kind(id, _STORED, _DISPLAYED)


def stored_id(name: str) -> str:
    """Return the stored ID of a rule, or of a kind of rule, in either spelling."""
    return _replace_kind(name, _DISPLAYED, _STORED)


def with_reason(text: str, reason: str | None) -> str:
    """Append a rule's reason, if it has one."""
    return f"{text} ({reason})" if reason else text


def describe_match(id: str) -> str:
    """Explain the verdict of a rule that needs only a name and a version."""
    return f"{id} matches"


def cite(id: str, why: str) -> str:
    """Quote a rule with the explanation of its verdict, without naming it twice."""
    rest = why.removeprefix(describe_match(id))
    return f"'{display_name(id)}'{': ' * (rest == why)}{rest}"


def format_age(seconds: str | None) -> str:
    """Format a cooldown rule's value as it is typed, such as `7d` or `12h`."""
    hours = int(seconds or 0) // 3600
    return f"{hours // 24}d" if hours % 24 == 0 else f"{hours}h"


def normalize_age(text: str) -> str:
    """Rewrite a cooldown such as `1.5d` as `36h`. An invalid one is unchanged.

    The stored digests of applied files depend on this spelling.
    """
    hours = parse_duration(text, "h", bare=None)
    return text if hours is None or hours > AGE_MAX else format_age(str(hours * 3600))


def _replace_kind(text: str, old: str, new: str) -> str:
    kind, space, rest = text.partition(" ")
    return new + space + rest if kind == old else text
