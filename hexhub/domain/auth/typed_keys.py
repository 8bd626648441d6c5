"""Finds the keys that a typed name may have been meant for. Use it on a thread."""

from __future__ import annotations

from datetime import datetime

from cluster import View
from hexhub.domain.auth import keys
from hexhub.domain.core.typed_names import (
    SUGGESTIONS_MAX,
    Match,
    abbreviate,
    namesakes,
    suggest_keys,
)
from hexhub.schema import Key


def suggest(view: View, owner: str, name: str, now: datetime) -> list[str]:
    """Return the names of an owner's active keys that resemble a name."""
    return suggest_keys(name, [key.name for key in keys.live(view, owner, now)])


def describe_revocation(view: View, revoked: Key, now: datetime) -> Match:
    """Name the active namesakes of a key that was revoked, or that lost a permission."""
    active = [
        key.name for key in keys.live(view, revoked.owner, now) if key.lookup != revoked.lookup
    ]
    # The jobs of one CI run have keys of the same name.
    others = [name for name in active if name == revoked.name] + namesakes(revoked.name, active)
    match = Match([revoked.name], others[:SUGGESTIONS_MAX])
    if others:
        match.warn(f"Keys with a similar name still work: {abbreviate(others)}")
    return match
