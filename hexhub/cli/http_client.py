"""Creates the HTTP client of a command, which is the server's client (`hexhub.outbound`)."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from hexhub import __version__, trust_store
from hexhub.cli.failures import Failed

if TYPE_CHECKING:
    from ssl import SSLContext

    from hexhub.outbound import Client


def tls_context(ca_file: Path | str | None) -> SSLContext:
    """Return a context that trusts the system's authorities and `ca_file`. Raises Failed."""
    try:
        return trust_store.client_context(ca_file)
    except OSError as error:
        raise Failed(f"cannot load the CA file {ca_file}: {error.strerror or error}", 2) from None


def create_client(command: str, *, time_s: float, ca_file: Path | None) -> Client:
    """Return a client. Raises Failed for an invalid CA file, before any request."""
    from hexhub.outbound import Client  # deferred, because importing aiohttp is slow

    if ca_file is not None:
        tls_context(ca_file)
    return Client(user_agent=f"HexHub/{__version__} ({command})", time_s=time_s, ca_file=ca_file)
