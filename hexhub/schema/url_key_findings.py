"""Deletes the secret findings that earlier releases stored for badge and feed keys."""

from __future__ import annotations

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.schema.credentials import Key
from hexhub.schema.publishing import SecretFinding, SecretScan, StagedRelease


def clear(tx: Transaction) -> None:
    """Update published releases, and staged ones, whose approval such a finding would block."""
    for scan in list(tx.find(SecretScan, "marked")):
        if (cleared := _without_url_keys(tx, scan)) != scan:
            tx.put(cleared)
    for row in list(tx.scan(StagedRelease)):
        if row.secrets and (cleared := _without_url_keys(tx, row.secrets)) != row.secrets:
            tx.put(replace(row, secrets=cleared))


def _without_url_keys(view: View, scan: SecretScan) -> SecretScan:
    def is_url_key(finding: SecretFinding) -> bool:
        owner, _, name = (finding.key or "").partition("/")
        # A name proves nothing: users choose names, and that of a revoked key can be reused.
        named = view.find(Key, "owner", owner, name) if finding.key else ()
        earlier = (key for key in named if key.created_at <= scan.scanned_at)
        key = max(earlier, key=lambda key: key.created_at, default=None)
        return key is not None and any(each.domain in ("feed", "badge") for each in key.permissions)

    return replace(scan, found=tuple(each for each in scan.found if not is_url_key(each)))
