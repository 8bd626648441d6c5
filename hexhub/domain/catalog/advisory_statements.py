"""Derives the effective advisory from the statements of its sources.

A source replaces only its own statements, with two exceptions in `_overrides`. The remaining
statements about a package all apply to it, with the highest rating among them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import msgspec

from hexhub.formats.advisories import osv
from hexhub.schema import (
    EVERY_REPOSITORY,
    UNKNOWN_SOURCE,
    Advisory,
    AdvisoryDescription,
    AdvisoryMove,
    AdvisoryRange,
    AdvisoryStatement,
    AffectedPackage,
    Reference,
)

FEED = "feed"
ADMINISTRATOR = "administrator"
EXPORT = "export"
RATING_ORDER = ("none", "low", "medium", "high", None, "critical")
"""The gate treats an unrated advisory as high, and the rules as critical."""
NEVER = datetime.min.replace(tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class Effect:
    """The effective advisory for one package."""

    description: AdvisoryDescription
    affected: tuple[AffectedPackage, ...]


class _Indexed:
    """A statement with lookups by scope item. Of two equal dates, the later `position` wins."""

    def __init__(self, position: int, statement: AdvisoryStatement) -> None:
        self.statement = statement
        self.order = (*_age(statement), position)
        self._scope = set(statement.scope)
        self.entries: dict[str, list[AffectedPackage]] = {}
        for one in statement.affected:
            for item in (one.repository, one.name):
                self.entries.setdefault(item, []).append(one)

    def names(self, item: str) -> bool:
        """Whether the scope has this item, or its repository."""
        return item != EVERY_REPOSITORY and not self._scope.isdisjoint(
            (item, item.partition("/")[0])
        )

    def covers(self, item: str) -> bool:
        return EVERY_REPOSITORY in self._scope or self.names(item)


def _index(statements: Iterable[AdvisoryStatement]) -> list[_Indexed]:
    return [_Indexed(position, each) for position, each in enumerate(statements)]


def _age(statement: AdvisoryStatement) -> tuple[datetime, datetime]:
    return statement.modified_at, statement.revised_at or NEVER


def _overrides(winner: _Indexed, loser: _Indexed, item: str) -> bool:
    """Whether one statement takes the place of another for a repository or package."""
    new, old = winner.statement, loser.statement
    if not winner.covers(item) or new.modified_at < old.modified_at:
        return False
    if new.source == old.source:
        return winner.order > loser.order
    is_newer = new.modified_at > old.modified_at
    if new.source == ADMINISTRATOR:
        return is_newer or old.source == UNKNOWN_SOURCE or EVERY_REPOSITORY in new.scope
    # A statement of unknown source may be an administrator's correction, or the extension to a fork.
    if new.source == UNKNOWN_SOURCE:
        return is_newer
    if old.source == UNKNOWN_SOURCE:
        return winner.names(item) and (is_newer or _repeats(winner, loser, item))
    return False


def _repeats(new: _Indexed, old: _Indexed, item: str) -> bool:
    return (
        new.statement.withdrawn_at == old.statement.withdrawn_at
        and new.statement.description.cvss_rating == old.statement.description.cvss_rating
        and _versions(old.entries.get(item, ())) <= _versions(new.entries.get(item, ()))
    )


def _versions(entries: Iterable[AffectedPackage]) -> set[tuple[str, object]]:
    return {(one.package, each) for one in entries for each in (*one.ranges, *one.versions)}


def _is_current(one: _Indexed, indexed: Sequence[_Indexed], item: str) -> bool:
    return one.covers(item) and not any(_overrides(other, one, item) for other in indexed)


def severity(description: AdvisoryDescription) -> tuple[int, float, int]:
    """Sort key. Of equal ratings, it prefers the description with more references."""
    rank = RATING_ORDER.index(description.cvss_rating)
    return rank, description.cvss_score or 0, len(description.references)


def _effect(indexed: Sequence[_Indexed], moves: Sequence[AdvisoryMove], name: str) -> Effect | None:
    """Return the effective advisory for `repository/package`, or None if it is not affected."""

    def active(item: str) -> Iterator[_Indexed]:
        listing = (
            each for each in indexed if item in each.entries and not each.statement.withdrawn_at
        )
        return (each for each in listing if _is_current(each, indexed, item))

    found = [(each, one) for each in active(name) for one in each.entries[name]]
    for move in moves:
        if f"{move.target}/{move.package}" != name:
            continue
        origin = f"{move.origin}/{move.package}"
        corrections = [each for each in indexed if each.statement.source == ADMINISTRATOR]
        found += [
            (each, msgspec.structs.replace(one, repository=move.target, moved_from=move.origin))
            for each in active(origin)
            if not any(_overrides(other, each, name) for other in corrections)
            for one in each.entries[origin]
        ]
    if not found:
        return None
    found.sort(key=lambda pair: pair[0].statement.source)  # not by the order of arrival
    descriptions = [each.statement.description for each, _ in found]
    aliases = tuple(dict.fromkeys(alias for each in descriptions for alias in each.aliases))
    description = msgspec.structs.replace(max(descriptions, key=severity), aliases=aliases)
    return Effect(description, tuple(dict.fromkeys(one for _, one in found)))


def _effects(
    statements: Sequence[AdvisoryStatement], moves: Sequence[AdvisoryMove]
) -> dict[str, Effect]:
    names = {one.name for each in statements for one in each.affected}
    names.update(f"{each.target}/{each.package}" for each in moves)
    indexed = _index(statements)
    return {name: effect for name in sorted(names) if (effect := _effect(indexed, moves, name))}


def effects_of(row: Advisory) -> dict[str, Effect]:
    """Return the effective advisory for each affected `repository/package`."""
    row = row.migrated()
    return _effects(row.statements, row.moves)


def described_for(row: Advisory, name: str) -> Advisory:
    """Give a row the text and rating for one package, in place of the highest of all packages."""
    if len(row.statements) > 1 and (effect := _effect(_index(row.statements), row.moves, name)):
        return msgspec.structs.replace(row, **msgspec.structs.asdict(effect.description))
    return row


def derive(
    id: str,
    before: Advisory | None,
    statements: tuple[AdvisoryStatement, ...],
    moves: tuple[AdvisoryMove, ...],
    now: datetime,
) -> Advisory:
    """Build the row for these statements. `revised_at` advances only if their effect changed."""
    effects, newest = _effects(statements, moves), max(statements, key=_age)
    affected = tuple(one for each in effects.values() for one in each.affected)
    if effects:
        description = max((each.description for each in effects.values()), key=severity)
        withdrawn_at = None
    else:
        description = (before or newest).description
        withdrawn_at = max(
            (each.withdrawn_at for each in statements if each.withdrawn_at), default=None
        )
        if withdrawn_at:  # lists still show its packages
            affected = (before.affected if before else ()) or newest.affected
    known = {*before.packages, *before.former_packages} if before else set()
    revised_at = before.revised_at if before else None
    state = (effects, withdrawn_at, newest.modified_at)
    if before is None or state != (effects_of(before), before.withdrawn_at, before.modified_at):
        revised_at = max(now, (revised_at or NEVER) + timedelta(microseconds=1))
    return Advisory(
        id=id,
        modified_at=newest.modified_at,
        withdrawn_at=withdrawn_at,
        affected=affected,
        statements=statements,
        moves=moves,
        former_packages=tuple(sorted(known - {one.name for one in affected})),
        revised_at=revised_at,
        **msgspec.structs.asdict(description),
    )


def with_statement(
    id: str, before: Advisory | None, statement: AdvisoryStatement, now: datetime
) -> Advisory:
    """Add a statement to a row, and drop the parts of statements that are overridden."""
    before = before and before.migrated()
    indexed = _index((*(before.statements if before else ()), statement))
    retained = []
    for each in indexed:
        if scope := {item for item in each.statement.scope if _is_current(each, indexed, item)}:
            affected = tuple(
                one for one in each.statement.affected if _is_current(each, indexed, one.name)
            )
            retained.append(
                msgspec.structs.replace(
                    each.statement, scope=tuple(sorted(scope)), affected=affected
                )
            )
    return derive(id, before, tuple(retained), before.moves if before else (), now)


def contradicted_packages(row: Advisory, statement: AdvisoryStatement) -> dict[str, str]:
    """Describe each package in a statement's scope for which the effective advisory differs.

    An export is not compared where a newer export has replaced it.
    """
    own, effects, found = _Indexed(0, statement), effects_of(row), {}
    newer = _index(
        each
        for each in row.statements
        if each.source == statement.source == EXPORT and _age(each) > _age(statement)
    )
    intended = _effects([statement], row.moves)
    for name in sorted(effects.keys() | intended.keys()):
        is_compared = own.covers(name) if statement.source == ADMINISTRATOR else own.names(name)
        if not is_compared or any(each.covers(name) for each in newer):
            continue
        actual, wanted = effects.get(name), intended.get(name)
        if actual is None:
            found[name] = "does not apply to"
        elif wanted is None:
            if _versions(actual.affected):
                found[name] = (
                    "is not withdrawn for" if statement.withdrawn_at else "still applies to"
                )
        elif actual.description.cvss_rating != wanted.description.cvss_rating:
            found[name] = "has another severity for"
        elif _versions(actual.affected) != _versions(wanted.affected):
            found[name] = "affects other versions of"
    return found


def from_record(entry: osv.Vulnerability, source: str, scope: Iterable[str]) -> AdvisoryStatement:
    """Convert an OSV record whose repositories are resolved."""
    description = AdvisoryDescription(
        summary=entry.summary,
        aliases=entry.aliases,
        published_at=entry.published_at,
        cvss_vector=entry.vector,
        cvss_score=entry.score,
        cvss_rating=entry.rating,
        references=tuple(Reference(type=kind, url=url) for kind, url in entry.references),
    )
    return AdvisoryStatement(
        source=source,
        scope=tuple(sorted(set(scope))),
        modified_at=entry.modified_at,
        revised_at=entry.revised_at if source == EXPORT else None,
        withdrawn_at=entry.withdrawn_at,
        description=description,
        affected=tuple(map(_entry, entry.affected)),
    )


def _entry(one: osv.Affected) -> AffectedPackage:
    return AffectedPackage(
        repository=one.repository,
        package=one.package,
        ranges=tuple(
            AdvisoryRange(introduced=each.introduced, fixed=each.fixed, last=each.last)
            for each in one.ranges
        ),
        versions=one.versions,
        location=one.location,
    )
