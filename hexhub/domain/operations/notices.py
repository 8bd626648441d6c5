"""The operator's notice, which Hex clients print from the `x-hex-message` header."""

from __future__ import annotations

from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit, settings, validation
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid
from hexhub.schema import Key, Setting

NOTICE = "notice"
LEVELS = ("warn", "fatal")
TEXT_LENGTH_MAX = 300
EXPIRES_SOON = timedelta(days=7)


class Notice(msgspec.Struct, frozen=True):
    """A text and its level: `warn` or `fatal`."""

    text: str
    level: str


def current(view: View) -> Notice | None:
    """Return the active notice, or None."""
    stored = settings.get(view, NOTICE)
    return msgspec.json.decode(stored, type=Notice) if stored else None


def put(tx: Transaction, origin: Origin, text: object, level: object, now: datetime) -> Notice:
    """Set the notice. Raises Invalid: only plain ASCII without quotes is printed completely."""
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
    notice = Notice(str(text), str(level))
    tx.put(Setting(name=NOTICE, value=msgspec.json.encode(notice)))
    audit.record(tx, origin, "notice.set", {"text": notice.text, "level": notice.level}, now)
    return notice


def clear(tx: Transaction, origin: Origin, now: datetime) -> None:
    """Remove the notice."""
    setting = tx.get(Setting, NOTICE)
    if setting is not None:
        tx.delete(setting)
        audit.record(tx, origin, "notice.clear", {}, now)


def key_expiry_warning(key: Key, now: datetime) -> str | None:
    """Return a warning if the key expires within a week. CI job keys get none."""
    if key.revoke_at is None or key.revoke_at - now > EXPIRES_SOON or key.provenance is not None:
        return None
    return f"the API key {key.name} expires on {key.revoke_at:%Y-%m-%d at %H:%M} UTC"
