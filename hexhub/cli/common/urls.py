"""Normalizes hub URLs, so that one hub has one set of stored credentials."""

from __future__ import annotations

import re
from urllib.parse import quote, urlsplit

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import Failed
from hexhub.formats.network import ip_addresses

DEFAULT_PORTS = {"http": 80, "https": 443}
HOST = re.compile(r"[a-z0-9._:-]+")


def normalize_url(text: str) -> str:
    """Return the base URL of a hub. The scheme defaults to HTTPS. Raises Failed."""
    # The text is not repeated in the error, because it may contain a password.
    invalid = Failed(
        "invalid hub URL: use https://HOST[:PORT][/PATH], without credentials or a query",
        ExitCode.USAGE,
    )
    text = text.strip()
    try:
        parts = urlsplit(text if "://" in text else f"https://{text}")
        host, port = (parts.hostname or "").encode("idna").decode(), parts.port
        path = quote(parts.path.rstrip("/").removesuffix("/api"), safe="/%")
    except ValueError:
        raise invalid from None
    if parts.scheme not in DEFAULT_PORTS or not HOST.fullmatch(host):
        raise invalid
    if "@" in parts.netloc or parts.query or parts.fragment:
        raise invalid
    authority = f"[{host}]" if ":" in host else host
    if port not in (None, DEFAULT_PORTS[parts.scheme]):
        authority += f":{port}"
    return f"{parts.scheme}://{authority}{path}"


def is_loopback(url: str) -> bool:
    """Whether the URL refers to this machine, decided without trusting DNS."""
    return ip_addresses.is_loopback(urlsplit(url).hostname or "")


def require_encryption(url: str, *, allow_http: bool) -> None:
    """Raise Failed if credentials for this URL would cross a network in plain text."""
    if url.startswith("http:") and not (allow_http or is_loopback(url)):
        raise Failed(
            f"refusing to send credentials to {url} without encryption: "
            "use https://, or --hub-allow-http on a trusted network",
            ExitCode.USAGE,
        )
