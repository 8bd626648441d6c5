"""Makes commands work through a load balancer: node selection, safe retries and jobs."""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import ConnectionFailed, Failed, NotConnected
from hexhub.cli.common.transport import Request, Response, Transport
from hexhub.cli.remote import job_polling
from hexhub.cli.remote.connection import is_json, is_replayable
from hexhub.cli.remote.route_index import behavior_of
from hexhub.formats.network.admin_requests import (
    JOB_HEADER,
    KEY_HEADER,
    NODE_HEADER,
    PREFER_HEADER,
    RESPOND_ASYNC,
    Behavior,
    Scope,
)
from hexhub.formats.text.control_characters import for_terminal

RETRY_DELAYS_S = (0.5, 1.0, 2.0, 4.0, 8.0)
RETRY_WINDOW_S = 300.0
"""Half of the time for which the hub recognizes a repeated request."""


class ClusterTransport:
    """Sends the requests of one command. `node` is the value of `--node`."""

    def __init__(self, inner: Transport, node: str | None) -> None:
        if node is not None and not (node.strip() and node.isascii() and node.isprintable()):
            raise Failed("--node must be a name from `hexhub cluster status`", ExitCode.USAGE)
        self._inner = inner
        self._selected = node
        self.pinned: str | None = None
        """The node that returned the first response about itself."""
        self._connected = False

    @contextmanager
    def open(self, request: Request) -> Iterator[Response]:
        """Send the request. If the hub runs it as a job, wait for that job's response."""
        if request.method == "GET" and request.path.startswith("/jobs/"):
            # The hub routes these to the job's node, and `job_polling` retries them.
            with self._inner.open(request) as response:
                yield response
            return
        behavior = behavior_of(request.method, request.path)
        headers = {**request.headers, KEY_HEADER: secrets.token_hex(16)}
        if behavior.opt_in:
            headers[PREFER_HEADER] = RESPOND_ASYNC
        # A pinned node is arbitrary, so it never replaces --node for a change.
        if node := self._selected or (behavior.scope is Scope.NODE_STATE and self.pinned):
            headers[NODE_HEADER] = node
        with self._send(replace(request, headers=headers), behavior) as response:
            if id := response.headers.get(JOB_HEADER.lower()):
                response = job_polling.response_of(job_polling.wait(self._inner, id))
            if self.pinned is None and (name := response.headers.get(NODE_HEADER.lower())):
                self.pinned = name
                click.echo(for_terminal(f"hexhub: node {name}"), err=True)
            yield response

    @contextmanager
    def _send(self, request: Request, behavior: Behavior) -> Iterator[Response]:
        """Send a request, and repeat it after a lost response if that is safe."""
        if request.method == "GET":
            repeatable = self._connected  # A hub that is down from the start is reported quickly.
        else:
            repeatable = (behavior.idempotent or bool(behavior.job)) and is_replayable(request)
        delays = list(RETRY_DELAYS_S) if repeatable else []
        # The monotonic clock stops while a laptop sleeps, and the hub's window does not.
        deadline, retrying = time.time() + RETRY_WINDOW_S, False
        while True:
            with ExitStack() as stack:
                try:
                    response = stack.enter_context(self._inner.open(request))
                    if is_json(response):
                        response = replace(response, chunks=iter([response.data]))
                    # After a lost response, 503 no longer proves that nothing was changed.
                    if repeatable and response.status in ((503, 504) if retrying else (504,)):
                        raise ConnectionFailed(str(response.failure()))
                except ConnectionFailed as error:
                    if isinstance(error, NotConnected) and not (self._connected or retrying):
                        raise
                    if not delays or time.time() > deadline:
                        if behavior.job and request.method != "GET":
                            text = f"{error}. If the job has started, `hexhub job list` shows it"
                            raise ConnectionFailed(text) from None
                        raise
                else:
                    self._connected = True
                    yield response
                    return
            retrying = True
            time.sleep(delays.pop(0))
