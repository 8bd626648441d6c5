"""The prefetch solver, compared with an exhaustive search."""

from __future__ import annotations

import itertools
import random

import pytest

from hexhub.domain.catalog.resolver import satisfies
from hexhub.errors import Invalid
from hexhub.formats.repository import registry as wire
from hexhub.mirror.operator_tasks import version_solver

NAMES, VERSIONS = "abcd", ("1.0.0", "1.1.0", "2.0.0")
REQUIREMENTS = ("~> 1.0", "~> 1.0.0", ">= 1.1.0", "== 2.0.0", "== 1.0.0 or == 2.0.0")


def random_registry(rng):
    def dependencies(name):
        others = rng.sample([each for each in NAMES if each != name], rng.randint(1, 3))
        return tuple(
            wire.Dependency(each, rng.choice(REQUIREMENTS), optional=rng.random() < 0.3 or None)
            for each in others
        )

    return {name: {version: dependencies(name) for version in VERSIONS} for name in NAMES}


def is_solution(registry, chosen):
    return "a" in chosen and all(
        satisfies(each.requirement, chosen[each.package])
        if each.package in chosen
        else each.optional
        for name, version in chosen.items()
        for each in registry[name][version]
    )


def loader(registry):
    async def load(name):
        return [
            wire.RegistryRelease(version=version, inner_checksum=b"", dependencies=needs)
            for version, needs in registry[name].items()
        ]

    return load


@pytest.mark.extended
async def test_solver_finds_the_highest_solvable_version():
    unsolvable = 0
    for seed in range(100):
        registry = random_registry(random.Random(seed))
        every = (
            {name: version for name, version in zip(NAMES, versions, strict=True) if version}
            for versions in itertools.product((None, *VERSIONS), repeat=len(NAMES))
        )
        solvable = [each["a"] for each in every if is_solution(registry, each)]
        if not solvable:
            unsolvable += 1
            with pytest.raises(Invalid):
                await version_solver.solve("a", None, loader(registry))
            continue
        found = await version_solver.solve("a", None, loader(registry))
        assert (is_solution(registry, found), found["a"]) == (True, max(solvable)), seed
    assert 0 < unsolvable < 90


async def test_prerelease_is_selected_only_without_a_matching_stable_version():
    load = loader({"a": {"1.0.0": (), "2.0.0-rc.1": ()}})
    assert await version_solver.solve("a", None, load) == {"a": "1.0.0"}
    assert await version_solver.solve("a", "~> 2.0-rc", load) == {"a": "2.0.0-rc.1"}
