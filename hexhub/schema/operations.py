"""Tables for the email queue, network rules, short URLs, and hub-wide and member settings."""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Record
from hexhub.schema.base import Value, schema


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


class LocalValue(Value, kw_only=True):
    """A member's own value of a setting, or its default. A secret or a file is a keyed digest."""

    text: str
    explicit: bool = False
    implied: bool = False
    """Whether an explicit value only follows from another setting, as for a closed upstream."""
    deliberate: bool = False
    """Whether the member lists the setting in HEXHUB_LOCAL_SETTINGS."""
    voters_only: bool = False
    """Whether the setting has no effect on a read replica."""


@schema.table("member_settings", key=("member",))
class MemberSettings(Record, kw_only=True):
    """The settings that a member publishes, by variable name. They exclude inherited values."""

    member: str
    values: dict[str, LocalValue]
    empty_start: str = "waits"
    """On an empty disk, the node `waits` for its hub, `searches` for it, or `creates` a new one."""
