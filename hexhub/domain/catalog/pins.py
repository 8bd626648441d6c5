"""Selects compatible versions of transitive dependencies, for clients that can only pin them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from hexhub.domain.catalog import resolver
from hexhub.errors import Malformed
from hexhub.formats.packages import version
from hexhub.schema import Release, Requirement

WORK_MAX = 400_000
"""Version selection is NP-complete, so the search stops after this much requirement text."""
PACKAGES_MAX = 200

Candidates = Callable[[str, str], Sequence[Release] | None]
"""Returns a package's releases by preference, or None if the client resolves that package."""


class _LimitReached(Exception):
    pass


def by_preference(newest_first: Iterable[Release]) -> list[Release]:
    """Order releases so that pre-releases and retired releases are a last resort."""
    return sorted(
        newest_first, key=lambda one: (not version.is_stable(one.version), bool(one.retirement))
    )


def select(root: Release, candidates: Candidates) -> list[Release] | None:
    """Return `root` and one release of each dependency, or None if no combination is found."""
    work = 0

    def charge(need: Requirement) -> None:
        nonlocal work
        if (work := work + len(need.requirement)) > WORK_MAX:
            raise _LimitReached

    def satisfies(release: Release, needs: Iterable[Requirement]) -> bool:
        for need in needs:
            charge(need)
            if need.repository != release.repository:
                return False
            if not resolver.satisfies(need.requirement, release.version):
                return False
        return True

    def extend(
        chosen: dict[str, Release], pending: dict[str, list[Requirement]], release: Release
    ) -> list[Release] | None:
        chosen, pending = chosen | {release.package: release}, dict(pending)
        for need in release.requirements:
            charge(need)
            if need.package in chosen:
                if not satisfies(chosen[need.package], [need]):
                    return None
            elif not need.optional and candidates(need.repository, need.package) is not None:
                pending[need.package] = [*pending.get(need.package, ()), need]
        if not pending:
            return list(chosen.values())
        if len(chosen) + len(pending) > PACKAGES_MAX:
            raise _LimitReached
        needs = pending.pop(next(iter(pending)))
        for each in candidates(needs[0].repository, needs[0].package) or ():
            if satisfies(each, needs) and (found := extend(chosen, pending, each)):
                return found
        return None

    try:
        return extend({}, {}, root)
    except (_LimitReached, Malformed):
        return None
