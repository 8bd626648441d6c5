"""Another root secret: what was encrypted under the former one opens under it."""

from __future__ import annotations

import os

import pytest

from hexhub.domain.operations import secret_rotation
from hexhub.domain.webhooks import webhooks
from hexhub.errors import Malformed
from hexhub.formats import sealed
from hexhub.schema import Hook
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
