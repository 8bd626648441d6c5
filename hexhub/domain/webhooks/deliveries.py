"""Webhook deliveries: attempts, retry backoff and cleanup."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import islice

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import users
from hexhub.domain.core import audit, events, mail_queue
from hexhub.domain.webhooks import webhooks
from hexhub.schema import Delivery, Hook

ATTEMPTS_MAX = 12
FIRST_RETRY = timedelta(seconds=30)
LAST_RETRY = timedelta(days=1)
GROWTH: float = (LAST_RETRY / FIRST_RETRY) ** (1 / (ATTEMPTS_MAX - 2))
"""The backoff factor, chosen so that the last of 11 delays is one day."""
KEPT_FOR = timedelta(days=7)
OVERDUE_AFTER = timedelta(days=3)
"""Longer than all retries take, unless a backlog or `Retry-After` delays them."""
RESPONSE_LENGTH_MAX = 1024
ERROR_LENGTH_MAX = 300
BATCH_MAX = 200

GONE = 410


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a delivery attempt: the response's `status` and body, or an `error`.

    `retry_after` is the delay that the receiver requested. `jitter` is between 0 and 1.
    """

    at: datetime
    took_ms: int
    status: int | None = None
    answer: str = ""
    error: str | None = None
    retry_after: timedelta | None = None
    jitter: float = 0.0

    @property
    def good(self) -> bool:
        """Whether the receiver responded with a 2xx status."""
        return self.status is not None and 200 <= self.status < 300


def due(view: View, hook: Hook, now: datetime, count: int) -> list[Delivery]:
    """Return a webhook's due deliveries, earliest first."""
    found = islice(view.find(Delivery, "due", hook.organization, hook.id), count)
    moment = events.format_timestamp(now)
    return [row for row in found if row.due is not None and row.due <= moment]


def record_attempts(
    tx: Transaction, organization: str, hook: str, outcomes: dict[str, Outcome], now: datetime
) -> None:
    """Record attempts by delivery ID. A 410, or a last or overdue failure, disables the webhook."""
    for id, outcome in outcomes.items():
        row = tx.get(Delivery, organization, hook, id)
        if row is None or row.due is None:
            continue
        attempts = row.attempts + 1
        finished = outcome.good or outcome.status == GONE or attempts >= ATTEMPTS_MAX
        tx.put(
            msgspec.structs.replace(
                row,
                due=None
                if finished
                else events.format_timestamp(now + retry_delay(attempts, outcome)),
                attempts=attempts,
                tried_at=outcome.at,
                status=outcome.status,
                took_ms=outcome.took_ms,
                answer=outcome.answer[:RESPONSE_LENGTH_MAX],
                error=outcome.error[:ERROR_LENGTH_MAX] if outcome.error else None,
            )
        )
        if outcome.good:
            continue
        why = outcome.error or f"the last response status was {outcome.status}"
        if outcome.status == GONE:
            _disable_webhook(tx, organization, hook, "the receiver returned 410 Gone", now)
        elif finished:
            _disable_webhook(tx, organization, hook, f"{ATTEMPTS_MAX} attempts failed: {why}", now)
        elif _is_overdue(tx, row, now):
            why = f"an event is undelivered after {OVERDUE_AFTER.days} days: {why}"
            _disable_webhook(tx, organization, hook, why, now)


def _is_overdue(view: View, row: Delivery, now: datetime) -> bool:
    """Whether a delivery has waited too long since its event and the webhook's last change.

    A failing receiver gets one attempt every few minutes. With a backlog, events would expire
    unnoticed before any of them reached its last attempt.
    """
    hook, limit = view.get(Hook, row.organization, row.hook), now - OVERDUE_AFTER
    is_old = row.moment <= events.format_timestamp(limit)
    return is_old and hook is not None and hook.updated_at <= limit


def retry_delay(attempts: int, outcome: Outcome) -> timedelta:
    """Return the backoff (30 s to a day, plus up to 10% jitter), or `Retry-After` if longer."""
    backoff: timedelta = FIRST_RETRY * GROWTH ** (attempts - 1) * (1 + outcome.jitter / 10)
    requested = min(outcome.retry_after or timedelta(), LAST_RETRY)
    return max(min(backoff, LAST_RETRY * 1.1), requested)


def _disable_webhook(
    tx: Transaction, organization: str, hook: str, why: str, now: datetime
) -> None:
    """Disable a webhook and email the responsible administrators."""
    row = tx.get(Hook, organization, hook)
    if row is None or row.off is not None:
        return
    row = msgspec.structs.replace(row, off=why[:ERROR_LENGTH_MAX], updated_at=now)
    tx.put(row)
    audit.record(
        tx, audit.OPERATOR, "hook.off", webhooks.params(row), now, organization=organization or None
    )
    values = {
        "address": row.address,
        "why": row.off or "",
        "organization": organization,
        "link": webhooks.page_path(organization),
    }
    administrators = [] if organization else [user.username for user in users.administrators(tx)]
    recipients = administrators or [organization]
    mail_queue.queue_for_users(tx, recipients, "hook_off", values, now, about=[organization])


def delete_old(tx: Transaction, now: datetime) -> int:
    """Delete one batch of deliveries older than a week. Returns the number deleted."""
    limit = events.format_timestamp(now - KEPT_FOR)
    old = [row for row in islice(tx.find(Delivery, "age"), BATCH_MAX) if row.moment < limit]
    for row in old:
        tx.delete(row)
    return len(old)
