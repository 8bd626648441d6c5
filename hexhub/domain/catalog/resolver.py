"""Selects the version of a package that mix would install for a set of requirements.

Hex's solver takes the highest matching stable version, and a pre-release only when no stable
version matches. It never sees a blocked release. It does select a retired release, with a
warning, after which users pin the best version that is not retired.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

from cluster import View
from hexhub.domain.catalog import hosted_verdicts, registry
from hexhub.domain.rules import release_rules
from hexhub.errors import Malformed
from hexhub.formats.packages.version import Condition, Requirement, SortKey, Version


@dataclass(frozen=True, slots=True)
class Candidate:
    """A published version and its state."""

    version: str
    retired: bool = False
    blocked: bool = False
    vulnerable: bool = False


def is_served(candidate: Candidate) -> bool:
    """Whether the registry lists the version."""
    return not candidate.blocked


def is_supported(candidate: Candidate) -> bool:
    """Whether the version is served and not retired."""
    return not (candidate.blocked or candidate.retired)


def is_clean(candidate: Candidate) -> bool:
    """Whether the version is served, not retired and free of advisories."""
    return is_supported(candidate) and not candidate.vulnerable


def is_published(_: Candidate) -> bool:
    """Return True for every version.

    This filter gives the selection that applies once cooldowns expire and rules are lifted.
    """
    return True


Filter = Callable[[Candidate], bool]
_Entry = tuple[SortKey, Version, Candidate]


class Resolver:
    """The versions of one package. Selecting for a single requirement takes logarithmic time."""

    def __init__(self, candidates: Iterable[Candidate]) -> None:
        self._entries = sorted(_parse(candidates), key=_key)
        self._groups: dict[Filter, tuple[list[_Entry], list[_Entry]]] = {}

    def select(self, *requirements: str, among: Filter = is_served) -> str | None:
        """Return the version that mix selects for all requirements together, or None.

        Raises Malformed for an invalid requirement.
        """
        return self._select([Requirement.parse(text) for text in requirements], among)

    def served(self) -> set[str]:
        """Return the versions that no rule blocks."""
        return {candidate.version for _, _, candidate in self._entries if is_served(candidate)}

    def needed(self, *requirements: str) -> set[str]:
        """Return every version that a dependent with these requirements relies on.

        Besides today's selection, these are the fallbacks from a retired or vulnerable release
        and the release that a rule hides for now. Raises Malformed.
        """
        parsed = [Requirement.parse(text) for text in requirements]
        filters = (is_served, is_supported, is_clean, is_published)
        return {version for among in filters if (version := self._select(parsed, among))}

    def upgrades(self, current: str, among: Filter = is_clean) -> Iterator[str]:
        """Yield the versions after `current`, lowest first. Raises Malformed.

        Pre-releases are offered only when `current` is one.
        """
        parsed = Version.parse(current)
        start = bisect_right(self._entries, parsed.sort_key, key=_key)
        for _, version, candidate in self._entries[start:]:
            if among(candidate) and (parsed.pre or not version.pre):
                yield candidate.version

    def _select(self, requirements: Sequence[Requirement], among: Filter) -> str | None:
        if among not in self._groups:
            eligible = [entry for entry in self._entries if among(entry[2])]
            self._groups[among] = (
                [entry for entry in eligible if not entry[1].pre],
                [entry for entry in eligible if entry[1].pre],
            )
        alternatives = requirements[0].alternatives if requirements else ((),)
        for entries in self._groups[among]:
            best = max(_highest(entries, conditions, requirements) for conditions in alternatives)
            if best >= 0:
                return entries[best][2].version
        return None


def satisfies(requirement: str, version: str) -> bool:
    """Whether mix accepts `version` for the requirement, as in a lock file. Raises Malformed."""
    return Requirement.parse(requirement).matches(Version.parse(version))


def for_package(view: View, repository: str, name: str, now: datetime) -> Resolver:
    """Build the resolver of a package published on this hub. An unknown package has no versions."""
    package = registry.package(view, repository, name, dependencies=False)
    if package is None:
        return Resolver(())
    rules = release_rules.for_repository(view, repository)
    blocked = hosted_verdicts.of_package(view, rules, package, now)
    return Resolver(
        Candidate(
            each.version,
            each.retired is not None,
            each.version in blocked,
            bool(each.advisory_indexes),
        )
        for each in package.releases
    )


def _parse(candidates: Iterable[Candidate]) -> Iterator[_Entry]:
    for candidate in candidates:
        try:
            version = Version.parse(candidate.version)
        except Malformed:
            continue  # An upstream may list a version that no client can select.
        yield version.sort_key, version, candidate


def _key(entry: _Entry) -> SortKey:
    return entry[0]


def _highest(
    entries: Sequence[_Entry], bounds: Iterable[Condition], requirements: Sequence[Requirement]
) -> int:
    """Return the index of the highest entry within `bounds` that matches, or -1."""
    low, high = 0, len(entries)
    for condition in bounds:
        operator, version = condition.operator, condition.version
        if operator in ("==", ">", ">=", "~>"):
            low = max(low, bisect_left(entries, version.sort_key, key=_key))
        if operator in ("==", "<", "<="):
            high = min(high, bisect_right(entries, version.sort_key, key=_key))
        if operator == "~>":
            major, minor = version.major, version.minor
            major, minor = (major, minor + 1) if condition.patch_given else (major + 1, 0)
            limit = Version(major, minor, 0, (0,))
            high = min(high, bisect_left(entries, limit.sort_key, key=_key))
    for index in reversed(range(low, high)):
        if all(requirement.matches(entries[index][1]) for requirement in requirements):
            return index
    return -1
