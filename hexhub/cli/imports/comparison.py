"""Compares a package on the hub with its source.

The same comparison selects the writes of an import and verifies their result.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Literal

from hexhub.cli.imports.source import NO_DOCS, SourceRelease
from hexhub.cli.imports.target import HubChanges, HubPackage, HubRelease

Part = Literal["release", "dependencies", "retirement", "docs", "owner", "owner/remove"]
CHANGED = "was changed on the hub, which an import does not undo"
LOST = "is missing or damaged in the hub's storage"
PLACEHOLDER = "retired in the source registry"
"""Earlier versions stored this for a retirement without a message."""


@dataclass(frozen=True)
class Expected:
    """A package as the source has it, with repositories named as on the hub."""

    name: str
    releases: dict[str, SourceRelease]
    owners: dict[str, str] | None
    """The levels of the owners that have an account; None if owners are not compared."""
    docs: dict[str, str] = field(default_factory=dict)
    """The checksums or NO_DOCS by version, once the source has responded."""
    organizations: frozenset[str] = frozenset()
    """The names that are organizations on the hub."""


@dataclass(frozen=True)
class Difference:
    """A difference in one part. `key` is a version or a username."""

    part: Part
    key: str
    text: str
    fixable: bool

    def label(self, expected: Expected) -> str:
        """Return the item's name in the report."""
        if self.part.startswith("owner"):
            return f"owner {self.key} of {expected.name}"
        if self.part != "release":
            return f"{self.part} of {expected.name} {self.key}"
        release = expected.releases.get(self.key)
        return release.file if release else f"{expected.name}-{self.key}.tar"


def compare(expected: Expected, hub: HubPackage) -> Iterator[Difference]:
    """Yield every difference that the hub's report can show."""
    for release in expected.releases.values():
        yield from compare_release(release, expected.docs.get(release.version), hub)
    for version in hub.releases.keys() - expected.releases.keys():
        yield Difference("release", version, "is on the hub, but not in the source", False)
    if hub.releases:
        for each in compare_owners(expected, hub):
            if not hub.limited or (each.part == "owner" and not each.fixable):
                yield each


def is_same_release(release: SourceRelease, found: HubRelease | None) -> bool:
    """Whether the hub has this tarball. Old registries sign only the inner checksum."""
    if found is None or not (release.outer or release.inner):
        return False
    return found.outer == release.outer if release.outer else found.inner == release.inner


def compare_release(
    release: SourceRelease, docs: str | None, hub: HubPackage
) -> Iterator[Difference]:
    """Compare a release. The parts of a missing one are listed only if it can be imported."""
    version, changes = release.version, hub.changes
    found = hub.releases.get(version)
    if found is None and version in changes.reverted:
        text = "was reverted on the hub: publish it again if you need it"
        yield Difference("release", version, text, False)
        return
    if found is None:
        yield Difference("release", version, "is missing on the hub", True)
    elif hub.limited and release.outer is None:
        pass  # The import uploads this tarball again, and the hub compares it.
    elif not is_same_release(release, found):
        yield Difference("release", version, "has another checksum on the hub", False)
        return
    elif found.outer in hub.missing_objects:
        yield Difference("release", version, LOST, True)
    found = found or HubRelease(outer="", retired=False, docs=None)
    if found.inner and (absent := release.dependencies.keys() - found.dependencies.keys()):
        text = f"the registry lists {', '.join(sorted(absent))}, but the tarball does not"
        yield Difference("dependencies", version, text, False)
    # rebar3's public dependencies look like this in a registry that mix built.
    if mismatched := _wrong_dependencies(release, found, absent=True):
        text = f"{mismatched}, which does not exist; this is not changed, because mix would fail"
        yield Difference("dependencies", version, text, False)
    if mismatched := _wrong_dependencies(release, found, absent=False):
        yield _unless_changed("dependencies", version, mismatched, version in changes.published)
    yield from _compare_retirement(release, found, changes)
    if docs == NO_DOCS:
        if found.docs:
            yield Difference("docs", version, "on the hub only", False)
    elif docs is not None and found.docs not in (docs, True):
        text = "the hub has another archive" if found.docs else "missing on the hub"
        yield _unless_changed("docs", version, text, version in changes.docs)
    elif docs is not None and docs in hub.missing_objects:
        yield Difference("docs", version, LOST, True)


def _unless_changed(part: Part, key: str, text: str, changed: bool) -> Difference:
    return Difference(part, key, f"{text}; this {CHANGED}" if changed else text, not changed)


def _wrong_dependencies(release: SourceRelease, found: HubRelease, *, absent: bool) -> str:
    return ", ".join(
        f"requires {actual}/{name} instead of {release.dependencies[name]}/{name}"
        for name, actual in found.dependencies.items()
        if release.dependencies.get(name, actual) != actual and (name in release.absent) == absent
    )


def _compare_retirement(
    release: SourceRelease, found: HubRelease, changes: HubChanges
) -> Iterator[Difference]:
    version, wanted = release.version, release.retirement
    if wanted is None:
        if found.retired:
            yield Difference("retirement", version, "retired on the hub only", False)
        return
    if found.retired and found.reason is None:
        return  # a hub before 0.4.0 reports no reason
    if found.reason == wanted[0] and found.message in (wanted[1], wanted[1] or PLACEHOLDER):
        return
    text = "the hub has another reason or message" if found.retired else "not retired on the hub"
    yield _unless_changed("retirement", version, text, version in changes.retirements)


def compare_owners(expected: Expected, hub: HubPackage) -> Iterator[Difference]:
    """Compare owners. Full owners come first, so that the package always has one."""
    owners = expected.owners
    if owners is None:
        return
    changes = hub.changes
    for name, level in sorted(owners.items(), key=lambda owner: owner[1] != "full"):
        actual = hub.owners.get(name)
        stands_in = name == changes.stand_in and actual == "full" and "full" not in owners.values()
        if actual == level or stands_in:
            continue
        text = f"is {actual} on the hub instead of {level}" if actual else "missing on the hub"
        if name in expected.organizations and level != "full":
            # An organization is always a full owner, so the source names a user.
            text = f"is a {level} in the source, but an organization on the hub"
            yield Difference("owner", name, text, False)
            continue
        if name in expected.organizations and not _may_transfer(expected, hub):
            advice = f"to replace the current owners, run `mix hex.owner transfer {expected.name} {name}`"
            yield Difference("owner", name, f"{text}; {advice}", False)
            continue
        yield _unless_changed("owner", name, text, changes.transferred or name in changes.owners)
    for name in sorted(hub.owners.keys() - owners.keys()):
        # `--user` stands in for as long as no full owner has an account.
        stands_in = (
            hub.owners[name] == "full"
            and name not in changes.owners
            and name not in changes.imported_owners
        )
        if "full" in owners.values() or not stands_in:
            text = "is an owner on the hub only"
            yield Difference("owner/remove", name, text, name == changes.stand_in)


def _may_transfer(expected: Expected, hub: HubPackage) -> bool:
    """A transfer removes all owners, so the import must be able to add each of them again."""
    users = (expected.owners or {}).keys() - expected.organizations
    is_restorable = hub.owners.keys() <= {*users, hub.changes.stand_in}
    return is_restorable and not (hub.limited or hub.changes.owners)
