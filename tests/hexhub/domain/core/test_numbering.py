"""Rows that share a timestamp get distinct numbers without being counted."""

import asyncio

from hexhub.domain.core import audit, events, mail_queue
from hexhub.schema import AuditRecord, Mail


async def test_concurrent_audit_records_are_numbered_without_gaps(hub):
    now = hub.hub.now()

    def record(tx, count):
        for _ in range(count):
            audit.record(tx, audit.OPERATOR, "retention.set", {}, now)

    await asyncio.gather(*(hub.hub.store.transact(record, count) for count in (1, 70, 29)))
    with hub.hub.store.view() as view:
        rows = view.scan(AuditRecord, events.format_timestamp(now), "operator")
        assert [int(row.n) for row in rows] == list(range(100))


async def test_a_queued_email_is_not_overwritten_after_an_earlier_one_was_sent(hub):
    now = hub.hub.now()

    def queue(tx):
        for template in ("first", "second"):
            mail_queue.queue(tx, "mara@example.org", template, {}, now)
        tx.delete(next(tx.scan(Mail)))
        mail_queue.queue(tx, "mara@example.org", "third", {}, now)
        queued = list(tx.scan(Mail))
        for row in queued:
            tx.delete(row)
        return {row.template for row in queued}

    assert await hub.hub.store.transact(queue) == {"second", "third"}
