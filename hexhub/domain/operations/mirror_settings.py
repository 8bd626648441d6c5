"""Cluster-wide mirror settings that override each node's configuration.

The public upstream's URLs and keys cannot be overridden, because that would let an administrator
substitute any package.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, replace
from datetime import datetime
from typing import Any

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit, settings, validation
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid
from hexhub.formats.configuration.upstream_options import OPTIONS, MirrorSettings
from hexhub.schema import MemberSettings, Setting

MIRROR = "mirror"
COMPLETE_VARIABLE = "HEXHUB_MIRROR_COMPLETE"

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
    change(tx, origin, {"complete": enabled if is_needed else None}, now)


def _is_configured_complete(view: View, *, configured: bool) -> bool:
    values = (row.values.get(COMPLETE_VARIABLE) for row in view.scan(MemberSettings))
    return configured or any(each and each.text == "true" for each in values)


def parse_form(
    fields: Mapping[str, str], *, paused: bool, complete: bool | None = None
) -> MirrorSettings:
    """Parse the settings form. An empty field becomes None. Raises Invalid."""
    problems: dict[str, str | None] = {}
    values: dict[str, int | None] = {}
    for name, option in OPTIONS.items():
        least, greatest = option.bounds
        number = option.parse(text := fields.get(name, ""))
        fits = number is not None and least <= number <= greatest
        values[name] = number
        problems[name] = None if not text or fits else f"must be {option.describe_range()}"
    validation.check(problems)
    return MirrorSettings(paused=paused, complete=complete, **values)


def put(tx: Transaction, origin: Origin, new: MirrorSettings, now: datetime) -> None:
    """Store the overrides for all nodes. Raises Invalid for values out of range."""
    for name, option in OPTIONS.items():
        value, (least, greatest) = getattr(new, name), option.bounds
        if value is not None and not least <= value <= greatest:
            raise Invalid({name: f"must be {least:,} to {greatest:,}"})
    old = current(tx)
    if new == old:
        return
    stored = {
        name: each for name, each in asdict(new).items() if each != getattr(NO_OVERRIDES, name)
    }
    tx.put(Setting(name=MIRROR, value=msgspec.json.encode(stored)))
    changed = {
        name: getattr(new, name)
        for name in ("paused", "complete", *OPTIONS)
        if getattr(new, name) != getattr(old, name)
    }
    summary = ", ".join(f"{name} {_describe_value(value)}" for name, value in changed.items())
    audit.record(tx, origin, "mirror.settings", {"said": summary} | changed, now)


def change(tx: Transaction, origin: Origin, values: Mapping[str, Any], now: datetime) -> None:
    """Change these overrides, and retain the others."""
    put(tx, origin, replace(current(tx), **values), now)


def _describe_value(value: bool | int | None) -> str:
    if value is None:
        return "as configured"
    return {True: "on", False: "off"}[value] if isinstance(value, bool) else f"{value:,}"
