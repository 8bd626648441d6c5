"""The warning before an eviction of files that the mirror cannot fetch again."""

from __future__ import annotations


def describe_obstacle(is_offline: bool, is_paused: bool, last_error: str | None) -> str | None:
    """Explain why evicted files would not return, or return None. A paused mirror is offline too."""
    if is_paused:
        return "The upstream is paused, so nothing will be fetched again until it is resumed."
    if is_offline:
        return "The hub is offline, so nothing will be fetched again: only an import restores the files."
    if last_error:  # the circuit opens only after several failures, and then has an error too
        return "The upstream is unavailable, so nothing will be fetched again until it recovers."
    return None
