"""SCIM requests and responses as passed between the event loop and a worker thread."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Mapping
from dataclasses import dataclass
from typing import Any, TypeVar

from hexhub.domain.core.audit import Origin
from hexhub.errors import Unavailable
from hexhub.hub import Hub

T = TypeVar("T")

TIMEOUT_S = 30.0
"""Longer than any transaction. Stops a thread from waiting forever on a stopped event loop."""


@dataclass(frozen=True, slots=True)
class WorkerRequest:
    hub: Hub
    loop: asyncio.AbstractEventLoop
    issuer: str
    """The SSO issuer whose claims identify accounts."""
    origin: Origin
    method: str
    path: str
    query: Mapping[str, str]
    media_type: str | None
    body: bytes

    def run_on_loop(self, work: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine on the event loop, which performs all database access."""
        future = asyncio.run_coroutine_threadsafe(work, self.loop)
        try:
            return future.result(TIMEOUT_S)
        except TimeoutError as error:
            future.cancel()
            raise Unavailable("the database request timed out; try again") from error


@dataclass(frozen=True, slots=True)
class WorkerResponse:
    status: int
    headers: Mapping[str, str]
    body: bytes
