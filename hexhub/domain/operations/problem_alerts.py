"""Notifies administrators of problems. The record and the notifications commit together."""

from __future__ import annotations

from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import users
from hexhub.domain.core import events, mail_queue, settings
from hexhub.schema import Setting

ALERTS = "problem_alerts"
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


def current(view: View, now: datetime) -> dict[str, Alert]:
    """Return the alerts that prevent another one, by condition."""
    stored = msgspec.json.decode(settings.get(view, ALERTS) or b"{}", type=dict[str, Alert])
    return {
        k: each for k, each in stored.items() if each.is_open or now - each.sent_at < REPEAT_AFTER
    }


def open_alert(tx: Transaction, problem: Problem, details: dict[str, str], now: datetime) -> None:
    """Report a problem, unless it was already reported. Only the email has the `details`."""
    if problem.condition not in current(tx, now):
        _notify(tx, Alert(problem, now), details, now)


def close_alert(tx: Transaction, condition: str, now: datetime) -> None:
    """Report the end of a reported problem."""
    if (alert := current(tx, now).get(condition)) and alert.is_open:
        _notify(tx, msgspec.structs.replace(alert, is_open=False), {}, now)


def _notify(tx: Transaction, alert: Alert, details: dict[str, str], now: datetime) -> None:
    problem = alert.problem
    alerts = current(tx, now) | {problem.condition: alert}
    tx.put(Setting(name=ALERTS, value=msgspec.json.encode(alerts)))
    kind = "problem.detected" if alert.is_open else "problem.resolved"
    events.announce(tx, kind, msgspec.to_builtins(problem), now)
    values = details | {
        "event": kind,
        "title": problem.title,
        "effect": problem.effect,
        "members": ", ".join(problem.members) or "the whole hub",
        "time": f"{now:%Y-%m-%d %H:%M} UTC",
    }
    recipients = (each.username for each in users.administrators(tx))
    mail_queue.queue_for_users(tx, recipients, "hub_problem", values, now, about=[mail_queue.HUB])
