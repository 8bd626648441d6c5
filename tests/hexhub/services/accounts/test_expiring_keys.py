"""Email and webhook reminders a week before a key expires."""

from __future__ import annotations

import json
from datetime import datetime, timedelta

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.webhooks import webhooks
from hexhub.schema import Delivery, Mail
from hexhub.services.accounts import expiring_keys
from hexhub.services.webhook_delivery import webhooks_payloads
from tests.hexhub.documented_events import examples
from tests.hexhub.hubs import TestHub


async def hook(hub: TestHub, organization: str) -> None:
    kinds = ["key.expiring"]
    arguments = (organization, "https://ci.example", "json", kinds, (b"", b""), hub.hub.now())
    await hub.hub.store.transact(webhooks.add, OPERATOR, *arguments)


def queued_emails(hub: TestHub) -> list[tuple[str, str]]:
    with hub.hub.store.view() as view:
        found = [row for row in view.scan(Mail) if row.template == "key_expiring"]
    return [(mail.to, mail.values["day"]) for mail in found]


@pytest.fixture
async def end(hub: TestHub) -> datetime:
    """When a key of mara and one of her organization expire."""
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    await hook(hub, "")
    await hook(hub, "acme")
    end = hub.hub.now() + timedelta(days=30)
    await hub.key("mara", "api", revoke_at=end)
    await hub.key("acme", "repository:acme", organization=True, revoke_at=end)
    await hub.key("mara", "api", revoke_at=hub.hub.now() + timedelta(days=3))
    return end


async def test_one_reminder_is_sent_a_week_before_a_key_expires(
    hub: TestHub, end: datetime
) -> None:
    store = hub.hub.store
    assert await expiring_keys.send_reminders(store, end - timedelta(days=8)) == 0
    assert await expiring_keys.send_reminders(store, end - timedelta(days=6)) == 2
    assert await expiring_keys.send_reminders(store, end - timedelta(days=5)) == 0
    assert queued_emails(hub) == [("mara@example.org", f"{end:%Y-%m-%d}")] * 2


async def test_no_reminder_is_sent_for_an_expired_key(hub: TestHub, end: datetime) -> None:
    assert await expiring_keys.send_reminders(hub.hub.store, end + timedelta(minutes=1)) == 0
    assert queued_emails(hub) == []


async def test_a_key_created_after_a_run_gets_a_reminder(hub: TestHub, end: datetime) -> None:
    store = hub.hub.store
    assert await expiring_keys.send_reminders(store, end - timedelta(days=6)) == 2
    await hub.key("mara", "api", revoke_at=end + timedelta(days=1))
    assert await expiring_keys.send_reminders(store, end - timedelta(days=5.5)) == 1


async def test_the_key_expiry_event_matches_its_documentation(hub: TestHub, end: datetime) -> None:
    now = end - timedelta(days=6)
    await expiring_keys.send_reminders(hub.hub.store, now)
    with hub.hub.store.view() as view:
        rows = list(view.scan(Delivery))
        found = [(webhooks.find(view, row.organization, row.hook), row) for row in rows]
        records = [webhooks.record_of(view, row) for row in rows]

    assert [row.organization for row in rows] == ["", "", "acme"]
    assert len({row.id for row in rows}) == 2, "one id for each event"
    for (created, row), record in zip(found, records, strict=True):
        assert record is not None
        event = json.loads(
            webhooks_payloads.build_body(created, row, record, "https://hub.example")
        )
        assert event["actor"] == {"type": "hub", "name": None}
        assert event["data"].keys() == examples()["key.expiring"][1].keys()
        name = "acme" if event["organization"] else "mara"
        assert event["text"] == f"The key test of {name} expires on {end:%Y-%m-%d}".replace(
            "test", event["data"]["name"]
        )
        page = "/orgs/acme?show=keys" if event["organization"] else "/admin/keys"
        assert event["subject"]["html_url"] == f"https://hub.example{page}"
