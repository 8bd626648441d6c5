"""Delivery of queued email to a real SMTP server."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path

import msgspec
import pytest

from cluster import DiskFull
from hexhub.domain.accounts import suspension, users
from hexhub.domain.core import mail_queue, validation
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import accounts, removals
from hexhub.schema import Mail
from tests.hexhub import hubs
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.services.mail.outbox import queue, waiting
from tests.hexhub.services.mail.servers import Mailbox, mail_server
from tests.support.packages import tarball

pytestmark = pytest.mark.extended


@pytest.fixture
async def mailbox() -> AsyncIterator[Mailbox]:
    async with mail_server() as mailbox:
        yield mailbox


@pytest.fixture
async def hub(tmp_path: Path, mailbox: Mailbox) -> AsyncIterator[TestHub]:
    """A hub that sends its mails to the mailbox."""
    async with hubs.running(tmp_path, smtp_url=f"smtp://127.0.0.1:{mailbox.port}") as running:
        yield running


async def test_a_publish_emails_the_owners_in_text_and_html(hub: TestHub, mailbox: Mailbox) -> None:
    mara = await hub.user("mara")
    await hub.hub.sender.send_due()
    mailbox.messages.clear()

    response = await mara.publish(tarball("acorn", "1.0.0", {"mix.exs": b""}))
    assert response.status == 201
    await hub.hub.sender.send_due()

    (message,) = mailbox.messages
    assert message["Subject"] == "HexHub - Package acorn v1.0.0 published"
    assert message["To"] == "mara@example.org"
    assert mailbox.recipients[-1] == ["mara@example.org"]
    link = f"{hub.hub.url}/packages/acorn/1.0.0"
    assert link in mailbox.part(0, "plain")
    assert f'<a href="{link}">' in mailbox.part(0, "html")
    assert "mix hex.publish --revert 1.0.0 --organization hexpm" in mailbox.part(0, "plain")


async def test_a_muted_notification_is_not_sent(hub: TestHub, mailbox: Mailbox) -> None:
    mara = await hub.user("mara")
    with hub.hub.store.view() as view:
        user = users.find(view, "mara")
    muted = msgspec.structs.replace(user, muted=("release_published",))
    await hub.hub.store.transact(lambda tx: tx.put(muted))
    await hub.hub.sender.send_due()
    mailbox.messages.clear()

    await mara.publish(tarball("acorn", "1.0.0", {"src/a.erl": b"-module(a).\n"}))
    await hub.hub.sender.send_due()

    assert mailbox.messages == []


@pytest.mark.parametrize("loss", ["removed", "suspended", "deleted"])
async def test_queued_email_is_canceled_when_its_recipient_loses_access(
    hub: TestHub, mailbox: Mailbox, loss: str
) -> None:
    mara, olaf = await hub.user("mara"), await hub.user("olaf")
    await hub.organization("acme", mara, olaf="admin")
    await hub.hub.sender.send_due()
    mailbox.messages.clear()
    store, now = hub.hub.store, hub.hub.now()
    for version in ("1.0.0", "1.1.0"):
        await olaf.publish(tarball("core", version, {"a": b""}), repository="acme")
    await store.transact(removals.remove_release, OPERATOR, "acme", "core", "1.1.0", "leak", now)
    await mara.post("/api/orgs/acme/keys", {"name": "deploy"})
    await olaf.post("/api/keys", {"name": "laptop"})

    if loss == "removed":
        await mara.delete("/api/orgs/acme/members/olaf")
    else:
        end = suspension.suspend if loss == "suspended" else accounts.delete
        await store.transact(end, OPERATOR, "olaf", now)
    await hub.hub.sender.send_due()

    with store.view() as view:
        rows = [mail for mail in view.scan(Mail) if mail.error]
    assert {(mail.to, mail.error) for mail in rows} == {
        ("olaf@example.org", "canceled: the recipient lost access to acme")
    }
    assert {mail.template for mail in rows} == {
        "release_published",
        "package_removed",
        "key_created",
    }
    assert not waiting(hub)
    received = {"mara@example.org": "", "olaf@example.org": ""}
    for position, message in enumerate(mailbox.messages):
        received[message["To"]] += mailbox.part(position, "plain")
    assert "deploy" in received["mara@example.org"]
    assert "laptop" in received["olaf@example.org"]
    assert "acme" not in received["olaf@example.org"]


async def test_email_for_hub_administrators_is_canceled_by_a_demotion(
    hub: TestHub, mailbox: Mailbox
) -> None:
    store, now = hub.hub.store, hub.hub.now()
    for name in ("mara", "olaf"):
        await hub.user(name)
        await store.transact(users.set_admin, OPERATOR, name, True, now)
    await hub.hub.sender.send_due()
    mailbox.messages.clear()
    values = {"name": "acme"}
    await store.transact(
        lambda tx: mail_queue.queue_for_users(
            tx, ["mara", "olaf"], "without_administrator", values, now, about=[mail_queue.HUB]
        )
    )

    await store.transact(users.set_admin, OPERATOR, "olaf", False, now)
    await hub.hub.sender.send_due()

    assert [message["To"] for message in mailbox.messages] == ["mara@example.org"]


async def test_a_refused_change_sends_nothing(hub: TestHub, mailbox: Mailbox) -> None:
    mara = await hub.user("mara")
    await hub.hub.sender.send_due()
    mailbox.messages.clear()

    assert (await mara.publish(b"not a tarball")).status == 422
    await hub.hub.sender.send_due()

    assert mailbox.messages == []


async def test_a_temporary_smtp_failure_is_retried_and_delivered_once(
    hub: TestHub, mailbox: Mailbox
) -> None:
    await queue(hub, "mara@example.org")
    mailbox.answer = "451 later"
    assert await hub.hub.sender.send_due() == 0
    mailbox.answer = "250 taken"
    assert await hub.hub.sender.send_due() == 0, "it was tried again at once"
    assert waiting(hub)[0].attempts == 1

    hub.clock.ahead += timedelta(minutes=2)
    assert await hub.hub.sender.send_due() == 1
    assert await hub.hub.sender.send_due() == 0
    assert len(mailbox.messages) == 1
    assert waiting(hub) == []


async def test_a_dropped_connection_fails_only_one_email(hub: TestHub, mailbox: Mailbox) -> None:
    mailbox.disconnect_at = "anna@example.org"
    await queue(hub, "anna@example.org")
    await queue(hub, "mara@example.org")
    assert await hub.hub.sender.send_due() == 1
    assert [mail.to for mail in waiting(hub)] == ["anna@example.org"]


async def test_retries_back_off(hub: TestHub, mailbox: Mailbox) -> None:
    await queue(hub, "mara@example.org")
    mailbox.answer = "451 later"
    tries = 0
    for _ in range(10):
        hub.clock.ahead += timedelta(seconds=31)
        await hub.hub.sender.send_due()
        tries = waiting(hub)[0].attempts

    assert 2 <= tries <= 5


@pytest.mark.parametrize("reply", ["550 nobody of that name", "553 no such domain"])
async def test_a_permanently_rejected_recipient_is_not_retried(
    hub: TestHub, mailbox: Mailbox, reply: str
) -> None:
    await queue(hub, "mara@example.org")
    mailbox.refuse = reply
    await hub.hub.sender.send_due()

    assert waiting(hub) == []
    with hub.hub.store.view() as view:
        (mail,) = mail_queue.newest(view, 10)
    assert mail.sent_at is None
    assert mail.error is not None
    assert reply[:3] in mail.error


MALFORMED = (
    "a,b@example.org\r\nBcc: olaf@example.org",
    *("typo@example..org", "typo@example.org.", "typo@.example.org", "ty..po@example.org"),
    *("typo@example.org,", "<typo@example.org>", "typo@[example.org", "(typo@example.org"),
)


@pytest.mark.parametrize("address", MALFORMED)
def test_malformed_address_is_rejected(address: str) -> None:
    assert validation.address(address) is not None


@pytest.mark.parametrize(
    "address", ["o'neil+ci@mail.example.org", "jörg@bücher.de", '"a,b"@example.org', "a@[10.0.0.1]"]
)
def test_unusual_address_is_accepted(address: str) -> None:
    assert validation.address(address) is None


async def test_a_malformed_address_does_not_block_the_queue(hub: TestHub, mailbox: Mailbox) -> None:
    for address in MALFORMED:
        await queue(hub, address)
    await queue(hub, "mara@example.org")

    assert await hub.hub.sender.send_due() == 1
    assert [message["To"] for message in mailbox.messages] == ["mara@example.org"]
    assert waiting(hub) == []


async def test_email_stays_queued_after_a_connection_failure(tmp_path: Path) -> None:
    async with hubs.running(tmp_path, smtp_url="smtp://127.0.0.1:1") as hub:
        await queue(hub, "mara@example.org")
        assert await hub.hub.sender.send_due() == 0
        (mail,) = waiting(hub)
        assert mail.error is not None
        assert "connection failed" in mail.error


async def test_a_value_cannot_add_headers_lines_or_markup(hub: TestHub, mailbox: Mailbox) -> None:
    name = 'x"\r\nBcc: olaf@example.org\r\n\r\nPay here: <a href="http://evil.example">'
    await queue(hub, "mara@example.org", "key_created", name=name, owner="mara")
    await queue(hub, "mara@example.org", "member_added", organization="x\nBcc: o@example.org")
    await hub.hub.sender.send_due()

    key, member = mailbox.messages
    assert key["Bcc"] is None
    assert member["Bcc"] is None
    assert "\nBcc" not in str(member["Subject"])
    assert "\nBcc" not in mailbox.part(0, "plain").replace("\r\n", "\n")
    assert '<a href="http://evil' not in mailbox.part(0, "html")


async def test_a_sent_email_retains_no_secret(hub: TestHub, mailbox: Mailbox) -> None:
    await queue(hub, "mara@example.org", "password_reset", username="mara", link="http://x/?key=s3")
    await hub.hub.sender.send_due()

    assert "key=s3" in mailbox.part(0, "plain")
    with hub.hub.store.view() as view:
        assert all("s3" not in str(mail.values) for mail in view.scan(Mail))


async def test_emails_are_deleted_after_a_month(hub: TestHub, mailbox: Mailbox) -> None:
    await queue(hub, "mara@example.org")
    await hub.hub.sender.send_due()
    hub.clock.ahead += timedelta(days=31)
    await queue(hub, "olaf@example.org")

    assert await hub.hub.store.transact(mail_queue.delete_old, hub.hub.now()) == 1
    with hub.hub.store.view() as view:
        assert [mail.to for mail in view.scan(Mail)] == ["olaf@example.org"]


async def test_the_sender_task_delivers_newly_queued_email(hub: TestHub, mailbox: Mailbox) -> None:
    async with hub.hub.tasks.running([hub.hub.sender.task()]):
        await hub.run_until_idle()
        await queue(hub, "mara@example.org")
        await hub.run_until_idle()

    assert len(mailbox.messages) == 1


async def test_email_remains_readable_in_the_queue_without_smtp(tmp_path: Path) -> None:
    async with hubs.running(tmp_path) as hub:
        person: Person = await hub.user("mara")
        await person.post("/api/keys", {"name": "laptop"})

        assert await hub.hub.sender.send_due() == 0
        with hub.hub.store.view() as view:
            newest = mail_queue.newest(view, 10)[0]
        assert newest.template == "key_created"
        assert newest.values == {"name": "laptop", "owner": "mara", "page": "/dashboard/keys"}
        assert not mail_queue.may_contain_secret(newest)


async def test_the_server_is_not_contacted_while_the_disk_is_full(hub, mailbox, monkeypatch):
    await queue(hub, "mara@example.org")
    with monkeypatch.context() as patch:
        patch.setattr(hub.hub.store, "_room", lambda: False)
        with pytest.raises(DiskFull):
            await hub.hub.sender.send_due()
    assert not mailbox.goodbyes
    assert await hub.hub.sender.send_due() == 1
