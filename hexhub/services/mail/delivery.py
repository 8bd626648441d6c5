"""SMTP connections. This is the only module that imports aiosmtplib."""

from __future__ import annotations

import asyncio
import re
from email.message import EmailMessage

import aiosmtplib

from hexhub.domain.core.mail_queue import Failure
from hexhub.formats.configuration.mail_server import LACKS_STARTTLS, MailServer
from hexhub.runtime.outbound import trust_store

TIMEOUT_S = 30.0
QUIT_S = 5.0
NO_SUCH_MAILBOX = frozenset({550, 551, 553})
ENHANCED = re.compile(r"\b5\.\d{1,3}\.\d{1,3}\b")
BAD_RECIPIENT_CODES = frozenset({"5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10", "5.2.1"})
"""RFC 3463 status codes for an invalid or disabled recipient address."""
NO_STARTTLS = (
    f"connection failed: {LACKS_STARTTLS}. Enable it there, use smtps://, or to "
    "send the password and the email unencrypted, add ?tls=no to HEXHUB_SMTP_URL"
)
SENDER_ERROR = re.compile(r"relay|sender|rcpthosts|not verified|authenticat", re.I)


class Connection:
    """An SMTP session. Call `open` first and `close` last. `name` is the EHLO hostname."""

    def __init__(self, server: MailServer, name: str | None) -> None:
        self.is_login_rejected = False
        self._server = server
        self._client = aiosmtplib.SMTP(
            hostname=server.host,
            port=server.port,
            use_tls=server.tls_at_once,
            start_tls=server.start_tls,
            validate_certs=server.verify,
            username=server.username,
            password=server.password,
            local_hostname=name,
            timeout=TIMEOUT_S,
        )

    async def open(self) -> Failure | None:
        """Connect, start TLS and authenticate. Return the failure, if any."""
        try:
            context = None
            if self._server.verify:
                context = await asyncio.to_thread(trust_store.client_context, self._server.ca_file)
            await self._client.connect(tls_context=context)
        except (aiosmtplib.SMTPException, OSError, ValueError) as error:
            self.is_login_rejected = isinstance(error, aiosmtplib.SMTPAuthenticationError)
            if "STARTTLS extension not supported" in str(error):
                return Failure(NO_STARTTLS)
            return Failure(f"connection failed: {_format_error(error)}")
        except asyncio.CancelledError:
            self._client.close()  # a silent server would not respond to QUIT either
            raise
        return None

    @property
    def is_open(self) -> bool:
        """Whether the server is still connected."""
        return self._client.is_connected

    async def send(self, message: EmailMessage, recipient: str) -> Failure | None:
        """Send a message. Return the failure, if any."""
        try:
            await self._client.send_message(message, recipients=[recipient])
        except aiosmtplib.SMTPRecipientsRefused as error:
            final = all(
                _is_permanent_rejection(each.code, each.message) for each in error.recipients
            )
            return Failure(_format_error(error), final=final)
        except aiosmtplib.SMTPDataError as error:
            final = bool(BAD_RECIPIENT_CODES.intersection(ENHANCED.findall(error.message)))
            return Failure(_format_error(error), final=final)
        except (aiosmtplib.SMTPException, OSError) as error:
            return Failure(_format_error(error))
        return None

    async def close(self) -> None:
        """Send QUIT and close the connection."""
        try:
            if self._client.is_connected:
                await self._client.quit(timeout=QUIT_S)
        except (aiosmtplib.SMTPException, OSError):
            pass
        finally:
            self._client.close()


def _is_permanent_rejection(code: int, text: str) -> bool:
    """Return whether a rejection means that the recipient does not exist.

    Configuration errors, such as an unverified sender, are retried so that the email is
    delivered once an operator fixes them.
    """
    if found := ENHANCED.findall(text):
        return bool(BAD_RECIPIENT_CODES.intersection(found))
    return code in NO_SUCH_MAILBOX and not SENDER_ERROR.search(text)


def _format_error(error: Exception) -> str:
    """Format an error as one line of at most 300 characters."""
    return " ".join(f"{type(error).__name__}: {error}".split())[:300]
