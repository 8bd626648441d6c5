"""Creates, changes and validates webhooks.

`organization` is empty for hub-wide webhooks, which only operators and hub administrators manage.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime, timedelta
from itertools import islice
from urllib.parse import urlsplit

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import organizations, permissions
from hexhub.domain.core import audit, events
from hexhub.domain.core.audit import Origin
from hexhub.errors import Errors, Invalid, NotFound
from hexhub.formats.network import webhooks_chat
from hexhub.schema import AuditRecord, Delivery, Hook

JSON = "json"
FORMATS = (JSON, *webhooks_chat.FORMATS)
PURPOSE = "webhook"
"""The encryption purpose of webhook URLs and secrets."""
HOOKS_MAX = 20
"""The limit per organization, and for hub-wide webhooks."""
EVENTS_MAX = 50
URL_LENGTH_MAX = 2000
ROTATION = timedelta(days=1)
"""How long the previous secret still signs after a rotation."""
SHOWN_MAX = 50
HOSTS: Mapping[str, re.Pattern[str]] = {
    "slack": re.compile(r"hooks\.slack(-gov)?\.com"),
    "discord": re.compile(r"(\w+\.)?discord(app)?\.com"),
    "teams": re.compile(r".*\.(logic\.azure|powerplatform|webhook\.office)\.com"),
}
"""Host patterns of the supported chat services."""
PATTERN = re.compile(r"[a-z_.*]{1,64}")


def all_of(view: View, organization: str) -> list[Hook]:
    """The hooks of an organization, or of the hub, oldest first."""
    return list(view.scan(Hook, organization))


def find(view: View, organization: str, id: str) -> Hook:
    """Return a webhook by ID. Raises NotFound."""
    row = view.get(Hook, organization, id)
    if row is None:
        raise NotFound(f"no webhook {id}")
    return row


def add(
    tx: Transaction,
    origin: Origin,
    organization: str,
    url: object,
    format: object,
    kinds: object,
    sealed: tuple[bytes, bytes],
    now: datetime,
) -> Hook:
    """Create a webhook. `sealed` holds its encrypted URL and secret. Raises Invalid, NotFound."""
    _require(tx, origin, organization)
    _check({"url": url_problem(url), "format": _format_problem(format), "events": _problem(kinds)})
    row = Hook(
        organization=organization,
        id="",
        format=str(format),
        events=_events(kinds),
        address=redact_url(str(url)),
        url=sealed[0],
        secrets=(sealed[1],),
        created_at=now,
        updated_at=now,
    )
    return save(tx, origin, row, now)


def save(tx: Transaction, origin: Origin, row: Hook, now: datetime) -> Hook:
    """Validate and store a webhook, creating it if it has no ID. Raises Invalid, NotFound."""
    if row.organization:
        organizations.find(tx, row.organization)
    _check({"format": _format_problem(row.format), "events": _problem(list(row.events))})
    new = not row.id
    if new:
        if len(all_of(tx, row.organization)) >= HOOKS_MAX:
            raise Invalid({"url": f"exceeds the limit of {HOOKS_MAX} webhooks: remove one first"})
        row = msgspec.structs.replace(
            row, id=now.strftime("%Y%m%d%H%M%S%f"), made_by=origin.creator
        )
    row = msgspec.structs.replace(row, updated_at=now)
    tx.put(row)
    _audit(tx, origin, "hook.add" if new else "hook.change", row, now)
    return row


def change(
    tx: Transaction,
    origin: Origin,
    organization: str,
    id: str,
    now: datetime,
    *,
    kinds: object = None,
    active: object = None,
    secret: bytes | None = None,
) -> Hook:
    """Change a webhook's events, enabled state or secret. Raises Invalid."""
    _require(tx, origin, organization)
    row = find(tx, organization, id)
    _check(
        {
            "events": None if kinds is None else _problem(kinds),
            "active": None if active is None or isinstance(active, bool) else "must be a boolean",
        }
    )
    if kinds is not None:
        row = msgspec.structs.replace(row, events=_events(kinds))
    if active is not None:
        row = msgspec.structs.replace(row, off=None if active else "disabled manually")
    if secret is not None:
        secrets = (secret, row.secrets[0])
        row = msgspec.structs.replace(row, secrets=secrets, old_until=now + ROTATION)
    row = msgspec.structs.replace(row, updated_at=now)
    tx.put(row)
    _audit(tx, origin, "hook.change", row, now)
    return row


def remove(tx: Transaction, origin: Origin, organization: str, id: str, now: datetime) -> None:
    """Delete a webhook. Pending deliveries are not sent. Raises NotFound."""
    _require(tx, origin, organization)
    row = find(tx, organization, id)
    tx.delete(row)
    _audit(tx, origin, "hook.remove", row, now)


def queue_test_event(
    tx: Transaction, origin: Origin, organization: str, id: str, now: datetime
) -> Delivery:
    """Queue a test event, regardless of the webhook's subscriptions."""
    _require(tx, origin, organization)
    row = find(tx, organization, id)
    if row.off is not None:
        raise Invalid({"hook": "is disabled: enable it first"})
    tx.put(msgspec.structs.replace(row, updated_at=now))  # triggers an immediate attempt
    record = _audit(tx, origin, events.TEST, row, now)
    found = events.delivery(row, record)
    tx.put(found)
    return found


def redeliver(
    tx: Transaction, origin: Origin, organization: str, id: str, delivery: str, now: datetime
) -> Delivery:
    """Queue a delivery again with its original ID. Raises NotFound, Invalid."""
    _require(tx, origin, organization)
    row, found = find(tx, organization, id), tx.get(Delivery, organization, id, delivery)
    if found is None:
        raise NotFound(f"no delivery {delivery}: deliveries are retained for 7 days")
    if row.off is not None:
        raise Invalid({"hook": "is disabled: enable it first"})
    found = msgspec.structs.replace(found, due=events.format_timestamp(now), attempts=0)
    tx.put(found)
    tx.put(msgspec.structs.replace(row, updated_at=now))  # triggers an immediate attempt
    _audit(tx, origin, "hook.redeliver", row, now)
    return found


def deliveries(view: View, hook: Hook) -> list[Delivery]:
    """The last deliveries of a hook, newest first."""
    found = view.scan(Delivery, hook.organization, hook.id, reverse=True)
    return list(islice(found, SHOWN_MAX))


def record_of(view: View, delivery: Delivery) -> AuditRecord | None:
    """Return a delivery's audit record, or an unsaved record for an announcement."""
    announcement = delivery.announcement
    if announcement is not None:
        return AuditRecord(
            moment=delivery.moment,
            by=delivery.by,
            n=delivery.n,
            action=delivery.event,
            params=announcement.data,
            organization=announcement.organization,
        )
    return view.get(AuditRecord, delivery.moment, delivery.by, delivery.n)


def signing_secrets(hook: Hook, now: datetime) -> Iterator[bytes]:
    """Yield the encrypted secrets that currently sign deliveries."""
    yield hook.secrets[0]
    if hook.old_until is not None and now < hook.old_until:
        yield from hook.secrets[1:]


def url_problem(url: object) -> str | None:
    """Return a URL's validation error, or None. The destination is checked when connecting."""
    if not isinstance(url, str) or len(url) > URL_LENGTH_MAX or not url.isprintable():
        return f"must be a URL of at most {URL_LENGTH_MAX} characters"
    try:
        parts = urlsplit(url)
        valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        valid = False
    if not valid or " " in url:
        return "must begin with https:// and a host"
    return "must not contain a username or password" if "@" in parts.netloc else None


def detect_format(url: object) -> str:
    """Infer the payload format from the URL's host."""
    host = "" if url_problem(url) else urlsplit(str(url)).hostname or ""
    return next((name for name, pattern in HOSTS.items() if pattern.fullmatch(host)), JSON)


def redact_url(url: str) -> str:
    """Reduce a URL to its host and last four characters, because the path may be a secret."""
    parts = urlsplit(url)
    host = parts.netloc.lower()
    rest = url.partition(parts.netloc)[2]
    return host if len(rest) <= 1 else f"{host}/…{rest[-4:].lstrip('/')}"


def _require(view: View, origin: Origin, organization: str) -> None:
    """Raise unless this caller administers the organization, or the hub."""
    if origin.operator:
        return
    if organization:
        permissions.require_access(view, origin.actor, organization, "admin")
    elif origin.actor.user is None or not origin.actor.user.admin:
        raise NotFound


def _check(problems: dict[str, str | None]) -> None:
    errors: Errors = {field: problem for field, problem in problems.items() if problem}
    if errors:
        raise Invalid(errors)


def _format_problem(format: object) -> str | None:
    return None if format in FORMATS else f"must be one of {', '.join(FORMATS)}"


def _problem(kinds: object) -> str | None:
    if not isinstance(kinds, list) or not all(isinstance(each, str) for each in kinds):
        return "must be a list, such as release.*"
    if not 1 <= len(kinds) <= EVENTS_MAX:
        return f"must have 1 to {EVENTS_MAX} entries"
    for each in kinds:
        if not PATTERN.fullmatch(each) or not events.matching(each):
            return f"unknown event type {each[:64]}: see docs/reference/events.md"
    return None


def _events(kinds: object) -> tuple[str, ...]:
    assert isinstance(kinds, Iterable)
    return tuple(dict.fromkeys(map(str, kinds)))


def _audit(tx: Transaction, origin: Origin, action: str, row: Hook, now: datetime) -> AuditRecord:
    return audit.record(tx, origin, action, params(row), now, organization=row.organization or None)


def params(row: Hook) -> audit.Params:
    """Return a webhook's audit params, which never include its full URL."""
    return {
        "id": row.id,
        "address": row.address,
        "format": row.format,
        "events": list(row.events),
        "active": row.off is None,
    } | ({"name": row.name} if row.name else {})


def page_path(organization: str) -> str:
    """Return the path of the page that lists an organization's or the hub's webhooks."""
    return f"/orgs/{organization}/webhooks" if organization else "/admin/webhooks"
