"""SMTP settings: private certificates, TLS, sender addresses and rejections."""

from __future__ import annotations

import ssl
from datetime import timedelta
from pathlib import Path

import pytest

from hexhub.errors import Malformed
from hexhub.formats.configuration import mail_server
from hexhub.services.mail.sender import Sender
from tests.hexhub import hubs
from tests.hexhub.http import certificates
from tests.hexhub.hubs import TestHub
from tests.hexhub.services.mail import servers
from tests.hexhub.services.mail.outbox import queue, waiting


@pytest.mark.extended
@pytest.mark.parametrize(
    ("options", "secured"),
    [
        ("", True),  # on this machine any certificate will do
        ("?tls=no", False),
        ("?tls=yes&verify=no", True),
        ("?ca={ca}", True),
        ("?verify=yes", None),
        ("?ca={other}", None),
    ],
)
async def test_a_self_signed_smtp_certificate_follows_the_tls_options(
    tmp_path: Path, options: str, secured: bool | None
) -> None:
    certificate, key = certificates.write(tmp_path, "localhost")
    other, _ = certificates.write(tmp_path, "localhost", "other")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    options = options.format(ca=certificate, other=other)
    async with servers.mail_server(context) as mailbox:
        url = f"smtp://localhost:{mailbox.port}{options}"
        async with hubs.running(tmp_path / "hub", smtp_url=url) as hub:
            await queue(hub, "mara@example.org")
            await hub.hub.sender.send_due()
            if secured is None:
                (mail,) = waiting(hub)
                assert "connection failed" in (mail.error or "")
            else:
                assert mailbox.secured == [secured]


async def test_required_tls_refuses_a_plaintext_smtp_server(
    tmp_path: Path,
) -> None:
    async with servers.mail_server() as mailbox:
        url = f"smtp://127.0.0.1:{mailbox.port}?tls=yes"
        async with hubs.running(tmp_path, smtp_url=url) as hub:
            await queue(hub, "mara@example.org")
            assert await hub.hub.sender.send_due() == 0
            assert mailbox.messages == []


UNVERIFIED = "554 Message rejected: Email address is not verified."


@pytest.mark.extended
@pytest.mark.parametrize(
    ("recipient", "message", "given_up"),
    [
        (None, UNVERIFIED, False),
        (None, "554 5.7.1 Client host blocked", False),
        (None, "550 5.1.1 nobody of that name", True),
        ("554 5.7.1 <mara@example.org>: Relay access denied", None, False),
        ("550 relay not permitted", None, False),
        ("553 5.7.1 Sender address rejected: not owned by user", None, False),
        ("550 5.1.1 User unknown", None, True),
        ("552 5.2.2 Mailbox full", None, False),
    ],
)
async def test_only_an_unknown_recipient_is_a_permanent_failure(
    tmp_path: Path, recipient: str | None, message: str | None, given_up: bool
) -> None:
    async with servers.mail_server() as mailbox:
        mailbox.refuse, mailbox.answer = recipient, message or "250 taken"
        url = f"smtp://127.0.0.1:{mailbox.port}"
        async with hubs.running(tmp_path, smtp_url=url) as hub:
            await queue(hub, "mara@example.org", "password_reset", username="mara", link="x")
            assert await hub.hub.sender.send_due() == 0
            assert (waiting(hub) == []) == given_up
            mailbox.refuse, mailbox.answer = None, "250 taken"  # the operator mended it
            hub.clock.ahead += timedelta(minutes=2)
            assert await hub.hub.sender.send_due() == (0 if given_up else 1)


async def test_the_sender_address_is_configurable(hub: TestHub) -> None:
    async with servers.mail_server() as mailbox:
        server = f"smtp://127.0.0.1:{mailbox.port}"
        node, now = hub.hub.node, hub.hub.now
        by_default = Sender(node, server, "http://10.0.0.5:4000", now, None, b"")
        chosen = Sender(node, server, "http://hub.example.org", now, "Hüb <hub@example.com>", b"")
        for sender in (by_default, chosen):
            await queue(hub, "mara@example.org")
            assert await sender.send_due() == 1
    assert mailbox.senders == ["noreply@[10.0.0.5]", "hub@example.com"]
    assert [str(each["From"]) for each in mailbox.messages] == [
        "HexHub <noreply@[10.0.0.5]>",
        "Hüb <hub@example.com>",
    ]
    assert mailbox.goodbyes == ["[10.0.0.5]", "hub.example.org"]


def test_an_ip_address_becomes_an_email_domain_literal() -> None:
    assert mail_server.email_domain("fd00::1") == "[IPv6:fd00::1]"
    assert mail_server.email_domain("10.example.org") == "10.example.org"


def test_an_smtp_url_supplies_host_credentials_and_tls_options() -> None:
    found = mail_server.parse("smtps://mar%40a:p%3F%26@Mail.Example.org?ca=/etc/a%20b.pem&x=1")
    assert (found.host, found.port, found.tls_at_once) == ("mail.example.org", 465, True)
    assert (found.username, found.password) == ("mar@a", "p?&")
    assert (found.ca_file, found.verify, found.ignored) == ("/etc/a b.pem", True, ("x",))
    assert "p?&" not in repr(found)
    assert mail_server.parse("smtp://[fd00::1]").port == 25


@pytest.mark.parametrize(
    "url",
    [
        "smtp://u:canary@mail?tls=maybe",
        "smtps://u:canary@mail?tls=no",
        "smtp://u:canary@mail?ca=mail.pem",
        "smtp://u:canary@mail:canary",
        "http://u:canary@mail",
        "canary",
    ],
)
def test_an_invalid_smtp_url_error_omits_the_password(url: str) -> None:
    with pytest.raises(Malformed) as refused:
        mail_server.parse(url)
    assert "canary" not in str(refused.value)


@pytest.mark.parametrize("text", ["HexHub", "a@b.example, c@d.example", "a b@c", "<a@b", "", "a@"])
def test_an_invalid_sender_address_is_rejected(text: str) -> None:
    with pytest.raises(Malformed):
        mail_server.parse_sender(text)


@pytest.mark.parametrize(
    ("url", "start_tls"),
    [
        ("smtp://mara:secret@mail.example.org", True),
        ("smtp://mara:secret@mail.example.org?tls=no", False),
        ("smtp://mara:secret@127.0.0.1", None),
        ("smtp://mail.example.org", None),
    ],
)
def test_a_password_requires_tls_beyond_loopback(url, start_tls):
    assert mail_server.parse(url).start_tls is start_tls
