"""Another root secret: what was encrypted under the former one opens under it."""

from __future__ import annotations

import os

import pytest

from cluster import Transaction
from hexhub.backup import reencryption
from hexhub.domain.operations import secret_rotation
from hexhub.domain.webhooks import webhooks
from hexhub.errors import Malformed
from hexhub.formats import sealed
from hexhub.schema import Hook, TwoFactor
from tests.hexhub.hubs import TestHub
from tests.hexhub.tasks.test_webhooks_sender import SECRET, added
from tests.support.receiver import Receiver


async def test_webhooks_go_on_under_another_root(hub: TestHub) -> None:
    await hub.organization("acme", await hub.user("mara"))
    await added(hub, Receiver("https://example.org/in"))
    new = os.urandom(32)
    await hub.hub.store.transact(
        secret_rotation.rewrap, hub.hub.keys.root, new, lambda: os.urandom(sealed.NONCE_SIZE)
    )

    with hub.hub.store.view() as view:
        (row,) = view.scan(Hook)
    key = sealed.derive_key(new, secret_rotation.SECOND_FACTORS)
    opened = [sealed.unwrap(key, webhooks.PURPOSE, each) for each in (row.url, *row.secrets)]
    assert opened == [b"https://example.org/in", SECRET]
    with pytest.raises(Malformed):
        sealed.unwrap(hub.hub.keys.sealing_key, webhooks.PURPOSE, row.url)


async def test_many_small_rows_stay_below_half_the_transaction_limit(hub: TestHub) -> None:
    store, old, sizes = hub.hub.store, hub.hub.keys.root, []
    key = sealed.derive_key(old, secret_rotation.SECOND_FACTORS)

    def fill(tx: Transaction) -> None:
        nonce, purpose = os.urandom(sealed.NONCE_SIZE), secret_rotation.SECOND_FACTOR
        secret = sealed.wrap(key, purpose, bytes(20), nonce, tx.schema_number)
        for number in range(3000):
            tx.put(TwoFactor(username=f"{number:040}", secret=secret, created_at=hub.hub.now()))

    await store.transact(fill)
    store.on_proposal = lambda name, size: sizes.append(size)
    assert await reencryption.rotate(store, old, os.urandom(32)) >= 3000
    assert max(sizes) < Transaction.SIZE_MAX // 2
