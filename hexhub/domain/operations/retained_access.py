"""Stores the access settings that outlast their source, until a voter sets them explicitly.

A restore on a new machine has no settings file, and the key of a closed upstream can be deleted.
Neither may open the hub. `member_settings.py` applies ANONYMOUS_READ. The other values are only
reported, because inheriting one, such as PASSWORD_SIGN_IN=false without an issuer, can lock users out.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TypeAlias

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import settings
from hexhub.formats.configuration.strictness import ANONYMOUS_READ
from hexhub.schema import MemberSettings, Setting

BACKUP, CLOSED_UPSTREAM = "the restored backup", "a closed upstream"


class RetainedValue(msgspec.Struct, frozen=True):
    """A setting's value, and its source as messages name it."""

    text: str
    source: str


Retained: TypeAlias = Mapping[str, RetainedValue]


def read(view: View) -> Retained:
    """Return the retained values by variable name."""
    stored = settings.get(view, settings.RETAINED_ACCESS) or b"{}"
    return msgspec.json.decode(stored, type=dict[str, RetainedValue])


def store_from_backup(tx: Transaction, access: Mapping[str, str]) -> None:
    """Retain the values that were effective when a backup was created."""
    _store(tx, {name: RetainedValue(text, BACKUP) for name, text in access.items()})


def derive(retained: Retained, own: MemberSettings, others: Iterable[MemberSettings]) -> Retained:
    """Return the values that remain once a voter with the settings `own` runs.

    Only a voter's own row ends a value: after a restore, the other rows can predate the backup.
    """
    remaining = {name: each for name, each in retained.items() if not _has_chosen(own, name)}
    reading = own.values[ANONYMOUS_READ]
    if reading.implied and not any(_has_chosen(row, ANONYMOUS_READ) for row in others):
        remaining[ANONYMOUS_READ] = RetainedValue(reading.text, CLOSED_UPSTREAM)
    return remaining


def update(tx: Transaction, own: MemberSettings, other_voters: Iterable[str]) -> None:
    """Store the result of `derive`."""
    rows = (tx.get(MemberSettings, name) for name in other_voters)
    _store(tx, derive(read(tx), own, filter(None, rows)))


def _has_chosen(row: MemberSettings, name: str) -> bool:
    """Whether an operator set the value for the whole hub."""
    value = row.values.get(name)
    return value is not None and value.explicit and not value.implied and not value.deliberate


def _store(tx: Transaction, retained: Retained) -> None:
    tx.put(Setting(name=settings.RETAINED_ACCESS, value=msgspec.json.encode(retained)))
