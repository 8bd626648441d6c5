"""The retry policy for requests to upstreams and allowed sources."""

from __future__ import annotations

import os
import random
import socket
import time
from collections.abc import Awaitable, Callable
from typing import TypeVar

from aiohttp import ClientConnectorError, ClientResponse, ClientSSLError, ConnectionTimeoutError

from hexhub.clock import Clock
from hexhub.mirror.client.settings import UpstreamSettings
from hexhub.runtime.outbound import http_client
from hexhub.runtime.task_runner import describe

T = TypeVar("T")

DELAY_MAX_S = 30.0


class Retryable(Exception):
    """`connecting` is true if no connection was established. `after_s` is the Retry-After."""

    def __init__(
        self,
        text: str,
        *,
        connecting: bool = False,
        rate_limited: bool = False,
        after_s: float | None = None,
    ):
        super().__init__(text)
        self.concerns_server = connecting or rate_limited
        """Any other failure may concern only the requested file."""
        self.connecting = connecting
        self.after_s = after_s
        self.redirected_to: str | None = None
        """The host that failed, if the request was redirected."""

    @classmethod
    def from_error(cls, error: Exception) -> Retryable:
        """Wrap a network error."""
        connecting = isinstance(error, ClientConnectorError | ConnectionTimeoutError)
        return cls(describe_connection_failure(error) or describe(error), connecting=connecting)


def describe_connection_failure(error: Exception) -> str | None:
    """Name the address and the system's reason, which aiohttp omits. None for other errors."""
    if not isinstance(error, ClientConnectorError) or isinstance(error, ClientSSLError):
        return None
    cause = error.os_error
    is_lookup = isinstance(cause, socket.gaierror)  # its codes are not those of errno
    reason = os.strerror(cause.errno) if cause.errno and not is_lookup else cause.strerror
    return f"cannot connect to {error.host}:{error.port} ({reason})" if reason else None


class Congested(Retryable):
    """A timeout while archives keep arriving. They fill the link, and prove that it works."""


def check_status(response: ClientResponse, clock: Clock) -> None:
    """Raise Retryable for a rate limit or a server error."""
    if response.status == 429 or response.status >= 500:
        after_s = http_client.retry_after_s(response, clock.now())
        raise Retryable(
            f"status {response.status}", rate_limited=response.status == 429, after_s=after_s
        )


async def retry(send: Callable[[], Awaitable[T]], settings: UpstreamSettings, clock: Clock) -> T:
    """Repeat `send` with an exponential backoff. Raises its last Retryable."""
    began, attempt = time.perf_counter(), 0
    while True:
        try:
            return await send()
        except Retryable as failed:
            if (pause := _pause(settings, attempt, failed, time.perf_counter() - began)) is None:
                raise
        attempt += 1
        await clock.sleep(pause)


def _pause(
    settings: UpstreamSettings, attempt: int, failed: Retryable, elapsed_s: float
) -> float | None:
    """The wait before the next attempt; None to give up."""
    if attempt >= settings.retry_attempts:
        return None
    pause: float = min(settings.retry_delay_s * 2**attempt * random.uniform(0.5, 1.0), DELAY_MAX_S)
    if failed.after_s is not None:
        if failed.after_s > settings.wait_s:
            return None
        pause = max(pause, failed.after_s)
    # Fail fast when the network is down.
    if failed.connecting and elapsed_s + pause > settings.wait_s:
        return None
    return pause
