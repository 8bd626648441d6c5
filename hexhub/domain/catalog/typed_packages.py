"""Resolves a typed package name or version to the ones that the hub knows.

The resolver reads every package name, so use it on a thread and outside transactions.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Container, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from fnmatch import filter as filter_names, fnmatchcase
from typing import NamedTuple

from cluster import View
from hexhub.domain.accounts import permissions, viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.core.typed_names import SUGGESTIONS_MAX, similar
from hexhub.domain.rules import package_sources
from hexhub.schema import PUBLIC, Package

SPELLING_SEARCHES_MAX = 200
"""For one resolver. Each search compares every name, and a hub can have thousands of rules."""


class Intent(Enum):
    """The purpose of a name, which decides whether another letter case matches."""

    SEARCH_OR_BLOCK = auto()
    EXACT = auto()
    """A grant, a deletion or a download, which never guesses."""


class Target(NamedTuple):
    """A package that the hub serves."""

    repository: str
    name: str
    is_mirrored: bool

    def __str__(self) -> str:
        return f"{self.repository}/{self.name}"


class UpstreamNames(NamedTuple):
    """The packages of an upstream, as far as they are known without a request."""

    used: Collection[str]
    listed: Container[str] = ()
    """Further names. They match, but are too many to be useful as suggestions."""


@dataclass(frozen=True, slots=True)
class Resolution:
    """The packages that a name selects, and those that it may have been meant for."""

    matched: list[Target]
    suggestions: list[Target]
    """Another letter case or repository, as after a move. Without any match, close spellings."""


class PackageResolver:
    """Knows only the packages that a caller may see, so that no result reveals another."""

    def __init__(
        self,
        view: View,
        viewer: Viewer,
        upstreams: Mapping[str, UpstreamNames],
        only: Collection[str] | None = None,
    ) -> None:
        """With `only`, it reads just the hosted packages that have one of those names."""
        self._view = view
        self._listed = upstreams[PUBLIC].listed if PUBLIC in upstreams else ()
        self._searches = 0
        self._known: dict[str, list[Target]] = defaultdict(list)
        hosted = set()
        named = (row for name in only or () for row in view.find(Package, "name", name))
        for row in view.scan(Package) if only is None else named:
            hosted.add(row.name)
            if viewers.may_see(view, viewer, row.repository, row.name):
                self._known[row.name.lower()].append(Target(row.repository, row.name, False))
        for repository, names in upstreams.items():
            if not viewers.may_see(
                view, viewer, permissions.governing_repository(view, repository), None
            ):
                continue
            served = set(names.used)
            if repository == PUBLIC:
                served -= package_sources.not_upstream(view, served, hosted)
            for name in served:
                self._known[name.lower()].append(Target(repository, name, True))

    def resolve(
        self, repository: str | None, pattern: str, intent: Intent, *, spelling: bool = True
    ) -> Resolution:
        """Resolve a name, which may have `*` wildcards. None selects every repository."""
        named = self._find(pattern.lower())
        if intent is Intent.SEARCH_OR_BLOCK:
            matched = [
                each
                for each in named
                if (repository or each.repository).lower() == each.repository.lower()
            ]
        else:
            matched = [
                each
                for each in named
                if repository in (None, each.repository) and fnmatchcase(each.name, pattern)
            ]
        others = sorted(set(named) - set(matched))
        if spelling and not named and self._searches < SPELLING_SEARCHES_MAX:
            self._searches += 1
            others = [each for name in similar(pattern, self._known) for each in self._known[name]]
        others.sort(key=lambda each: each.repository != repository)
        return Resolution(matched, others[:SUGGESTIONS_MAX])

    def _find(self, pattern: str) -> list[Target]:
        names = filter_names(self._known, pattern) if "*" in pattern else [pattern]
        found = {each for name in names for each in self._known.get(name, ())}
        upstream = package_sources.PackageSource.UPSTREAM
        if pattern in self._listed and package_sources.resolve(self._view, pattern) is upstream:
            found.add(Target(PUBLIC, pattern, True))
        return sorted(found)
