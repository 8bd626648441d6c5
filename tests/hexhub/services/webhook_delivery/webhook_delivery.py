"""Adds webhooks, and runs their sender."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.webhooks import webhooks
from hexhub.formats.crypto import sealed
from hexhub.schema import Hook
from hexhub.services.webhook_delivery.webhooks_sender import WebhookSender
from tests.hexhub.hubs import TestHub
from tests.support.receiver import Receiver

SECRET, OTHER = b"first secret of 24 bytes", b"other secret of 24 bytes"


@asynccontextmanager
async def sending(hub: TestHub, *hosts: str, offline: bool = False) -> AsyncIterator[WebhookSender]:
    """Run the leader's webhook sender. `hosts` are allowed although they are not public."""
    of = hub.hub
    sender = WebhookSender(
        of.node, of.url, of.keys.sealing_key, of.clock, "HexHub test", hosts=hosts, offline=offline
    )
    async with of.tasks.running([sender.task()]):
        yield sender


async def added(
    hub: TestHub, inbox: Receiver, organization: str = "acme", secret: bytes = SECRET
) -> Hook:
    """Add a webhook for release events."""
    of = hub.hub

    def wrap(value: bytes) -> bytes:
        return sealed.wrap(
            of.keys.sealing_key, webhooks.PURPOSE, value, os.urandom(sealed.NONCE_SIZE)
        )

    retained = (wrap(inbox.url.encode()), wrap(secret))
    return await of.store.transact(
        webhooks.add, OPERATOR, organization, inbox.url, "json", ["release.*"], retained, of.now()
    )
