"""Compares the members' settings. Commands, metrics and the Cluster page render the result."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Literal, TypeAlias

from hexhub.domain.operations.member_settings import EffectiveValue, Published, derive_effective
from hexhub.formats.configuration.strictness import allows_more

Kind: TypeAlias = Literal["conflict", "inherited", "retained", "loosened", "deliberate", "unknown"]
"""Only a `conflict` is an error."""


@dataclass(frozen=True, slots=True)
class Difference:
    """A setting in which `members` stand out. `setting` is empty if all of theirs are unknown."""

    kind: Kind
    setting: str
    members: list[str]
    message: str


def compare(published: Published, members: Collection[str]) -> list[Difference]:
    """List the differences among these members, by setting."""
    rows = {name: published.rows[name] for name in sorted(members) if name in published.rows}
    current = {name: derive_effective(published, name) for name in rows}
    differences: list[Difference] = []
    for setting in sorted({name for row in rows.values() for name in row.values}):
        compared: dict[str, str] = {}
        deliberate: dict[str, str] = {}
        for member, row in rows.items():
            local = row.values.get(setting)  # another release may lack the setting
            if local is not None and (member in published.voters or not local.voters_only):
                group = deliberate if local.deliberate else compared
                group[member] = current[member][setting].text
        differences += _find_conflict(setting, compared)
        values = {member: current[member][setting] for member in compared}
        differences += _find_inherited(published, setting, values)
        differences += _find_loosened(published, setting, compared)
        if deliberate and len({*compared.values(), *deliberate.values()}) > 1:
            message = f"{setting} is deliberately {_describe(deliberate)}"
            differences.append(Difference("deliberate", setting, list(deliberate), message))
    if unknown := sorted(set(members) - rows.keys()):
        message = f"the settings of {', '.join(unknown)} are unknown"
        differences.append(Difference("unknown", "", unknown, message))
    return differences


def _find_conflict(setting: str, values: Mapping[str, str]) -> Iterator[Difference]:
    groups = _group_by_value(values)
    if len(groups) > 1:
        minority = [name for name, text in values.items() if 2 * len(groups[text]) <= len(values)]
        yield Difference("conflict", setting, minority, f"{setting} differs: {_describe(values)}")


def _find_inherited(
    published: Published, setting: str, values: Mapping[str, EffectiveValue]
) -> Iterator[Difference]:
    members = [name for name, value in values.items() if value.inherited_from]
    if not members:
        return
    value = values[members[0]]
    if published.voters.isdisjoint(value.inherited_from):
        message = f"{setting}={value.text} is retained from {value.inherited_from[0]}"
        yield Difference("retained", setting, members, message)
        return
    origin = f"inherited from {', '.join(value.inherited_from)} on {', '.join(members)}"
    yield Difference("inherited", setting, members, f"{setting}={value.text} is {origin}")


def _find_loosened(
    published: Published, setting: str, values: Mapping[str, str]
) -> Iterator[Difference]:
    """Report an unset setting whose default allows more than its retained value."""
    if (retained := published.retained.get(setting)) is None:
        return
    members = [
        member
        for member, text in values.items()
        if not published.rows[member].values[setting].explicit
        and allows_more(setting, retained.text, text)
    ]
    if members:
        message = f"{setting} is unset, but was {retained.text} in {retained.source}"
        yield Difference("loosened", setting, members, message)


def _group_by_value(values: Mapping[str, str]) -> dict[str, list[str]]:
    groups: dict[str, list[str]] = {}
    for member, text in values.items():
        groups.setdefault(text, []).append(member)
    return groups


def _describe(values: Mapping[str, str]) -> str:
    groups = _group_by_value(values).items()
    return "; ".join(f"{text or 'unset'} on {', '.join(members)}" for text, members in groups)
