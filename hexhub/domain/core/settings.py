"""Hub-wide values stored in the database, such as the encrypted signing key."""

from __future__ import annotations

from cluster import Transaction, View
from hexhub.schema import Setting

SIGNING_KEY = "signing_key"
HASHING_KEY = "hashing_key"
FIRST_RELEASE = "first_release"
"""The release that created the hub. Hubs from before 0.5.0 do not have it."""
SCIM_TOKEN = "scim_token"
"""The keyed hash of the SCIM bearer token."""
UNATTENDED = "unattended"
"""The names already reported as having no active administrator (domain/accounts/missing_admins.py)."""
FORMER_UPSTREAMS = "former_upstreams"
"""The lowercase names of removed upstreams, separated by spaces."""
TRANSPARENT_USE = "transparent_use"
"""The last day on which mix, and any other client, fetched each upstream's own registry."""
KEY_LISTS = "key_lists/"
"""Precedes the digest of a set of root keys (domain/operations/key_lists.py)."""
FILL_STOP = "fill_stop"
"""Why the member that fills the complete mirror has stopped."""
PUBLIC_NAMES = "public_names"
"""The names that may become public packages while others may not, separated by spaces."""
RETAINED_ACCESS = "retained_access"
"""Access settings that outlast their source (domain/operations/retained_access.py)."""


def get(view: View, name: str) -> bytes | None:
    """A setting's value, or None."""
    setting = view.get(Setting, name)
    return setting.value if setting else None


def former_upstreams(view: View) -> set[str]:
    """The names of removed upstreams. Clients may still request their URLs."""
    return set((get(view, FORMER_UPSTREAMS) or b"").decode().split())


def put_once(tx: Transaction, name: str, value: bytes) -> bytes:
    """Return the stored value, or store this one if there is none."""
    existing = get(tx, name)
    if existing is not None:
        return existing
    tx.put(Setting(name=name, value=value))
    return value
