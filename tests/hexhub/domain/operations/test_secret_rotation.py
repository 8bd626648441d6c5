"""Root secret rotation reencrypts the stored values."""

from __future__ import annotations

import os
from datetime import datetime
from typing import get_origin

import msgspec
import pytest

from cluster import Transaction
from hexhub.backup import reencryption
from hexhub.domain.core.encryption import StaleRootSecret
from hexhub.domain.operations import secret_rotation
from hexhub.domain.webhooks import webhooks
from hexhub.errors import Malformed
from hexhub.formats.crypto import sealed
from hexhub.schema import Hook, TwoFactor
from tests.hexhub.hubs import TestHub
from tests.hexhub.services.webhook_delivery.webhook_delivery import SECRET, added
from tests.support.receiver import Receiver

pytestmark = pytest.mark.extended


async def test_rotation_reencrypts_webhook_urls_and_secrets(hub: TestHub) -> None:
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


def row_with(table, field, root, now):
    """A row of the table whose only encrypted value is in `field`, if the others are optional."""
    value = sealed.wrap(table.encryption_key(root), table.purpose, b"secret", os.urandom(12))
    types = {each.name: each for each in msgspec.structs.fields(table.record)}
    examples = {str: "a", datetime: now, bytes: b""}
    values = {name: examples.get(each.type, ()) for name, each in types.items() if each.required}
    values[field] = (value,) if get_origin(types[field].type) is tuple else value
    return table.record(**values)


@pytest.mark.parametrize(
    ("table", "field"),
    [
        pytest.param(table, field, id=f"{table.record.__name__}.{field}")
        for table in secret_rotation.TABLES
        for field in table.fields
    ],
)
async def test_no_transaction_stores_a_value_of_a_rotated_secret(hub, table, field):
    store, old, new, now = hub.hub.store, hub.hub.keys.root, os.urandom(32), hub.hub.now()
    await store.transact(Transaction.put, row_with(table, field, old, now))
    await reencryption.rotate(store, old, new)

    with pytest.raises(StaleRootSecret):
        await store.transact(Transaction.put, row_with(table, field, old, now))

    with store.view() as view:
        (row,) = view.scan(table.record)
    key = table.encryption_key(new)
    assert [sealed.unwrap(key, table.purpose, v) for v in table.values(row) if v] == [b"secret"]
    await store.transact(Transaction.put, msgspec.structs.replace(row, created_at=now + hub.minute))
    await store.transact(Transaction.delete, row)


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
