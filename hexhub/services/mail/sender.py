"""Background delivery of queued email.

Only one voter sends. It claims each message in the store first, so that a leadership change
does not cause a duplicate.
"""

from __future__ import annotations

import asyncio
import email.utils
import hashlib
from collections.abc import Callable
from datetime import datetime
from email.errors import HeaderParseError
from email.headerregistry import Address, BaseHeader, HeaderRegistry, UnstructuredHeader
from email.message import EmailMessage
from email.policy import EmailPolicy, Policy
from typing import TYPE_CHECKING
from urllib.parse import urlencode, urlsplit

import structlog

from cluster import Change, using_disk_reserve
from hexhub.domain.core import mail_queue
from hexhub.formats.configuration import mail_server
from hexhub.health.member_health import Watch, unwatched
from hexhub.health.reports import CredentialRejected
from hexhub.runtime.task_runner import Task
from hexhub.schema import Mail
from hexhub.services.mail.delivery import Connection
from hexhub.services.mail.text import render_email

if TYPE_CHECKING:
    from cluster import Node

POLL_INTERVAL_S = 5.0
BATCH_MAX = 50
CLEANUP_INTERVAL_S = 3600.0


class Sender:
    """Delivers the email queue. Without `smtp_url`, messages remain queued."""

    def __init__(
        self,
        node: Node,
        smtp_url: str | None,
        url: str,
        now: Callable[[], datetime],
        sender: str | None,
        hashing_key: bytes,
    ) -> None:
        self._node = node
        self._store = node.store
        self._url = url
        self._now = now
        self._hashing_key = hashing_key
        self._wake = asyncio.Event()
        self.watch: Watch = unwatched
        self.on_login: Callable[[], None] = lambda: None
        """Called when the server has accepted the connection for queued messages."""
        self.configure(smtp_url, sender)
        self._store.subscribe(self._on_change)

    def configure(self, smtp_url: str | None, sender: str | None) -> None:
        """Set the SMTP server and From address for subsequent messages."""
        self.sender = mail_server.parse_sender(sender) if sender else None
        self._server = mail_server.parse(smtp_url) if smtp_url else None
        if self._server is not None and self._server.ignored:
            _log().warning(
                "ignoring unknown SMTP_URL options",
                options=self._server.ignored,
                known=mail_server.OPTIONS,
            )
        self._wake.set()

    @property
    def enabled(self) -> bool:
        """Whether a mail server is configured."""
        return self._server is not None

    def _on_change(self, change: Change) -> None:
        if self._server is None:
            return
        if change.keys is None or any(record is Mail for record, _ in change.keys):
            self._wake.set()

    def task(self) -> Task:
        """Return the task that sends queued email."""
        return Task(
            "email",
            self.send_due,
            POLL_INTERVAL_S,
            initial_delay_s=0,
            leader_only=True,
            wake=self._wake,
        )

    def cleanup_task(self) -> Task:
        """Return the task that deletes month-old email."""
        return Task(
            "email_cleanup",
            self._delete_old,
            CLEANUP_INTERVAL_S,
            initial_delay_s=0,
            leader_only=True,
        )

    async def _delete_old(self) -> None:
        while await self._store.transact(mail_queue.delete_old, self._now()):
            pass

    async def send_due(self, is_assigned: Callable[[], bool] = lambda: True) -> int:
        """Send all due messages and return how many the server accepted."""
        if self._server is None:
            return 0
        sent = 0
        while True:
            with self._store.view() as view:
                keys = mail_queue.due(view, self._now(), BATCH_MAX)
            if not keys or not is_assigned():
                return sent
            with using_disk_reserve():  # the queue may hold the email about a full disk
                self._store.require_writable()
                sent += await self._send_all(keys)

    async def send_now(self, mails: list[Mail]) -> dict[str, mail_queue.Failure | None]:
        """Send messages without the queue, and so without a write. Return each recipient's result."""
        if not mails:
            return {}
        connection = self._create_connection()
        try:
            broken = await self._open(connection)
            return {mail.to: broken or await self._send(connection, mail) for mail in mails}
        finally:
            await connection.close()

    async def probe(self) -> str:
        """Connect and authenticate without sending a message. Return the problem, if any.

        Raises CredentialRejected.
        """
        connection = self._create_connection()
        try:
            failure = await connection.open()
        finally:
            await connection.close()
        if failure and connection.is_login_rejected:
            raise CredentialRejected(failure.text)
        return failure.text if failure else ""

    def _create_connection(self) -> Connection:
        assert self._server is not None
        host = urlsplit(self._url).hostname or "localhost"
        # Without a public hostname, aiosmtplib falls back to the machine's name.
        name = None if host == "localhost" else mail_server.email_domain(host)
        return Connection(self._server, name)

    async def _open(self, connection: Connection) -> mail_queue.Failure | None:
        with self.watch() as suspect:
            if broken := await connection.open():
                suspect()
            else:
                self.on_login()
        return broken

    async def _send_all(self, keys: list[mail_queue.MailKey]) -> int:
        """Send a batch over one connection. A failure to connect fails every message."""
        connection = self._create_connection()
        sent = 0
        try:
            broken = await self._open(connection)
            for key in keys:
                mail = await self._store.transact(mail_queue.claim, key, self._now())
                if mail is None:
                    continue
                failure = broken or await self._send(connection, mail)
                await self._store.transact(mail_queue.record_attempt, key, failure, self._now())
                if failure is None:
                    sent += 1
                else:
                    _log().warning(
                        "email delivery failed", template=mail.template, reason=failure.text
                    )
                if broken is None and not connection.is_open:
                    break  # the other messages get a new connection, and lose no attempt
        finally:
            await connection.close()
        return sent

    async def _send(self, connection: Connection, mail: Mail) -> mail_queue.Failure | None:
        try:
            message = compose(
                mail, self._url, self._now(), self.sender, self._unsubscribe_url(mail)
            )
        except ValueError as error:
            return mail_queue.Failure(f"cannot compose message: {error}", final=True)
        return await connection.send(message, mail.to)

    def _unsubscribe_url(self, mail: Mail) -> str | None:
        """Return the recipient's unsubscribe URL, or None for mandatory email."""
        if mail.username is None or mail.template not in mail_queue.OPTIONAL:
            return None
        key = mail_queue.unsubscribe_token(self._hashing_key, mail.username, mail.template)
        query = urlencode({"to": mail.username, "mail": mail.template, "key": key})
        return f"{self._url}/mails/off?{query}"


class _UnfoldedHeader(UnstructuredHeader, BaseHeader):
    """A header that is never folded.

    Python would fold a long URL with RFC 2047 encoding, which email clients do not decode here.
    """

    def fold(self, *, policy: Policy) -> str:
        return f"{self.name}: {self}{policy.linesep}"


_HEADERS = HeaderRegistry()
_HEADERS.map_to_type("list-unsubscribe", _UnfoldedHeader)
_POLICY = EmailPolicy(header_factory=_HEADERS)


def compose(
    mail: Mail,
    url: str,
    now: datetime,
    sender: Address | None = None,
    off_link: str | None = None,
) -> EmailMessage:
    """Build the MIME message. Raises ValueError for an invalid address or template."""
    written = render_email(mail.template, mail.values, url)
    domain = mail_server.email_domain(urlsplit(url).hostname or "localhost")
    message = EmailMessage(_POLICY)
    message["From"] = sender or Address("HexHub", "noreply", domain)
    message["To"] = _recipient(mail.to)
    message["Subject"] = written.subject
    message["Date"] = email.utils.format_datetime(now)
    # The ID is stable across retries so that servers can detect duplicates.
    digest = hashlib.sha256("\0".join((mail.moment, mail.to, mail.n)).encode()).hexdigest()
    message["Message-ID"] = f"<{digest[:32]}@{domain}>"
    message["Auto-Submitted"] = "auto-generated"
    if off_link is not None:
        message["List-Unsubscribe"] = f"<{off_link}>"
        if off_link.startswith("https://"):  # required by RFC 8058
            message["List-Unsubscribe-Post"] = "List-Unsubscribe=One-Click"
    message.set_content(written.text)
    message.add_alternative(written.html, subtype="html")
    return message


def _recipient(address: str) -> Address:
    """Raises ValueError. Earlier releases accepted malformed addresses, which are still stored."""
    try:
        return Address(addr_spec=address)
    except (HeaderParseError, AttributeError, IndexError, TypeError) as error:
        # The standard library's parser also fails with these on some malformed input.
        raise ValueError("the recipient's email address is malformed") from error


def _log() -> structlog.typing.FilteringBoundLogger:
    log: structlog.typing.FilteringBoundLogger = structlog.get_logger()
    return log
