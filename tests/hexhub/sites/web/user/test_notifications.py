"""Email notification preferences and unsubscribe links."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from hexhub.domain.accounts import users
from hexhub.domain.catalog import advisories
from hexhub.domain.core import mail_queue
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import accounts
from hexhub.formats.advisories import osv
from hexhub.schema import AuditRecord, Mail
from hexhub.sites.web.user.notifications import MAILS
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.hubs import TestHub
from tests.hexhub.packages import package
from tests.hexhub.services.mail.servers import Mailbox, mail_server

PASSWORD = "a good password"
URL = "https://hub.example.com"


@pytest.fixture
async def mailbox() -> AsyncIterator[Mailbox]:
    async with mail_server() as mailbox:
        yield mailbox


@pytest.fixture
async def sending(tmp_path: Path, mailbox: Mailbox) -> AsyncIterator[TestHub]:
    """A hub behind https that sends its mails to the mailbox."""
    smtp = f"smtp://127.0.0.1:{mailbox.port}?tls=no"
    async with hubs.running(tmp_path, smtp_url=smtp, hexhub_url=URL) as running:
        yield running


def queued(hub: TestHub, template: str) -> list[Mail]:
    with hub.hub.store.view() as view:
        return [row for row in view.scan(Mail) if row.template == template]


def muted(hub: TestHub, name: str = "mara") -> tuple[str, ...]:
    with hub.hub.store.view() as view:
        return users.find(view, name).muted


def test_the_notifications_page_lists_every_optional_email() -> None:
    assert MAILS.keys() == mail_queue.OPTIONAL


async def test_the_notifications_page_saves_muted_emails(hub: TestHub) -> None:
    await hub.user("mara", password=PASSWORD)
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    page = await browser.get("/dashboard/notifications")
    assert page.form("/dashboard/notifications").fields.keys() == {
        *("csrf", "once", "account", "origin_page", "shown"),
        *(f"mail:{name}" for name in MAILS),
    }

    await browser.submit(page, "/dashboard/notifications", "mail:advisory", "mail:hook_off")

    assert muted(hub) == ("advisory", "hook_off")
    again = (await browser.get("/dashboard/notifications")).form("/dashboard/notifications").fields
    assert "mail:advisory" not in again
    assert "mail:key_expiring" in again


async def test_one_click_unsubscribe_mutes_a_notification(
    sending: TestHub, mailbox: Mailbox
) -> None:
    mara = await sending.user("mara")
    await mara.publish(package("acorn"))
    await sending.hub.sender.send_due()
    (message,) = (each for each in mailbox.messages if "acorn" in str(each["Subject"]))
    assert f"{URL}/dashboard/notifications" in message.get_body(("plain",)).get_content()  # type: ignore[union-attr]
    assert message["List-Unsubscribe-Post"] == "List-Unsubscribe=One-Click"
    found = re.fullmatch(rf"<{URL}(/mails/off\?\S+)>", message["List-Unsubscribe"])
    assert found is not None, "the header is written so that programs read it"
    link = found[1]

    looked = await sending.nobody.get(link, Accept="text/html")  # as a scanner does
    assert (looked.status, muted(sending)) == (200, ())
    for _ in range(2):
        response = await sending.nobody.request(
            "POST",
            link,
            data=b"List-Unsubscribe=One-Click",
            headers={"Content-Type": "application/x-www-form-urlencoded"},
        )
        assert response.status == 200
    assert muted(sending) == ("release_published",)
    with sending.hub.store.view() as view:
        rows = [row for row in view.scan(AuditRecord) if row.action == "email.options"]
    assert [(row.by, row.user) for row in rows] == [("nobody", "mara")]

    for invalid in (link[:-1] + "x", link.replace("release_published", "advisory"), "/mails/off"):
        for method in ("GET", "POST"):
            assert (await sending.nobody.request(method, invalid)).status == 404


async def test_security_emails_have_no_unsubscribe_link(sending: TestHub, mailbox: Mailbox) -> None:
    mara = await sending.user("mara")
    await mara.post("/api/keys", {"name": "laptop"})
    await sending.hub.sender.send_due()
    assert mailbox.messages
    assert [each["List-Unsubscribe"] for each in mailbox.messages] == [None] * len(mailbox.messages)


async def test_publishers_of_a_private_package_are_notified_of_its_releases(hub: TestHub) -> None:
    mara, tomas = await hub.user("mara"), await hub.user("tomas")
    await hub.user("vera")
    await hub.organization("acme", mara, tomas="write", vera="write")
    await tomas.publish(package("core", "1.0.0"), repository="acme")
    await mara.publish(package("core", "1.1.0"), repository="acme")
    emails = [(row.to, row.values["version"]) for row in queued(hub, "release_published")]
    assert sorted(emails) == [
        ("mara@example.org", "1.1.0"),
        ("tomas@example.org", "1.0.0"),
        ("tomas@example.org", "1.1.0"),
    ]


async def test_an_advisory_notifies_the_affected_owners_once(hub: TestHub) -> None:
    mara, vera = await hub.user("mara"), await hub.user("vera")
    for version in ("1.0.0", "1.1.0", "1.2.0"):
        await mara.publish(package("acorn", version))
    await vera.publish(package("birch"))

    async def put(**changed: object) -> None:
        entries = [osv.read(advisory(**changed))]
        await hub.hub.store.transact(advisories.put, OPERATOR, entries, hub.hub.now())

    await put()
    await put(summary="Acorns explode loudly")
    (mail,) = queued(hub, "advisory")
    assert mail.to == "mara@example.org"
    assert mail.values["versions"] == "1.1.0, 1.0.0"

    await hub.hub.store.transact(accounts.unsubscribe, OPERATOR, "mara", "advisory", hub.hub.now())
    await put(id="GHSA-2")
    assert len(queued(hub, "advisory")) == 1
