"""Tables for webhooks."""

from __future__ import annotations

from datetime import datetime
from typing import Any

import msgspec

from cluster import Record
from hexhub.schema.base import Value, schema


@schema.table("hooks", key=("organization", "id"))
class Hook(Record, kw_only=True):
    """A webhook of an organization or, if `organization` is empty, of the whole hub.

    `url` and `secrets` are encrypted, and `address` is the redacted URL for display. The first
    secret is current; the previous one also signs until `old_until`. `off` is the reason why the
    webhook is disabled. `name` identifies it in hub.yaml, and `url_from` and `secret_from` record
    where that file reads its secrets from.
    """

    organization: str
    id: str
    format: str = "json"
    events: tuple[str, ...] = ("*",)
    address: str
    url: bytes
    secrets: tuple[bytes, ...]
    old_until: datetime | None = None
    off: str | None = None
    made_by: str = ""
    name: str = ""
    url_from: dict[str, str] = msgspec.field(default_factory=dict)
    secret_from: dict[str, str] = msgspec.field(default_factory=dict)
    created_at: datetime
    updated_at: datetime


class Announcement(Value, kw_only=True):
    """The payload of an event that has no audit record. See docs/reference/events.md for `data`."""

    organization: str | None = None
    data: dict[str, Any] = msgspec.field(default_factory=dict)


@schema.table(
    "deliveries",
    key=("organization", "hook", "id"),
    indexes={"due": ("organization", "hook", "due"), "age": ("moment",)},
)
class Delivery(Record, kw_only=True):
    """The delivery of one event to one webhook.

    The payload is in `announcement`, or else in the audit record keyed by `moment`, `by` and `n`.
    `due` is the time of the next attempt in ISO 8601, or None if there will be none. `status`,
    `took_ms`, `answer` (the response body) and `error` describe the last attempt.
    """

    organization: str
    hook: str
    id: str
    event: str
    moment: str
    by: str
    n: str
    due: str | None = None
    attempts: int = 0
    tried_at: datetime | None = None
    status: int | None = None
    took_ms: int = 0
    answer: str = ""
    error: str | None = None
    announcement: Announcement | None = None
