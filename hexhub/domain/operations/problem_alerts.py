"""Notifies administrators of problems. The record and the notifications commit together."""

from __future__ import annotations

import re
import zlib
from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import users
from hexhub.domain.core import events, mail_queue, settings
from hexhub.formats.text.times import format_time
from hexhub.schema import Mail, Setting

ALERTS, TEMPLATE = "problem_alerts", "hub_problem"
OUTAGE = "outage"
"""The cause whose email `node/background/outage_alerts.py` sends, without the queue."""
REPEAT_AFTER = timedelta(days=1)


class Problem(msgspec.Struct, frozen=True, kw_only=True):
    """The payload of the events. It has no finding's message, which can name users and packages."""

    condition: str
    title: str
    effect: str
    members: list[str]


class Alert(msgspec.Struct, frozen=True):
    """A closed alert remains for a day, to limit the notifications about a flapping fault."""

    problem: Problem
    sent_at: datetime
    is_open: bool = True
    faults: frozenset[int] = frozenset()
    """The reported members and reasons. Releases before 0.10.0 did not record them."""


def current(view: View, now: datetime) -> dict[str, Alert]:
    """Return the alerts that prevent another one, by condition."""
    stored = msgspec.json.decode(settings.get(view, ALERTS) or b"{}", type=dict[str, Alert])
    return {
        k: each for k, each in stored.items() if each.is_open or now - each.sent_at < REPEAT_AFTER
    }


def is_reported(alert: Alert | None, problem: Problem, reason: str) -> bool:
    """Whether an alert covers a problem. A closed one does not cover another member or reason."""
    if alert is None:
        return False
    return alert.is_open or not alert.faults or _identify_faults(problem, reason) <= alert.faults


def _identify_faults(problem: Problem, reason: str) -> frozenset[int]:
    # Counts, times and the details after a colon change while one fault flaps.
    kind = re.sub(r"[0-9]", "", reason.partition(":")[0])
    return frozenset(zlib.crc32(f"{each} {kind}".encode()) for each in problem.members or [""])


def open_alert(tx: Transaction, problem: Problem, details: dict[str, str], now: datetime) -> None:
    """Report a problem, unless it was already reported. Only the email has the `details`."""
    earlier = current(tx, now).get(problem.condition)
    if not is_reported(earlier, problem, details["reason"]):
        faults = _identify_faults(problem, details["reason"]).union(
            earlier.faults if earlier else ()
        )
        _notify(tx, Alert(problem, now, faults=faults), details, now)


def close_alert(tx: Transaction, condition: str, now: datetime) -> None:
    """Report the end of a reported problem."""
    if (alert := current(tx, now).get(condition)) and alert.is_open:
        _notify(tx, msgspec.structs.replace(alert, is_open=False), {}, now)


def build_outage_emails(view: View, details: dict[str, str], now: datetime) -> list[Mail]:
    """Return the administrators' emails about an outage, without queuing them."""
    values = details | {"event": OUTAGE, "time": format_time(now)}
    return [
        Mail(
            moment=now.isoformat(),
            to=to,
            n="",
            template=TEMPLATE,
            values=values,
            username=user.username,
        )
        for user in users.administrators(view)
        if (to := mail_queue.address_for(user, TEMPLATE))
    ]


def _notify(tx: Transaction, alert: Alert, details: dict[str, str], now: datetime) -> None:
    problem = alert.problem
    alerts = current(tx, now) | {problem.condition: alert}
    tx.put(Setting(name=ALERTS, value=msgspec.json.encode(alerts)))
    kind = "problem.detected" if alert.is_open else "problem.resolved"
    events.announce(tx, kind, msgspec.to_builtins(problem), now)
    if problem.condition.startswith(OUTAGE):
        return
    values = details | {
        "event": kind,
        "title": problem.title,
        "effect": problem.effect,
        "members": ", ".join(problem.members) or "the whole hub",
        "time": format_time(now),
    }
    recipients = (each.username for each in users.administrators(tx))
    mail_queue.queue_for_users(tx, recipients, TEMPLATE, values, now, about=[mail_queue.HUB])
