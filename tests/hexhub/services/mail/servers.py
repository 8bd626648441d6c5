"""A loopback SMTP server that records the messages that it accepts."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from email import message_from_bytes
from email.message import EmailMessage
from email.policy import SMTP as SMTP_POLICY
from typing import Any

from aiosmtpd.smtp import SMTP, AuthResult


@dataclass
class Mailbox:
    """The messages that a server received. `answer` is its reply to one, `refuse` to a recipient."""

    messages: list[EmailMessage] = field(default_factory=list)
    recipients: list[list[str]] = field(default_factory=list)
    answer: str = "250 taken"
    refuse: str | None = None
    disconnect_at: str | None = None
    """A recipient for which the server closes the connection."""
    port: int = 0
    password: str = ""
    logins: list[bool] = field(default_factory=list)
    """Whether each login had the right password."""
    secured: list[bool] = field(default_factory=list)
    """Whether each message arrived over TLS."""
    senders: list[str] = field(default_factory=list)
    goodbyes: list[str] = field(default_factory=list)
    """The host names of the clients that sent QUIT."""
    taken: asyncio.Event = field(default_factory=asyncio.Event)

    def authenticate(self, server: Any, session: Any, envelope: Any, method: str, data: Any) -> Any:
        self.logins.append(data.password.decode() == self.password)
        return AuthResult(success=self.logins[-1], handled=False)

    async def handle_RCPT(
        self, server: Any, session: Any, envelope: Any, address: str, options: list[str]
    ) -> str:
        if address == self.disconnect_at:
            server.transport.close()
        if self.refuse:
            return self.refuse
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_QUIT(self, server: Any, session: Any, envelope: Any) -> str:
        self.goodbyes.append(session.host_name)
        return "221 Bye"

    async def handle_DATA(self, server: Any, session: Any, envelope: Any) -> str:
        self.secured.append(session.ssl is not None)
        self.senders.append(envelope.mail_from)
        if self.answer.startswith("250"):
            message = message_from_bytes(envelope.content, policy=SMTP_POLICY)
            self.messages.append(message)
            self.recipients.append(list(envelope.rcpt_tos))
            self.taken.set()
        return self.answer

    def part(self, index: int, kind: str) -> str:
        """The text of a part (`plain` or `html`) of a message."""
        part = self.messages[index].get_body((kind,))
        assert part is not None
        return str(part.get_content())


@asynccontextmanager
async def mail_server(
    tls: ssl.SSLContext | None = None, *, password: str = ""
) -> AsyncIterator[Mailbox]:
    """A server that runs inside the block; with `tls` it offers STARTTLS."""
    mailbox = Mailbox(password=password)
    login = {
        "authenticator": mailbox.authenticate,
        "auth_require_tls": False,
        "auth_exclude_mechanism": ["LOGIN"],
    }
    loop = asyncio.get_running_loop()
    server = await loop.create_server(
        lambda: SMTP(mailbox, loop=loop, tls_context=tls, **(login if password else {})),
        "127.0.0.1",
        0,
    )
    mailbox.port = server.sockets[0].getsockname()[1]
    try:
        yield mailbox
    finally:
        server.close()
        await server.wait_closed()
