"""Finds the keys that a typed name may have been meant for. Use it on a thread."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime

from cluster import View
from hexhub.domain.accounts import effective_credentials
from hexhub.domain.auth import keys
from hexhub.domain.core.credential_sources import identity_of_key
from hexhub.domain.core.typed_names import (
    suggest_keys,
)
from hexhub.errors import NotFound
from hexhub.formats.repository.download_events import key_identity
from hexhub.schema import Key


def suggest(view: View, owner: str, name: str, now: datetime) -> list[str]:
    """Return the names of an owner's active keys that resemble a name."""
    return suggest_keys(name, [key.name for key in keys.live(view, owner, now)])


def find(view: View, owner: str | None, text: str, now: datetime) -> Key:
    """Return an owner's active key with this name, or else the one with this ID. Raises NotFound."""
    if owner:
        with suppress(NotFound):
            return keys.find(view, owner, text, now)
    if (identity := key_identity(text)) is None:
        raise NotFound
    for key in view.find(Key, "owner", owner) if owner else view.scan(Key):
        if identity_of_key(key) == identity and not effective_credentials.key(view, key).revoked(
            now
        ):
            return key
    raise NotFound(f"no active key has the ID {identity}")
