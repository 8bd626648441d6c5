"""Resolves the repository of requirements that do not name one, as rebar3 and Gleam write them."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Mapping

import msgspec

from cluster import View
from hexhub.domain.publishing.candidates import Candidate
from hexhub.schema import PUBLIC, Package, Requirement, StagedRelease


def resolve(view: View, repository: str, candidate: Candidate) -> Candidate:
    """Point each unqualified requirement at the organization's package of that name, if any.

    hex.pm always assumes `hexpm`, which would let a public package replace a private one. A package
    that awaits its first approval counts too, so that it never resolves to a public namesake.
    """
    private = {
        name
        for name in candidate.unqualified_requirements - {candidate.name}
        if view.get(Package, repository, name) or view.count(StagedRelease, repository, name)
    }
    return assign(repository, candidate, private)


def assign(repository: str, candidate: Candidate, names: Collection[str]) -> Candidate:
    """Point the unqualified requirements among `names` at `repository`."""
    private = candidate.unqualified_requirements.intersection(names)
    if repository == PUBLIC or not private:
        return candidate
    return pin(candidate, dict.fromkeys(private, repository))


def pin(candidate: Candidate, repositories: Mapping[str, str]) -> Candidate:
    """Set the repository of each named requirement, whatever the tarball states."""
    return dataclasses.replace(
        candidate,
        requirements=with_repositories(candidate.requirements, repositories),
        unqualified_requirements=candidate.unqualified_requirements.difference(repositories),
    )


def with_repositories(
    requirements: tuple[Requirement, ...], repositories: Mapping[str, str]
) -> tuple[Requirement, ...]:
    """Return the requirements in stored order, with the repositories given by package name."""
    changed = (
        msgspec.structs.replace(each, repository=repositories.get(each.package, each.repository))
        for each in requirements
    )
    return tuple(sorted(changed, key=lambda each: (each.repository, each.package)))
