"""Queues email, and lists the unsent messages."""

from __future__ import annotations

from hexhub.domain.core import mail_queue
from hexhub.schema import Mail
from tests.hexhub.hubs import TestHub


async def queue(hub: TestHub, to: str, template: str = "email_added", **values: str) -> None:
    values = {"address": "mara@new.example"} | values
    await hub.hub.store.transact(mail_queue.queue, to, template, values, hub.hub.now())


def waiting(hub: TestHub) -> list[Mail]:
    with hub.hub.store.view() as view:
        return [mail for mail in view.scan(Mail) if mail.due is not None]
