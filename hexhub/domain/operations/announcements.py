"""The operator's announcement, which Hex clients print from the `x-hex-message` header."""

from __future__ import annotations

from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit, settings, validation
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid
from hexhub.schema import Key, Setting

SETTING = "notice"
LEVELS = ("warn", "fatal")
TEXT_LENGTH_MAX = 300
EXPIRES_SOON = timedelta(days=7)


class Announcement(msgspec.Struct, frozen=True):
    """A text and its level: `warn` or `fatal`."""

    text: str
    level: str


def current(view: View) -> Announcement | None:
    """Return the active announcement, or None."""
    stored = settings.get(view, SETTING)
    return msgspec.json.decode(stored, type=Announcement) if stored else None


def put(
    tx: Transaction, origin: Origin, text: object, level: object, now: datetime
) -> Announcement:
    """Set the announcement. Raises Invalid: only plain ASCII without quotes is printed completely."""
    problem = validation.text(text)
    if problem is None and len(str(text)) > TEXT_LENGTH_MAX:
        problem = f"should be at most {TEXT_LENGTH_MAX} character(s)"
    if problem is None and (not str(text).isascii() or not str(text).isprintable()):
        problem = "must be one line of plain ASCII"
    if problem is None and any(char in str(text) for char in '"\\'):
        problem = "must not contain quotes or backslashes"
    validation.check({"text": problem})
    if level not in LEVELS:
        raise Invalid({"level": "is invalid"})
    new = Announcement(str(text), str(level))
    tx.put(Setting(name=SETTING, value=msgspec.json.encode(new)))
    audit.record(tx, origin, "notice.set", {"text": new.text, "level": new.level}, now)
    return new


def clear(tx: Transaction, origin: Origin, now: datetime) -> None:
    """Remove the announcement."""
    setting = tx.get(Setting, SETTING)
    if setting is not None:
        tx.delete(setting)
        audit.record(tx, origin, "notice.clear", {}, now)


def key_expiry_warning(key: Key, now: datetime) -> str | None:
    """Return a warning if the key expires within a week. CI job keys get none."""
    if key.revoke_at is None or key.revoke_at - now > EXPIRES_SOON or key.provenance is not None:
        return None
    return f"the API key {key.name} expires on {key.revoke_at:%Y-%m-%d at %H:%M} UTC"
