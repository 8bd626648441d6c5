"""Derives a member's effective settings from its own values and those that the voters published."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

from cluster import Transaction, View
from hexhub.domain.operations.retained_access import Retained
from hexhub.formats.configuration.strictness import (
    ANONYMOUS_READ,
    BACKUP_KEEP,
    INHERITED,
    allows_more,
    find_strictest,
)
from hexhub.schema import MemberSettings


@dataclass(frozen=True, slots=True)
class EffectiveValue:
    """The value that a member applies, and the voters or the retained source that it comes from."""

    text: str
    inherited_from: tuple[str, ...] = ()
    is_disputed: bool = False
    """Whether the voters require different groups, so that the member cannot inherit one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Published:
    """The settings of a cluster's current members. A member with unknown settings has no row."""

    rows: Mapping[str, MemberSettings]
    voters: frozenset[str]
    retained: Retained = field(default_factory=dict)

    @property
    def voter_rows(self) -> list[MemberSettings]:
        """The known settings of the voters, in order of their names."""
        return [self.rows[name] for name in sorted(self.voters & self.rows.keys())]


@dataclass(frozen=True, slots=True)
class Loosened:
    """A setting that allows more on `members` after a membership change."""

    setting: str
    before: str
    after: str
    members: list[str]


def derive_effective(published: Published, member: str) -> dict[str, EffectiveValue]:
    """Return a member's values. An unset one of `INHERITED` is the voters' strictest."""
    effective = {}
    for name, own in published.rows[member].values.items():
        effective[name] = EffectiveValue(own.text)
        if name not in INHERITED or own.explicit or own.deliberate:
            continue
        offered = _offered_values(published, name)
        strictest = find_strictest(name, [own.text, *offered.values()])
        if strictest is None:
            effective[name] = EffectiveValue(own.text, is_disputed=True)
        elif strictest != own.text:
            sources = tuple(voter for voter, text in offered.items() if text == strictest)
            effective[name] = EffectiveValue(strictest, sources)
    return effective


def _offered_values(published: Published, name: str) -> dict[str, str]:
    offered = {
        row.member: value.text
        for row in published.voter_rows
        if (value := row.values.get(name)) and value.explicit and not value.deliberate
    }
    retained = published.retained.get(name)
    if name == ANONYMOUS_READ and retained and retained.text not in offered.values():
        offered[retained.source] = retained.text
    return offered


def strictest_values(published: Published, member: str) -> dict[str, str]:
    """Return the hub's values of `INHERITED`, even if this member overrides one with a weaker."""
    values = {}
    for name in INHERITED:
        own = published.rows[member].values[name].text
        values[name] = (
            find_strictest(name, [own, *_offered_values(published, name).values()]) or own
        )
    return values


def longest_retention(published: Published, members: Iterable[str]) -> int:
    """Return the highest effective HEXHUB_BACKUP_KEEP of these members; 0 if none is known."""
    known = (derive_effective(published, each) for each in members if each in published.rows)
    return max((int(each[BACKUP_KEEP].text) for each in known), default=0)


def find_loosened(
    before: Published, members: Collection[str], voters: Collection[str]
) -> list[Loosened]:
    """List the settings that allow more once the cluster has only these members and voters."""
    rows = {name: row for name, row in before.rows.items() if name in members}
    after = replace(before, rows=rows, voters=frozenset(voters))
    affected: dict[tuple[str, str, str], list[str]] = {}
    for member in sorted(rows):
        old = derive_effective(before, member)
        for name, new in derive_effective(after, member).items():
            if not new.is_disputed and _is_looser(name, old[name], new):
                affected.setdefault((name, old[name].text or "disputed", new.text), []).append(
                    member
                )
    # In a shared destination, a departing voter's retention also overrode explicit values.
    longest = longest_retention(before, before.voters)
    remaining = longest_retention(after, voters)
    if 0 < remaining < longest:
        affected.setdefault((BACKUP_KEEP, str(longest), str(remaining)), sorted(voters))
    return [Loosened(*change, names) for change, names in affected.items()]


def _is_looser(name: str, old: EffectiveValue, new: EffectiveValue) -> bool:
    return not new.text if old.is_disputed else allows_more(name, old.text, new.text)


def read_rows(view: View) -> dict[str, MemberSettings]:
    """Return the stored rows by member. They may include those of former members."""
    return {row.member: row for row in view.scan(MemberSettings)}


def publish(tx: Transaction, own: MemberSettings, departed: Iterable[str]) -> None:
    """Store a member's row, and delete those of former members."""
    tx.put(own)
    for name in departed:
        if (row := tx.get(MemberSettings, name)) is not None:
            tx.delete(row)
