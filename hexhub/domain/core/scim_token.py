"""The SCIM bearer token and the record of its creator."""

from __future__ import annotations

from datetime import UTC, datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit, settings
from hexhub.domain.core.audit import Origin
from hexhub.schema import Setting

CREDENTIAL = "scim"
"""The credential that the audit log names for the directory's changes."""
ORIGIN = Origin(operator=True, credential=CREDENTIAL)
CREATOR = "scim_token_creator"
UNKNOWN_TIME = datetime.fromtimestamp(0, UTC)


class ScimToken(msgspec.Struct, frozen=True):
    """The token's keyed hash. `created_by` is empty if an earlier release generated it."""

    token_hash: str
    created_by: str = ""
    created_at: datetime = UNKNOWN_TIME


def current(view: View) -> ScimToken | None:
    """Return the active token, or None."""
    token_hash, record = settings.get(view, settings.SCIM_TOKEN), settings.get(view, CREATOR)
    if token_hash is None:
        return None
    token = msgspec.json.decode(record, type=ScimToken) if record else None
    # An older member replaces the token without updating its creator.
    matches = token is not None and token.token_hash == token_hash.decode()
    return token if matches else ScimToken(token_hash.decode())


def replace(tx: Transaction, origin: Origin, token_hash: str | None, now: datetime) -> None:
    """Replace the token, or revoke it with None."""
    tx.mark_revocation()
    if token_hash is None:
        for name in (settings.SCIM_TOKEN, CREATOR):
            tx.delete(Setting(name=name, value=b""))
    else:
        tx.put(Setting(name=settings.SCIM_TOKEN, value=token_hash.encode()))
        token = ScimToken(token_hash, origin.creator, now)
        tx.put(Setting(name=CREATOR, value=msgspec.json.encode(token)))
    audit.record(tx, origin, "scim.token", {"valid": token_hash is not None}, now)
