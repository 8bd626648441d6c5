"""The result of a check. Its field names are part of the members' reports."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass, replace
from datetime import datetime
from typing import Any

NAMED_SUBJECTS = ("member", "node", "task", "upstream")
"""The IDs that continue with a name or an address, such as `task backup`."""


@dataclass(frozen=True)
class Finding:
    """`level` is ok, note or bad. `message` is the cause, and `fix` the next step."""

    about: str
    level: str
    message: str
    fix: str = ""
    action: str = ""
    """The key in `upgrade.ACTIONS`, if this finding is an outstanding upgrade action."""
    _: KW_ONLY
    members: tuple[str, ...] = ()
    """The members that it concerns; none for the whole hub."""
    is_unchecked: bool = False
    """Whether it stands for a result that is missing."""
    is_local: bool = True
    """False if it comes only from the reports of other members."""
    checked_at: datetime | None = None
    cause: str = ""
    """`KEY` or `KEY:NAME` in `causes.toml`, if the ID does not imply it. Since 0.9.0."""
    is_summary: bool = False
    """Whether another finding of its cause usually has a better next step."""
    outage_effect: str = ""
    """Replaces the effect of the causes that have `is_outage`. Since 0.11.0."""

    @property
    def check(self) -> str:
        """The ID. `about` is its first released form."""
        return "configuration" if self.about == "set-up" else self.about

    @property
    def kind(self) -> str:
        """The ID without a name, which has a fixed set of values."""
        first = self.check.partition(" ")[0]
        return first if first in NAMED_SUBJECTS else self.check

    @property
    def severity(self) -> str:
        """The level, except that a note about a missing result is `unchecked`."""
        return "unchecked" if self.is_unchecked and self.level == "note" else self.level

    def as_json(self) -> dict[str, object]:
        """Serialize the finding for the admin API."""
        return {
            "check": self.check,
            "level": self.level,
            "members": self.members,
            "message": self.message,
            "fix": self.fix,
            "upgrade_action": self.action or None,
            "unchecked": self.is_unchecked,
            "local": self.is_local,
            "checked_at": self.checked_at,
            "cause": self.cause,
            "summary": self.is_summary,
            "outage_effect": self.outage_effect,
        }

    @classmethod
    def from_json(cls, value: dict[str, Any]) -> Finding:
        """Parse the admin API's form."""
        return cls(
            "set-up" if value["check"] == "configuration" else value["check"],
            value["level"],
            value["message"],
            value["fix"],
            value["upgrade_action"] or "",
            members=tuple(value["members"]),
            is_unchecked=value["unchecked"],
            is_local=value["local"],
            checked_at=value["checked_at"] and datetime.fromisoformat(value["checked_at"]),
            cause=value.get("cause", ""),
            is_summary=value.get("summary", False),
            outage_effect=value.get("outage_effect", ""),
        )


def unchecked(about: str, reason: str, fix: str = "", *, level: str = "note") -> Finding:
    """Return the finding for a check without a result."""
    return Finding(about, level, f"not checked: {reason}", fix, is_unchecked=True)


def merge_identical(findings: Iterable[Finding]) -> list[Finding]:
    """List a finding that several members have once, with all their names."""
    merged: dict[tuple[str, ...], Finding] = {}
    for each in findings:
        key = each.about, each.level, each.message, each.fix, each.cause
        first = merged.get(key, each)
        merged[key] = replace(first, members=tuple(sorted({*first.members, *each.members})))
    return list(merged.values())


def by_severity(findings: Iterable[Finding]) -> list[Finding]:
    """Omit the passed checks, and put the problems first."""
    found = (each for each in findings if each.level != "ok")
    return sorted(found, key=lambda each: (each.level != "bad", not each.is_unchecked))
