"""Parses the SMTP server URL and sender address settings."""

from __future__ import annotations

import ipaddress
from dataclasses import dataclass, field
from email.errors import MessageError
from email.headerregistry import Address, HeaderRegistry
from urllib.parse import unquote, urlsplit

from hexhub.errors import Malformed
from hexhub.formats.configuration import booleans
from hexhub.formats.network import ip_addresses

LACKS_STARTTLS = "the server does not offer STARTTLS"
OPTIONS = ("tls", "verify", "ca")


@dataclass(frozen=True, slots=True, kw_only=True)
class MailServer:
    """`smtp[s]://[user:password@]host[:port][?tls=…&verify=…&ca=…]`."""

    host: str
    port: int
    username: str | None = None
    password: str | None = field(default=None, repr=False)
    tls_at_once: bool = False
    """Whether to use implicit TLS (`smtps`)."""
    start_tls: bool | None = None
    """Whether to use STARTTLS. None uses it if the server offers it."""
    verify: bool = True
    """Whether the server's certificate is checked."""
    ca_file: str | None = None
    """A PEM file of CA certificates to trust in addition to the system's."""
    ignored: tuple[str, ...] = ()
    """Unknown options."""


def parse(url: str) -> MailServer:
    """Parse an SMTP URL. Raises Malformed without quoting the URL, which may hold a password."""
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        raise Malformed("must be a URL such as smtp://user:password@mail:587") from None
    if parts.scheme not in ("smtp", "smtps") or not parts.hostname:
        raise Malformed("must be a URL such as smtp://user:password@mail:587")
    given = [each.partition("=") for each in parts.query.split("&") if each]
    options = {name.lower(): unquote(value) for name, _, value in given}
    secure = parts.scheme == "smtps"
    start_tls = _boolean_option(options, "tls")
    if secure and start_tls is False:
        raise Malformed("must not combine tls=no with smtps://: use smtp://")
    if start_tls is None and parts.password and not ip_addresses.is_loopback(parts.hostname):
        start_tls = True  # or anyone on the path could remove the offer, and read the password
    verify, ca_file = _boolean_option(options, "verify"), options.get("ca") or None
    if ca_file is not None and not ca_file.startswith("/"):
        raise Malformed("must use an absolute path for ca=")
    if verify is None:
        # A mail server on this machine usually has a self-signed certificate.
        verify = ca_file is not None or not ip_addresses.is_loopback(parts.hostname)
    return MailServer(
        host=parts.hostname,
        port=port or (465 if secure else 25),
        username=unquote(parts.username) if parts.username else None,
        password=unquote(parts.password) if parts.password else None,
        tls_at_once=secure,
        start_tls=None if secure else start_tls,
        verify=verify,
        ca_file=ca_file,
        ignored=tuple(name for name in options if name not in OPTIONS),
    )


def _boolean_option(options: dict[str, str], name: str) -> bool | None:
    if name not in options:
        return None
    found = booleans.WORDS.get(options[name].lower())
    if found is None:
        raise Malformed(f"must use {name}=yes or {name}=no")
    return found


def parse_sender(text: str) -> Address:
    """Parse `hub@example.org` or `HexHub <hub@example.org>`. Raises Malformed."""
    try:
        header = HeaderRegistry()("From", text)
        (found,) = header.addresses  # type: ignore[attr-defined]
        valid = not header.defects and found.domain
    except (IndexError, ValueError, MessageError):  # how the library reports an invalid address
        valid = False
    if not valid:
        raise Malformed(
            "must be a single email address, such as hub@example.org or HexHub <hub@example.org>"
        )
    assert isinstance(found, Address)
    return found


def email_domain(host: str) -> str:
    """Format a host as an email domain. IP addresses are bracketed (RFC 5321 §4.1.3)."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host
    return f"[IPv6:{address}]" if address.version == 6 else f"[{address}]"
