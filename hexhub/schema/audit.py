"""Tables for the audit log."""

from __future__ import annotations

from typing import Any

import msgspec

from cluster import Record
from hexhub.schema.base import schema


@schema.table(
    "audit",
    key=("moment", "by", "n"),
    indexes={
        "user": ("user",),
        "organization": ("organization",),
        "package": ("package",),
        "waiting": ("unsealed",),
        "chain": ("link",),
    },
)
class AuditRecord(Record, kw_only=True):
    """An audit log entry, immutable once sealed.

    `by` is the actor. `key` is an API key's name or `oauth:CLIENT`, and None for a password, a
    browser session or the operator. `moment` is ISO 8601 with microseconds, and `n` numbers one
    actor's records with the same timestamp. `place`, `previous` and `hash` link the record into the
    hash chain, and are None until it is sealed (domain/core/audit.py).
    """

    moment: str
    by: str
    n: str
    action: str
    params: dict[str, Any] = msgspec.field(default_factory=dict)
    user: str | None = None
    organization: str | None = None
    package: str | None = None
    key: str | None = None
    credential: str | None = None
    """The identity of the key or token (domain/core/credential_sources.py). Since schema 6."""
    key_name: str | None = None
    """The name of the key that was exchanged for the token. Since schema 6."""
    ip: str = ""
    user_agent: str = ""
    place: int | None = None
    previous: bytes | None = None
    hash: bytes | None = None

    @property
    def unsealed(self) -> str | None:
        """Sparse index value: set until the record is appended to the hash chain."""
        return "yes" if self.place is None else None

    @property
    def link(self) -> str | None:
        """Sparse index value: the zero-padded position in the hash chain, or None."""
        return None if self.place is None else f"{self.place:012d}"
