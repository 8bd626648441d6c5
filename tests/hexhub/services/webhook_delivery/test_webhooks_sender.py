"""Webhook delivery: signatures, ordering, retries and host restrictions."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator
from datetime import datetime, timedelta

import pytest
from aiohttp.web import Response
from standardwebhooks.webhooks import Webhook, WebhookVerificationError

from hexhub.domain.core import events
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.webhooks import deliveries, webhooks
from hexhub.formats.crypto import sealed
from hexhub.schema import Delivery, Hook, Mail
from hexhub.services.webhook_delivery import webhooks_sender
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.services.webhook_delivery.webhook_delivery import OTHER, SECRET, added, sending
from tests.support.packages import tarball
from tests.support.polling import eventually
from tests.support.receiver import Receiver, receiver

pytestmark = pytest.mark.extended


@pytest.fixture
async def inbox() -> AsyncIterator[Receiver]:
    async with receiver() as found:
        yield found


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    return mara


def hook_of(hub: TestHub) -> Hook:
    with hub.hub.store.view() as view:
        (row,) = view.scan(Hook)
    return row


async def publish(mara: Person, version: str) -> None:
    archive = tarball("core", version, {"src/core.erl": b"-module(core).\n"})
    assert (await mara.publish(archive, repository="acme")).status == 201


def rows(hub: TestHub) -> list[Delivery]:
    with hub.hub.store.view() as view:
        return list(view.scan(Delivery))


async def settled(hub: TestHub, attempts: int) -> Delivery:
    """The only delivery, once it was tried so often."""
    await eventually(lambda: rows(hub)[0].attempts >= attempts)
    return rows(hub)[0]


async def test_query_is_sent_as_configured(hub, mara, inbox):
    inbox.url += "?sp=%2Ftriggers%2frun&sig=a%2Bb%3D&name=ä"
    await added(hub, inbox)
    async with sending(hub, "127.0.0.1"):
        await publish(mara, "1.0.0")
        (message,) = await inbox.until(1)
    assert message.target == "/in/secret-path?sp=%2Ftriggers%2frun&sig=a%2Bb%3D&name=%C3%A4"


async def test_a_publish_arrives_signed(hub: TestHub, mara: Person, inbox: Receiver) -> None:
    await added(hub, inbox)
    async with sending(hub, "127.0.0.1"):
        await publish(mara, "1.0.0")
        (message,) = await inbox.until(1)
        row = await settled(hub, 1)

    Webhook(SECRET).verify(message.body, dict(message.headers))
    with pytest.raises(WebhookVerificationError):
        Webhook(SECRET).verify(message.body + b" ", dict(message.headers))
    assert message.headers["X-HexHub-Event"] == "release.publish"
    value = message.value
    assert value["actor"] == {"type": "user", "name": "mara"}
    assert value["organization"] == "acme"
    assert value["subject"] == {
        "name": "acme/core 1.0.0",
        "html_url": f"{hub.hub.url}/packages/acme/core/1.0.0",
    }
    assert value["text"] == "mara published acme/core 1.0.0"
    assert value["data"]["release"]["version"] == "1.0.0"
    assert (row.status, row.due, row.attempts) == (200, None, 1)


async def test_two_secrets_sign_while_one_replaces_the_other(
    hub: TestHub, mara: Person, inbox: Receiver
) -> None:
    created = await added(hub, inbox)
    of, nonce = hub.hub, os.urandom(sealed.NONCE_SIZE)
    stored = sealed.wrap(of.keys.sealing_key, webhooks.PURPOSE, OTHER, nonce)
    await of.store.transact(webhooks.change, OPERATOR, "acme", created.id, of.now(), secret=stored)
    async with sending(hub, "127.0.0.1"):
        await publish(mara, "1.0.0")
        (message,) = await inbox.until(1)
        for secret in (SECRET, OTHER):
            Webhook(secret).verify(message.body, dict(message.headers))

    row = hook_of(hub)
    assert len(list(webhooks.signing_secrets(row, hub.hub.now()))) == 2
    assert len(list(webhooks.signing_secrets(row, hub.hub.now() + timedelta(days=2)))) == 1


async def test_the_twelfth_failure_disables_a_webhook(
    hub: TestHub, mara: Person, inbox: Receiver
) -> None:
    async def advance_to_retry(row):
        due_s = (datetime.fromisoformat(row.due) - hub.hub.now()).total_seconds()
        await hub.advance(max(due_s, webhooks_sender.BACKOFF_MAX_S))

    await added(hub, inbox)
    inbox.answers = [Response(status=500, text="x" * 5000) for _ in range(11)]
    async with sending(hub, "127.0.0.1"):
        await publish(mara, "1.0.0")
        for attempt in range(1, 12):
            row = await settled(hub, attempt)
            assert (row.status, row.answer) == (500, "x" * 1024)
            assert row.due is not None
            await advance_to_retry(row)
        assert (await settled(hub, 12)).status == 200
        assert len({message.id for message in inbox.messages}) == 1

        inbox.answers = [Response(status=500) for _ in range(12)]
        (one,) = rows(hub)
        of = hub.hub
        await of.store.transact(webhooks.redeliver, OPERATOR, "acme", one.hook, one.id, of.now())
        for attempt in range(1, 13):
            if (row := await settled(hub, attempt)).due:
                await advance_to_retry(row)

    assert "12 attempts failed" in (hook_of(hub).off or "")
    with hub.hub.store.view() as view:
        assert [mail.to for mail in view.scan(Mail) if mail.template == "hook_off"] == [
            "mara@example.org"
        ]


@pytest.mark.parametrize("redelivered", [False, True])
async def test_a_backlog_does_not_keep_a_failing_webhook_enabled(hub, mara, inbox, redelivered):
    await added(hub, inbox)
    await publish(mara, "1.0.0")
    (row,), of = rows(hub), hub.hub
    hub.clock.ahead += timedelta(days=3)  # other events used all attempts until now
    if redelivered:
        await of.store.transact(webhooks.redeliver, OPERATOR, "acme", row.hook, row.id, of.now())
    failed = {row.id: deliveries.Outcome(at=of.now(), took_ms=1, status=500)}
    await of.store.transact(deliveries.record_attempts, "acme", row.hook, failed, of.now())
    with of.store.view() as view:
        emailed = any(mail.template == "hook_off" for mail in view.scan(Mail))
    assert emailed == (hook_of(hub).off is not None) == (not redelivered)
    assert rows(hub)[0].due is not None


async def test_retry_after_is_honored_and_410_disables_a_webhook(
    hub: TestHub, mara: Person, inbox: Receiver
) -> None:
    await added(hub, inbox)
    inbox.answers = [Response(status=429, headers={"Retry-After": "7200"})]
    async with sending(hub, "127.0.0.1"):
        await publish(mara, "1.0.0")
        row = await settled(hub, 1)
    now = hub.hub.now()
    assert events.format_timestamp(now + timedelta(hours=1.9)) < (row.due or "")
    assert (row.due or "") < events.format_timestamp(now + timedelta(hours=2.1))

    inbox.answers = [Response(status=410)]
    hub.clock.ahead += timedelta(hours=3)
    async with sending(hub, "127.0.0.1"):
        await settled(hub, 2)
    assert "410" in (hook_of(hub).off or "")


async def test_a_redirect_is_not_followed(hub: TestHub, mara: Person, inbox: Receiver) -> None:
    async with receiver() as inside:
        await added(hub, inbox)
        inbox.answers = [Response(status=307, headers={"Location": inside.url})]
        async with sending(hub, "127.0.0.1"):
            await publish(mara, "1.0.0")
            row = await settled(hub, 1)
    assert (row.status, inside.messages) == (307, [])
    assert row.due is not None


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
async def test_organization_webhooks_cannot_reach_private_addresses(
    hub: TestHub, mara: Person, inbox: Receiver, host: str
) -> None:
    inbox.url = inbox.url.replace("127.0.0.1", host)
    await added(hub, inbox)
    async with sending(hub):
        await publish(mara, "1.0.0")
        row = await settled(hub, 1)
    assert inbox.messages == []
    assert "HEXHUB_HOOK_HOSTS" in (row.error or "")


async def test_a_hanging_receiver_does_not_block_other_webhooks(
    hub: TestHub, mara: Person, inbox: Receiver
) -> None:
    hub.timings.webhook_s = 1.0
    async with receiver() as other:
        inbox.hangs = True
        await added(hub, inbox)
        await added(hub, other)
        async with sending(hub, "127.0.0.1"):
            for number in range(3):
                await publish(mara, f"1.{number}.0")
            await other.until(3)
            assert len(inbox.messages) == 1
            await eventually(
                lambda: any(row.error == "no response within 1 s" for row in rows(hub))
            )


async def test_a_new_leader_resends_a_pending_event_with_the_same_id(
    hub: TestHub, mara: Person, inbox: Receiver
) -> None:
    await added(hub, inbox)
    await publish(mara, "1.0.0")  # nobody sends yet: the leader has ended
    (row,) = rows(hub)
    inbox.hangs = True
    async with sending(hub, "127.0.0.1"):
        await inbox.until(1)  # the next one ends between the try and its note
    inbox.hangs = False
    async with sending(hub, "127.0.0.1"):
        await inbox.until(2)
    assert [message.id for message in inbox.messages] == [row.id] * 2


def test_retry_delays_grow_from_30_seconds_to_a_day() -> None:
    outcome = deliveries.Outcome(at=None, took_ms=0, status=500)  # type: ignore[arg-type]
    pauses = [deliveries.retry_delay(count, outcome) for count in range(1, deliveries.ATTEMPTS_MAX)]
    assert pauses[0] == timedelta(seconds=30)
    assert abs(pauses[-1] - timedelta(days=1)) < timedelta(seconds=1)
    assert pauses == sorted(pauses)


async def test_a_test_event_bypasses_the_backoff(
    hub: TestHub, mara: Person, inbox: Receiver
) -> None:
    hub.clock.stop()
    created = await added(hub, inbox)
    inbox.answers = [Response(status=500)]
    async with sending(hub, "127.0.0.1") as sender:
        await publish(mara, "1.0.0")
        await hub.run_until_idle()
        await settled(hub, 1)
        await publish(mara, "1.1.0")
        await hub.run_until_idle()
        await eventually(lambda: not sender._work)  # deliveries outlive the task's run
        assert len(inbox.messages) == 1
        await hub.hub.store.transact(
            webhooks.queue_test_event, OPERATOR, "acme", created.id, hub.hub.now()
        )
        await hub.run_until_idle()
        kinds = [message.headers["X-HexHub-Event"] for message in await inbox.until(3)]
    assert kinds == ["release.publish", "release.publish", "hook.test"]


async def test_a_manual_redelivery_bypasses_the_backoff(
    hub: TestHub, mara: Person, inbox: Receiver
) -> None:
    hub.clock.stop()
    created = await added(hub, inbox)
    inbox.answers = [Response(status=500)]
    async with sending(hub, "127.0.0.1"):
        await publish(mara, "1.0.0")
        await hub.run_until_idle()
        failed = await settled(hub, 1)
        again = (OPERATOR, "acme", created.id, failed.id, hub.hub.now())
        await hub.hub.store.transact(webhooks.redeliver, *again)
        await hub.run_until_idle()
        ids = [message.headers["webhook-id"] for message in await inbox.until(2)]
    assert ids == [failed.id] * 2


async def test_an_offline_hub_delivers_only_to_allowed_hosts(
    hub: TestHub, mara: Person, inbox: Receiver
) -> None:
    await added(hub, inbox, organization="")  # the hub's own, which may go anywhere otherwise
    async with sending(hub, offline=True):
        await publish(mara, "1.0.0")
        row = await settled(hub, 1)
    assert "this hub is offline: HEXHUB_HOOK_HOSTS" in (row.error or "")
    hub.clock.ahead += timedelta(hours=1)
    async with sending(hub, "127.0.0.1", offline=True):
        assert (await inbox.until(1))[0].value["type"] == "release.publish"


async def test_an_exception_while_building_an_event_counts_as_an_attempt(
    hub, mara, inbox, monkeypatch
):
    def attempted():
        with hub.hub.store.view() as view:
            return any(row.attempts for row in view.scan(Delivery))

    def broken(*_):
        raise KeyError("field")

    monkeypatch.setattr(webhooks_sender.webhooks_payloads, "build_body", broken)
    await added(hub, inbox, organization="")
    await mara.publish(tarball("acorn", "1.0.0", {"README.md": b"text"}))
    async with sending(hub):
        await eventually(attempted)
    assert attempted()


async def test_no_event_is_sent_while_the_disk_is_full(hub, mara, inbox, monkeypatch):
    await added(hub, inbox)
    await publish(mara, "1.0.0")
    monkeypatch.setattr(hub.hub.store, "_room", lambda: False)
    async with sending(hub, "127.0.0.1"):
        await hub.run_until_idle()
        assert "too little space" in hub.hub.tasks.statuses["webhooks"].last_error
        monkeypatch.undo()
        await hub.advance(5)
        await settled(hub, 1)
    assert len(inbox.messages) == 1
