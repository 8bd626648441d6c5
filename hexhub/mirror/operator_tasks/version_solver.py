"""Selects the highest compatible versions of a package and its dependencies, for a prefetch.

This is a backtracking search that jumps back to the latest package involved in a conflict.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from hexhub.errors import Invalid, Malformed, NotFound
from hexhub.formats.packages.version import Requirement, Version
from hexhub.formats.repository import registry as wire, resolution
from hexhub.schema import PUBLIC

STEPS_MAX = 20_000
PACKAGES_MAX = 400
"""Bounds the depth of the recursion."""

Load = Callable[[str], Awaitable[Sequence[wire.RegistryRelease]]]
_Constraints = dict[str, tuple[tuple[str, Requirement], ...]]
"""For each package, the dependents and their requirements."""


async def solve(
    name: str,
    requirement: str | None,
    load: Load,
    repository: str = PUBLIC,
    explain: Callable[[str], str | None] = lambda name: None,
) -> dict[str, str]:
    """Return a version for each required package. Raises NotFound, Invalid, Malformed.

    An error includes `explain` of the package that has no usable version.
    """
    constraints: _Constraints = {
        name: (("", Requirement.parse(requirement)),) if requirement else ()
    }
    search = _Search(load, repository)
    if not await search.candidates(name):
        unknown = f"{name} is not found upstream, is reserved, or is blocked by a rule"
        raise NotFound(explain(name) or unknown)
    found = await search.extend({}, {name: ""}, constraints)
    if isinstance(found, set):
        parts = f"no usable version of {search.unsatisfied} matches", explain(search.unsatisfied)
        raise Invalid({"requirement": "; ".join(filter(None, parts))})
    return {name: str(version) for name, version in found.items()}


class _Search:
    def __init__(self, load: Load, repository: str) -> None:
        self._repository = repository
        self._load = load
        self._candidates: dict[str, list[tuple[Version, wire.RegistryRelease]]] = {}
        self._steps = 0
        self.unsatisfied = ""

    async def candidates(self, name: str) -> list[tuple[Version, wire.RegistryRelease]]:
        """Return a package's releases in Hex's order of preference: stable first, then highest."""
        if name not in self._candidates:
            found = resolution.candidates(await self._load(name))
            self._candidates[name] = [(Version.parse(each.version), each) for each in found]
        return self._candidates[name]

    async def extend(
        self, chosen: dict[str, Version], required: dict[str, str], constraints: _Constraints
    ) -> dict[str, Version] | set[str]:
        """Complete `chosen`, or return the packages whose versions prevent that.

        `required` maps each needed package to its first dependent.
        """
        name = next((each for each in required if each not in chosen), None)
        if name is None:
            return chosen
        wanted = constraints.get(name, ())
        culprits = {required[name], *(dependent for dependent, _ in wanted)}
        matching = [
            each
            for each in await self.candidates(name)
            if all(requirement.matches(each[0]) for _, requirement in wanted)
        ]
        if not matching and not self.unsatisfied:
            self.unsatisfied = name
        for version, release in matching:
            self._steps += 1
            if self._steps > STEPS_MAX or len(chosen) >= PACKAGES_MAX:
                raise Invalid({"requirement": "is too complex to resolve; use a lock file"})
            await asyncio.sleep(0)
            found = await self._choose(
                name, release, chosen | {name: version}, required, constraints
            )
            if isinstance(found, dict) or name not in found:
                return found
            culprits |= found - {name}
        return culprits

    async def _choose(
        self,
        name: str,
        release: wire.RegistryRelease,
        chosen: dict[str, Version],
        required: dict[str, str],
        constraints: _Constraints,
    ) -> dict[str, Version] | set[str]:
        required, constraints = dict(required), dict(constraints)
        for each in release.dependencies:
            if each.repository not in (None, self._repository):
                continue
            try:
                requirement = Requirement.parse(each.requirement)
            except Malformed:
                self.unsatisfied = self.unsatisfied or each.package
                return {name}
            if each.package in chosen and not requirement.matches(chosen[each.package]):
                self.unsatisfied = self.unsatisfied or each.package
                return {name, each.package}
            constraints[each.package] = (*constraints.get(each.package, ()), (name, requirement))
            if not each.optional:
                required.setdefault(each.package, name)
        return await self.extend(chosen, required, constraints)
