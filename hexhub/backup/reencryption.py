"""Runs a rotation or repair of the root secret, in as many transactions as it needs."""

from __future__ import annotations

import secrets

from cluster import Store, View
from hexhub.derived import table_scans
from hexhub.domain.operations import secret_rotation
from hexhub.formats.crypto import sealed


def _nonce() -> bytes:
    return secrets.token_bytes(sealed.NONCE_SIZE)


async def rotate(store: Store, old: bytes, new: bytes) -> int:
    """Replace the root secret, or finish an interrupted rotation. Returns the row count."""
    count = await store.transact_in_thread(secret_rotation.rewrap, old, new, _nonce)
    return count + await repair(store, old, new)


async def repair(store: Store, old: bytes, current: bytes) -> int:
    """Re-encrypt the values that are still encrypted with `old`. Returns the row count."""

    def plan(view: View) -> list[list[secret_rotation.RowKey]]:
        return list(secret_rotation.batches(view, current))

    count = 0
    for batch in await table_scans.read_in_thread(store, plan):
        count += await store.transact_in_thread(
            secret_rotation.reencrypt, batch, old, current, _nonce
        )
    return count
