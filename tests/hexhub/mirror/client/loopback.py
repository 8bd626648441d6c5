"""A loopback server, and an upstream client for it."""

from __future__ import annotations

import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path

from aiohttp.web import BaseRequest, Server, ServerRunner, StreamResponse, TCPSite

from hexhub.clock import Clock
from hexhub.mirror.client.settings import UpstreamSettings
from hexhub.mirror.client.upstream import Upstream
from hexhub.storage.spool import Spool

Handler = Callable[[BaseRequest], Awaitable[StreamResponse]]


@asynccontextmanager
async def serving(response: Handler, context: ssl.SSLContext | None = None) -> AsyncIterator[str]:
    """Start a server with this handler, and return its URL."""
    runner = ServerRunner(Server(response), shutdown_timeout=0.1)
    await runner.setup()
    await TCPSite(runner, "127.0.0.1", 0, ssl_context=context).start()
    try:
        port = runner.addresses[0][1]
        yield f"{'https' if context else 'http'}://127.0.0.1:{port}"
    finally:
        await runner.cleanup()


@asynccontextmanager
async def upstream_client(
    url: str, folder: Path, clock: Clock | None = None, **settings: object
) -> AsyncIterator[Upstream]:
    instance = UpstreamSettings(
        urls={"repo": url, "api": url, "builds": url},
        wait_s=30.0,
        retry_delay_s=0.001,
        **settings,  # type: ignore[arg-type]
    )
    upstream = Upstream(instance, Spool(folder / "spool"), clock or Clock())
    try:
        yield upstream
    finally:
        await upstream.close()
