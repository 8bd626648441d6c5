"""Cluster-wide mirror settings that override each node's configuration.

The public upstream's URLs and keys cannot be overridden, because that would let an administrator
substitute any package.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit, cluster_version, settings, validation
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid
from hexhub.formats.configuration.durations import describe_duration, parse_duration
from hexhub.formats.configuration.sizes import describe_size, format_size, parse_size
from hexhub.schema import MemberSettings, Setting

MIRROR = "mirror"
COMPLETE_VARIABLE = "HEXHUB_MIRROR_COMPLETE"
COMPLETE_RELEASE = "0.10.0"

BOUNDS = {
    "wait": (0, 60_000),
    "timeout": (1, 600_000),
    "retry_attempts": (0, 20),
    "retry_delay": (0, 600_000),
    "connections": (1, 64),
    "quota": (0, 999_999_999_999),
}
"""Older members check the stored values against the same bounds when they change any of them."""
DURATIONS = ("wait", "timeout", "retry_delay")


class MirrorSettings(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Overrides, where None means the node's own value. `paused` stops all upstream requests.

    `wait`, `timeout`, `retry_delay` are milliseconds, `quota` bytes.
    """

    paused: bool = False
    wait: int | None = None
    timeout: int | None = None
    retry_attempts: int | None = None
    retry_delay: int | None = None
    connections: int | None = None
    quota: int | None = None
    complete: bool | None = None


NO_OVERRIDES = MirrorSettings()


def current(view: View) -> MirrorSettings:
    """Return the stored overrides of the mirror's settings, or `NO_OVERRIDES`."""
    stored = settings.get(view, MIRROR)
    return msgspec.json.decode(stored, type=MirrorSettings) if stored else NO_OVERRIDES


def is_complete(view: View, *, configured: bool) -> bool:
    """Whether the complete mirror is turned on. `configured` is this node's own value.

    Any member's setting turns it on, or one that lacks it would delete what the others fetch.
    """
    override = current(view).complete
    return _is_configured_complete(view, configured=configured) if override is None else override


def set_complete(
    tx: Transaction, origin: Origin, now: datetime, *, enabled: bool, configured: bool
) -> None:
    """Turn the complete mirror on or off. Off is an override only if a member's setting is on."""
    is_needed = enabled or _is_configured_complete(tx, configured=configured)
    put(
        tx,
        origin,
        msgspec.structs.replace(current(tx), complete=enabled if is_needed else None),
        now,
    )


def _is_configured_complete(view: View, *, configured: bool) -> bool:
    values = (row.values.get(COMPLETE_VARIABLE) for row in view.scan(MemberSettings))
    return configured or any(each and each.text == "true" for each in values)


def describe_range(name: str) -> str:
    """Return the values that a field of the form accepts."""
    least, greatest = BOUNDS[name]
    if name == "quota":
        return f"a size up to {greatest >> 30}G, {describe_size()}"
    if name in DURATIONS:
        return f"{least:,} to {greatest:,} ms, {describe_duration('ms', bare='ms')}"
    return f"{least:,} to {greatest:,}"


def format_field(name: str, value: int | None) -> str:
    """Return the text that `parse_form` reads as this value."""
    if value is None:
        return ""
    return format_size(value) if name == "quota" else str(value)


def parse_form(
    fields: Mapping[str, str], *, paused: bool, complete: bool | None = None
) -> MirrorSettings:
    """Parse the settings form. An empty field becomes None. Raises Invalid."""
    problems: dict[str, str | None] = {}
    values: dict[str, int | None] = {}
    for name, (least, greatest) in BOUNDS.items():
        text = fields.get(name, "")
        if name in DURATIONS:
            number = parse_duration(text, "ms", bare="ms")
        else:
            number = parse_size(text) if name == "quota" or text.isdigit() else None
        fits = number is not None and least <= number <= greatest
        values[name] = number
        problems[name] = None if not text or fits else f"must be {describe_range(name)}"
    validation.check(problems)
    return MirrorSettings(paused=paused, complete=complete, **values)


def put(tx: Transaction, origin: Origin, new: MirrorSettings, now: datetime) -> None:
    """Store the overrides for all nodes. Raises Invalid for values out of range, and MemberTooOld."""
    for name, (least, greatest) in BOUNDS.items():
        value = getattr(new, name)
        if value is not None and not least <= value <= greatest:
            raise Invalid({name: f"must be {least:,} to {greatest:,}"})
    old = current(tx)
    if new == old:
        return
    if new.complete not in (None, old.complete):  # an older member's write would drop it
        cluster_version.require(tx, COMPLETE_RELEASE, "the complete mirror")
    tx.put(Setting(name=MIRROR, value=msgspec.json.encode(new)))
    changed = {
        name: getattr(new, name)
        for name in ("paused", "complete", *BOUNDS)
        if getattr(new, name) != getattr(old, name)
    }
    summary = ", ".join(f"{name} {_describe_value(value)}" for name, value in changed.items())
    audit.record(tx, origin, "mirror.settings", {"said": summary} | changed, now)


def put_except_complete(
    tx: Transaction, origin: Origin, new: MirrorSettings, now: datetime
) -> None:
    """Like `put`, but retain the complete mirror's override."""
    put(tx, origin, msgspec.structs.replace(new, complete=current(tx).complete), now)


def _describe_value(value: bool | int | None) -> str:
    if value is None:
        return "as configured"
    return {True: "on", False: "off"}[value] if isinstance(value, bool) else f"{value:,}"
