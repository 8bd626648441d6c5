"""The HTTP setup of all commands: TLS, proxies and rate limits.

Asynchronous commands use the server's client (`hexhub.runtime.outbound.http_client`). The synchronous admin connection
(`remote/connection.py`) applies the same functions. Both request uncompressed bodies, add no
credentials of their own, and never send the caller's to another origin.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from hexhub import __version__
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import Failed
from hexhub.cli.common.urls import is_loopback
from hexhub.formats.network import retry_after
from hexhub.runtime.outbound import trust_store
from hexhub.runtime.outbound.proxies import proxy_for

if TYPE_CHECKING:
    from ssl import SSLContext

    from hexhub.runtime.outbound.http_client import Client

RATE_LIMIT_RETRIES = 2
RATE_LIMIT_WAIT_MAX_S = 60


def tls_context(ca_file: Path | str | None) -> SSLContext:
    """Return a context that trusts the system's authorities and `ca_file`. Raises Failed."""
    try:
        return trust_store.client_context(ca_file)
    except OSError as error:
        raise Failed(
            f"cannot load the CA file {ca_file}: {error.strerror or error}", ExitCode.USAGE
        ) from None


def certificate_failure(url: str, error: BaseException) -> Failed:
    """Return the error for a hub whose certificate is not trusted."""
    return Failed(
        f"cannot verify the certificate of {url} ({getattr(error, 'verify_message', error)}): "
        "for a private certificate authority, use --hub-ca-file",
        ExitCode.UNAVAILABLE,
    )


def select_proxy(url: str) -> str | None:
    """Return the proxy for a URL. A key may be sent unencrypted to loopback, so that has none."""
    return None if is_loopback(url) else proxy_for(url)


def requested_delay_s(status: int, headers: Mapping[str, str]) -> int | None:
    """Return the wait from `retry-after`, or from the header that the Hex API's 429 has instead."""
    now, reset = datetime.now(UTC), headers.get("x-ratelimit-reset", "")  # noqa: TID251
    with suppress(ValueError, OverflowError):  # prefer the server's clock
        now = parsedate_to_datetime(headers.get("date", "")).astimezone(UTC)
    seconds = retry_after.parse(headers.get("retry-after", ""), now)
    if seconds is None and status == 429 and reset.isdecimal() and len(reset) == 10:
        seconds = max(0.0, int(reset) - now.timestamp())
    return None if seconds is None else math.ceil(seconds)


def announce_retry(url: str, delay_s: int) -> None:
    """Print that a rate limit delays the command."""
    click.echo(f"rate limited by {url}; retrying in {delay_s} s", err=True)


def create_client(
    command: str,
    *,
    time_s: float,
    ca_file: Path | None,
    proxy: Callable[[str], str | None] = select_proxy,
) -> Client:
    """Return a client. Raises Failed for an invalid CA file, before any request."""
    # Deferred, because importing aiohttp is slow.
    from hexhub.runtime.outbound.http_client import Client

    if ca_file is not None:
        tls_context(ca_file)
    agent = f"HexHub/{__version__} ({command})"
    return Client(user_agent=agent, time_s=time_s, ca_file=ca_file, select_proxy=proxy)


async def fetch(
    client: Client, method: str, hub: str, path: str, size_max: int, **options: Any
) -> tuple[int, Mapping[str, str], bytes]:
    """Return the status, headers and body, after waiting for a short rate limit."""
    import asyncio

    from hexhub.runtime.outbound.http_client import read

    retries = RATE_LIMIT_RETRIES
    while True:
        async with client.open(method, hub + path, **options) as response:
            delay_s = requested_delay_s(429, response.headers) if response.status == 429 else None
            if not retries or delay_s is None or delay_s > RATE_LIMIT_WAIT_MAX_S:
                return response.status, response.headers, await read(response, size_max)
        announce_retry(hub, delay_s)
        await asyncio.sleep(delay_s)
        retries -= 1
