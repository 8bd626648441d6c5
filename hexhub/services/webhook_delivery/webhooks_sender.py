"""Delivers webhook events from the leader, in order for each webhook.

Outcomes are recorded in batches to limit Raft log entries. Delivery is at least once: if the leader
stops before recording an attempt, its successor resends the event with the same ID. A failing
receiver is backed off without delaying the others. Delivery slows down when the node is busy.
"""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager
from datetime import datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import quote, urlsplit

import structlog
from aiohttp import ClientError, ClientResponse
from yarl import URL

from cluster import Change, ClusterError
from hexhub.clock import Clock
from hexhub.domain.webhooks import deliveries, webhooks
from hexhub.domain.webhooks.deliveries import Outcome
from hexhub.errors import Malformed
from hexhub.formats.crypto import sealed
from hexhub.formats.network import webhooks_signature
from hexhub.runtime.outbound.http_client import (
    Client,
    NotAllowed,
    NotPublic,
    is_public,
    retry_after_s,
)
from hexhub.runtime.task_runner import Task
from hexhub.schema import Delivery, Hook
from hexhub.services.webhook_delivery import webhooks_payloads

if TYPE_CHECKING:
    from cluster import Node


CONCURRENCY = 16
"""Limit on concurrent receivers."""
BATCH_MAX = 20
BATCH_S = 1.0
POLL_INTERVAL_S = 5.0
DEBOUNCE_S = 0.05
"""Debounce interval for new deliveries."""
FORGET_EVERY_S = 600.0
BACKOFF_S = 5.0
BACKOFF_MAX_S = 300.0
"""Upper limit of the exponential backoff for a failing receiver."""

GAP_S = 0.002
"""Minimum gap between attempts. Oversleeping it measures event loop lag."""
LAG_MULTIPLIER = 20
"""Each attempt waits this multiple of the event loop lag, up to `PAUSE_MAX_S`."""
PAUSE_MAX_S = 0.1

NOT_PUBLIC = "the host is not public: add it to HEXHUB_HOOK_HOSTS to allow it"

HookKey = tuple[str, str]


class WebhookSender:
    """Delivers queued events. `hosts` are exempt from the SSRF checks for organization webhooks.

    With `offline`, all webhooks, including hub-wide ones, are limited to `hosts`.
    """

    def __init__(
        self,
        node: Node,
        url: str,
        sealing_key: bytes,
        clock: Clock,
        user_agent: str,
        *,
        hosts: Collection[str] = (),
        offline: bool = False,
        ca_file: Path | None = None,
    ) -> None:
        self._node = node
        self._store = node.store
        self._url = url
        self._key = sealing_key
        self._clock = clock
        self._time_s = clock.timings.webhook_s
        self._hosts = frozenset(host.lower() for host in hosts)
        self._offline = offline
        self._trusted = Client(
            user_agent=user_agent, time_s=self._time_s, at_once=CONCURRENCY, ca_file=ca_file
        )
        self._guarded = Client(
            user_agent=user_agent,
            time_s=self._time_s,
            at_once=CONCURRENCY,
            ca_file=ca_file,
            allowed=is_public,
            proxy_https_only=True,
        )
        self._wake = asyncio.Event()
        self._delivery_error: Exception | None = None
        self._turns = asyncio.Lock()
        self._work: dict[HookKey, asyncio.Task[None]] = {}
        self._backoffs: dict[HookKey, tuple[float, float]] = {}

    def task(self) -> Task:
        """Return the task that delivers queued webhook events."""
        return Task(
            "webhooks",
            self._dispatch,
            POLL_INTERVAL_S,
            initial_delay_s=0,
            leader_only=True,
            wake=self._wake,
            debounce_s=DEBOUNCE_S,
            resources=self._resources,
        )

    def cleanup_task(self) -> Task:
        """Return the task that deletes old webhook deliveries."""
        return Task("webhook_cleanup", self._delete_old, FORGET_EVERY_S, leader_only=True)

    async def _dispatch(self) -> None:
        self._begin(self._clock.monotonic())
        error, self._delivery_error = self._delivery_error, None
        if error is not None:
            raise error

    @asynccontextmanager
    async def _resources(self) -> AsyncIterator[None]:
        unsubscribe = self._store.subscribe(self._changed)
        try:
            yield
        finally:
            unsubscribe()
            tasks = list(self._work.values())
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            await self._trusted.close()
            await self._guarded.close()

    def _changed(self, change: Change) -> None:
        if change.keys is None or any(record in (Delivery, Hook) for record, _ in change.keys):
            self._wake.set()
        for record, key in change.keys or ():
            if record is Hook:  # an edited webhook is retried immediately
                self._backoffs.pop((key[0], key[1]), None)

    async def _delete_old(self) -> None:
        while await self._store.transact(deliveries.delete_old, self._clock.now()):
            pass

    def _begin(self, at: float) -> None:
        """Start delivery for webhooks with due events, up to the concurrency limit."""
        now = self._clock.now()
        with self._store.view() as view:
            waiting = [
                hook
                for hook in view.scan(Hook)
                if hook.off is None
                and (hook.organization, hook.id) not in self._work
                and self._backoffs.get((hook.organization, hook.id), (0.0, 0.0))[0] <= at
                and deliveries.due(view, hook, now, 1)
            ]
        if waiting:
            self._store.require_writable()  # an unrecorded event would be sent again
        random.shuffle(waiting)  # so that no webhook starves
        for hook in waiting[: max(CONCURRENCY - len(self._work), 0)]:
            key = (hook.organization, hook.id)
            self._work[key] = asyncio.create_task(self._send_due(hook, key))

    async def _send_due(self, hook: Hook, key: HookKey) -> None:
        """Send one batch of a webhook's due events, and record the outcomes."""
        clock = self._clock.monotonic
        began, outcomes, noted = clock(), dict[str, Outcome](), False
        try:
            with self._store.view() as view:
                due = deliveries.due(view, hook, self._clock.now(), BATCH_MAX)
            for row in due:
                await self._throttle()
                try:
                    outcome = await self._send(hook, row)
                except Exception as error:  # count the attempt, or this event blocks the queue
                    self._delivery_error = error
                    outcome = Outcome(
                        at=self._clock.now(), took_ms=0, jitter=0.5, error="internal error"
                    )
                outcomes[row.id] = outcome
                if not outcome.good:
                    self._back_off(key, outcome)
                    break
                self._backoffs.pop(key, None)
                if clock() - began >= BATCH_S:
                    break
            await self._store.transact(
                deliveries.record_attempts, *key, outcomes, self._clock.now()
            )
            noted = True
        except ClusterError as error:
            _log().warning(
                "failed to record webhook deliveries; will resend", hook=hook.id, error=str(error)
            )
        except Exception as error:
            self._delivery_error = error  # nothing awaits this task; `_dispatch` reports it
        finally:
            if not noted:  # back off after any failure, to avoid a busy loop
                self._backoffs[key] = (clock() + BACKOFF_S, BACKOFF_S)
            del self._work[key]
            self._wake.set()

    async def _throttle(self) -> None:
        """Yield to requests: an idle node sends hundreds of events a second, a busy one ten."""
        clock = asyncio.get_running_loop().time
        async with self._turns:
            began = clock()
            await asyncio.sleep(GAP_S)
            late = clock() - began - GAP_S
            await asyncio.sleep(min(late * LAG_MULTIPLIER, PAUSE_MAX_S))

    def _back_off(self, key: HookKey, outcome: Outcome) -> None:
        before = self._backoffs.get(key, (0.0, BACKOFF_S / 2))[1]
        retry_after_s = outcome.retry_after.total_seconds() if outcome.retry_after else 0.0
        rest = min(before * 2, BACKOFF_MAX_S)
        until = self._clock.monotonic() + max(rest, retry_after_s)
        self._backoffs[key] = (until, rest)

    async def _send(self, hook: Hook, row: Delivery) -> Outcome:
        """Attempt one delivery. Failures are returned as outcomes."""
        began, at = time.perf_counter(), self._clock.now()

        def outcome(**what: object) -> Outcome:
            took = int((time.perf_counter() - began) * 1000)
            return Outcome(at=at, took_ms=took, jitter=random.random(), **what)  # type: ignore[arg-type]

        with self._store.view() as view:
            record = webhooks.record_of(view, row)
        if record is None:
            return outcome(error="the event's audit record is missing")
        try:
            url = _parse_url(self._decrypt(hook.url).decode())
            secrets = [self._decrypt(each) for each in webhooks.signing_secrets(hook, at)]
        except (Malformed, ValueError):
            return outcome(error="the webhook URL cannot be decrypted with this hub's secret")
        if self._offline and (url.host or "").lower() not in self._hosts:
            return outcome(error="this hub is offline: HEXHUB_HOOK_HOSTS can allow this host")
        body = webhooks_payloads.build_body(hook, row, record, self._url)
        headers = webhooks_signature.signature_headers(row.id, int(at.timestamp()), body, secrets)
        headers |= {"Content-Type": "application/json", "X-HexHub-Event": row.event}
        try:
            async with self._client(hook, url).open(
                "POST", url, data=body, headers=headers
            ) as response:
                answer = await _read_excerpt(response)
                return outcome(
                    status=response.status,
                    answer=answer,
                    retry_after=_retry_after(response, at),
                )
        except TimeoutError:
            return outcome(error=f"no response within {self._time_s:.0f} s")
        except NotAllowed:
            return outcome(error=NOT_PUBLIC)
        except (ClientError, OSError, ValueError) as error:
            if isinstance(error.__cause__, NotPublic):
                return outcome(error=NOT_PUBLIC)
            # The error text may contain the URL, which can be a secret.
            return outcome(error=f"connection failed ({type(error).__name__})")

    def _client(self, hook: Hook, url: URL) -> Client:
        """Hub-wide webhooks may use any host; organization ones only public or allowlisted hosts."""
        trusted = not hook.organization or (url.host or "").lower() in self._hosts
        return self._trusted if trusted else self._guarded

    def _decrypt(self, wrapped: bytes) -> bytes:
        return sealed.unwrap(self._key, webhooks.PURPOSE, wrapped)


async def _read_excerpt(response: ClientResponse) -> str:
    """Read only the first kilobyte of a response, as text."""
    body = bytearray()
    async for piece in response.content.iter_chunked(deliveries.RESPONSE_LENGTH_MAX):
        body += piece
        if len(body) >= deliveries.RESPONSE_LENGTH_MAX:
            response.close()
            break
    return bytes(body[: deliveries.RESPONSE_LENGTH_MAX]).decode("utf-8", "replace")


def _parse_url(text: str) -> URL:
    """Parse a URL without normalizing its query, which the receiver may have signed."""
    query = quote(urlsplit(text).query, safe="%!$&'()*+,/:;=?@[]")
    base = URL(text).with_query(None).with_fragment(None)
    return URL(f"{base}?{query}", encoded=True) if query else base


def _retry_after(response: ClientResponse, now: datetime) -> timedelta | None:
    """The delay that the receiver requested, up to the longest retry interval."""
    seconds = retry_after_s(response, now)
    return None if seconds is None else min(timedelta(seconds=seconds), deliveries.LAST_RETRY)


def _log() -> structlog.typing.FilteringBoundLogger:
    log: structlog.typing.FilteringBoundLogger = structlog.get_logger()
    return log
