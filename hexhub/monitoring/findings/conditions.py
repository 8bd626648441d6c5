"""Groups findings by their cause in `causes.toml`, and rates each group by its effect on clients.

Scripts read the findings and their levels. Pages, alerts and logs use these conditions.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from importlib.resources import files
from typing import Literal, TypeAlias, get_args

import msgspec

from hexhub.formats.text.plurals import pluralize
from hexhub.monitoring.findings.finding import Finding, by_severity

Impact: TypeAlias = Literal["problem", "degraded", "unchecked", "maintenance", "note"]
IMPACTS: tuple[Impact, ...] = get_args(Impact)
"""The most urgent first."""


class Cause(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An entry of the catalog, which describes these fields."""

    title: str
    effect: str
    manual: str
    impact: Impact | None = None
    explains: frozenset[str] = frozenset()
    is_hub_wide: bool = False
    is_outage: bool = False


CAUSES = msgspec.toml.decode(
    (files(__package__) / "causes.toml").read_bytes(), type=dict[str, Cause]
)
SHARED_CAUSES = {
    **dict.fromkeys(
        (
            "latest backup",
            "backup content",
            "backup space",
            "backup retention",
            "backup destination",
        ),
        "backups",
    ),
    "name clashes": "names",
    "packages": "grants",
    "schema": "versions",
    "secret": "encryption",
    "data": "storage",
    "cluster": "node",
}
"""The default cause of the IDs that have no entry of their own."""


@dataclass
class Condition:
    """A cause with its findings, of which the first has the best next step."""

    cause: str
    name: str
    findings: list[Finding] = field(default_factory=list)
    consequences: list[Condition] = field(default_factory=list)
    outage_effect: str = ""

    @property
    def id(self) -> str:
        """Identifies the condition on every member, for as long as it lasts."""
        return f"{self.cause} {self.name}".strip()

    @property
    def title(self) -> str:
        return CAUSES[self.cause].title.format(name=self.name)

    @property
    def effect(self) -> str:
        cause = CAUSES[self.cause]
        return self.outage_effect if cause.is_outage and self.outage_effect else cause.effect

    @property
    def manual_path(self) -> str:
        return f"/help/manual/{CAUSES[self.cause].manual}"

    @property
    def impact(self) -> Impact:
        first = self.findings[0]
        default: Impact = "unchecked" if first.is_unchecked else "note"
        return CAUSES[self.cause].impact or ("problem" if first.level == "bad" else default)

    @property
    def members(self) -> list[str]:
        """The affected members; none for the whole hub."""
        return sorted({name for each in self.findings for name in each.members})

    @property
    def related(self) -> list[Finding]:
        """The other findings, including those of the consequences."""
        return [*self.findings[1:], *(f for each in self.consequences for f in each.findings)]

    def explains(self, other: Condition) -> bool:
        """Whether `other` is a consequence. A note explains nothing, so that it hides no problem."""
        cause = CAUSES[self.cause]
        is_same_place = cause.is_hub_wide or set(other.members) <= set(self.members)
        if self.name and other.name and not cause.is_hub_wide:
            is_same_place = self.name == other.name
        return self.impact != "note" and other.cause in cause.explains and is_same_place


def group(findings: Iterable[Finding]) -> list[Condition]:
    """Return one condition for each cause, the most urgent first."""
    found: dict[tuple[str, str], Condition] = {}
    findings = sorted(findings, key=lambda each: each.is_summary)
    effect = next(filter(None, (each.outage_effect for each in findings)), "")
    for each in by_severity(findings):
        key = _identify(each)
        found.setdefault(key, Condition(*key, outage_effect=effect)).findings.append(each)
    roots: list[Condition] = []
    for condition in sorted(found.values(), key=lambda each: list(CAUSES).index(each.cause)):
        root = next((each for each in roots if each.explains(condition)), None)
        (root.consequences if root else roots).append(condition)
    return sorted(roots, key=lambda each: IMPACTS.index(each.impact))


def _identify(finding: Finding) -> tuple[str, str]:
    cause, _, name = finding.cause.partition(":")
    if cause not in CAUSES:  # it has none, or one of a later release
        default = SHARED_CAUSES.get(finding.kind, finding.kind)
        cause = "unchecked" if finding.is_unchecked else default
    if cause not in CAUSES:
        return "other", finding.check
    name = name or finding.check.partition(" ")[2]
    return cause, name if "{name}" in CAUSES[cause].title else ""


def summarize(conditions: Sequence[Condition]) -> str:
    """Describe the hub's state in a few words."""
    if count := sum(each.impact == "problem" for each in conditions):
        return pluralize(count, "problem")
    labels = {
        "degraded": "Degraded",
        "unchecked": "Not fully checked",
        "maintenance": "Maintenance",
    }
    return labels.get(conditions[0].impact if conditions else "", "No problems")
