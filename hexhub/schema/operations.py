"""Tables for the email queue, network rules, short URLs and hub-wide settings."""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Record
from hexhub.schema.base import schema


@schema.table("mails", key=("moment", "to", "n"), indexes={"due": ("due",)})
class Mail(Record, kw_only=True):
    """An email that is queued, sent (`sent_at`) or failed (`error`).

    `due` is the time of the next attempt in ISO 8601, or None if there will be none.
    """

    moment: str
    to: str
    n: str
    template: str
    values: dict[str, str] = msgspec.field(default_factory=dict)
    due: str | None = None
    attempts: int = 0
    sent_at: datetime | None = None
    error: str | None = None
    username: str | None = None
    """The recipient's account, if any."""
    requires: tuple[str, ...] = ()
    """The organizations that the recipient must still belong to. "" is hub administration."""


@schema.table("networks", key=("network",))
class KnownNetwork(Record, kw_only=True):
    """An access rule for an IP network. `rule` is `blocked` or `unlimited` (no rate limits)."""

    network: str
    rule: str
    reason: str = ""
    created_at: datetime


@schema.table("short_urls", key=("code",), indexes={"digest": ("digest",)})
class ShortUrl(Record, kw_only=True):
    """A short code for a URL. `digest` is the URL's SHA-256 in hex."""

    code: str
    url: str
    digest: str
    created_at: datetime


@schema.table("settings", key=("name",))
class Setting(Record, kw_only=True):
    """A hub-wide value, such as the encrypted signing key."""

    name: str
    value: bytes
