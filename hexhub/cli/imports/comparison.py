"""Compares a package on the hub with its source.

The same comparison selects the writes of an import and verifies their result.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Literal

from hexhub.cli.imports.source import NO_DOCS, SourceRelease
from hexhub.cli.imports.target import HubPackage, HubRelease
from hexhub.formats.repository.export_facts import PackageFacts
from hexhub.schema import PUBLIC

Part = Literal[
    "release",
    "removal",
    "block",
    "dependencies",
    "retirement",
    "retirement/remove",
    "docs",
    "owner",
    "owner/remove",
]
CHANGED = "was changed on the hub, which an import does not undo"
LOST = "is missing or damaged in the hub's storage"
OTHER_CHECKSUM = "has another checksum on the hub"
ABSENT = HubRelease(outer="", retired=False, docs=None)
PLACEHOLDER = "retired in the source registry"
"""Earlier versions stored this for a retirement without a message."""


class Resolution(Enum):
    """Who resolves a difference."""

    IMPORT = auto()
    OPERATOR = auto()
    NONE = auto()
    """The difference is only a warning."""


@dataclass(frozen=True)
class Expected:
    """A package as the source has it, with repositories named as on the hub."""

    name: str
    releases: dict[str, SourceRelease]
    owners: dict[str, str] | None
    """The levels of the owners that have an account; None if owners are not compared."""
    repository: str
    facts: PackageFacts | None = None
    """The state of all versions, including those without files. Only a package export has it."""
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
    resolution: Resolution

    @property
    def fixable(self) -> bool:
        """Whether the import resolves it."""
        return self.resolution is Resolution.IMPORT

    def label(self, expected: Expected) -> str:
        """Return the item's name in the report."""
        if self.part.startswith("owner"):
            return f"owner {self.key} of {expected.name}"
        if self.part not in ("release", "removal", "block"):
            return f"{self.part.partition('/')[0]} of {expected.name} {self.key}"
        release = expected.releases.get(self.key)
        return release.file if release else f"{expected.name}-{self.key}.tar"


def compare(expected: Expected, hub: HubPackage) -> Iterator[Difference]:
    """Yield every difference that the hub's report can show."""
    for release in expected.releases.values():
        tarball = _compare_tarball(release, hub)
        if tarball is not None:
            yield tarball
        if tarball is None or tarball.fixable:
            yield from compare_dependencies(release, hub)
            yield from compare_retirement(expected, release, hub)
            yield from compare_docs(expected, release.version, hub)
    for version in hub.releases:
        yield from _compare_state(expected, version, hub)
    for release in omitted_releases(expected, hub):
        yield from compare_retirement(expected, release, hub)
    if hub.releases:
        yield from compare_owners(expected, hub)


def is_same_release(release: SourceRelease, found: HubRelease | None) -> bool:
    """Whether the hub has this tarball. Old registries sign only the inner checksum."""
    if found is None or not (release.outer or release.inner):
        return False
    return found.outer == release.outer if release.outer else found.inner == release.inner


def omitted_releases(expected: Expected, hub: HubPackage) -> Iterator[SourceRelease]:
    """Yield the hub's releases for which the source has facts, but no files."""
    for version in sorted(hub.releases.keys() - expected.releases.keys()):
        if expected.facts and (fact := expected.facts.of(version)) and fact.checksum:
            yield SourceRelease(
                version, f"{expected.name}-{version}.tar", retirement=fact.retirement
            )


def _compare_tarball(release: SourceRelease, hub: HubPackage) -> Difference | None:
    version = release.version
    found = hub.releases.get(version)
    if found is None and version in hub.changes.reverted:
        text = "was reverted on the hub: publish it again if you need it"
        return Difference("release", version, text, Resolution.OPERATOR)
    if found is None:
        return Difference("release", version, "is missing on the hub", Resolution.IMPORT)
    if not is_same_release(release, found):
        return Difference("release", version, OTHER_CHECKSUM, Resolution.OPERATOR)
    if found.outer in hub.missing_objects:
        return Difference("release", version, LOST, Resolution.IMPORT)
    return None


def _compare_state(expected: Expected, version: str, hub: HubPackage) -> Iterator[Difference]:
    """Report a release on the hub that the source no longer serves."""
    facts, has_files = expected.facts, version in expected.releases
    found, fact = hub.releases[version], facts.of(version) if facts else None
    if facts is None or fact is None:
        if not has_files:
            text = "is on the hub, but not in the source"
            yield Difference("release", version, text, Resolution.OPERATOR)
    elif fact.state == "removed":
        subject = f"{expected.repository}/{expected.name}" + (
            "" if facts.removed else f" {version}"
        )
        command = f"hexhub package remove {subject} --reason 'Removed from the source'"
        advice = f"run `{command}`"
        states = {each.state if each else None for each in map(facts.of, hub.releases)}
        if expected.repository == PUBLIC and not facts.removed and states == {"removed"}:
            advice = f"import another release first, or the name is lost; then {advice}"
        text = f"was removed from the source, but is still on the hub: {advice}"
        yield Difference("removal", version, text, Resolution.OPERATOR)
    elif fact.state == "expired":
        text = "expired under the source's retention policy, and remains on the hub"
        yield Difference("release", version, text, Resolution.NONE)
    elif fact.checksum != found.outer and not has_files:
        yield Difference("release", version, OTHER_CHECKSUM, Resolution.OPERATOR)
    elif fact.blocked is not None and not found.blocked:
        text = f"is blocked in the source ({fact.blocked}), but not on the hub: set the same rules"
        yield Difference("block", version, text, Resolution.OPERATOR)


def compare_dependencies(release: SourceRelease, hub: HubPackage) -> Iterator[Difference]:
    """Compare the repositories of a release's dependencies."""
    version = release.version
    if (found := hub.releases.get(version)) is None:
        return
    if absent := release.dependencies.keys() - found.dependencies.keys():
        text = f"the registry lists {', '.join(sorted(absent))}, but the tarball does not"
        yield Difference("dependencies", version, text, Resolution.OPERATOR)
    # rebar3's public dependencies look like this in a registry that mix built.
    if mismatched := _wrong_dependencies(release, found, absent=True):
        text = f"{mismatched}, which does not exist; this is not changed, because mix would fail"
        yield Difference("dependencies", version, text, Resolution.OPERATOR)
    if mismatched := _wrong_dependencies(release, found, absent=False):
        changed = version in hub.changes.published
        yield _unless_changed("dependencies", version, mismatched, changed=changed)


def _wrong_dependencies(release: SourceRelease, found: HubRelease, *, absent: bool) -> str:
    return ", ".join(
        f"requires {actual}/{name} instead of {release.dependencies[name]}/{name}"
        for name, actual in found.dependencies.items()
        if release.dependencies.get(name, actual) != actual and (name in release.absent) == absent
    )


def compare_docs(expected: Expected, version: str, hub: HubPackage) -> Iterator[Difference]:
    """Compare the docs of a version, if the source's were read."""
    wanted, found = expected.docs.get(version), hub.releases.get(version, ABSENT)
    if wanted is None:
        return
    changed = version in hub.changes.docs
    if wanted == NO_DOCS:
        if found.docs:
            yield Difference("docs", version, "on the hub only", Resolution.OPERATOR)
    elif not found.docs:
        yield _unless_changed("docs", version, "missing on the hub", changed=changed)
    elif found.docs != wanted:
        yield _unless_changed("docs", version, "the hub has another archive", changed=changed)
    elif wanted in hub.missing_objects:
        yield Difference("docs", version, LOST, Resolution.IMPORT)


def compare_retirement(
    expected: Expected, release: SourceRelease, hub: HubPackage
) -> Iterator[Difference]:
    """Compare the retirement of a release. Only dated facts can prove that it has ended."""
    version = release.version
    found, changed = hub.releases.get(version, ABSENT), version in hub.changes.retirements
    if release.retirement is None:
        fact = expected.facts.of(version) if expected.facts else None
        if found.retired and fact and fact.checksum == found.outer and not changed:
            yield Difference("retirement/remove", version, "ended in the source", Resolution.IMPORT)
        elif found.retired:
            yield Difference("retirement", version, "retired on the hub only", Resolution.OPERATOR)
        return
    reason, message = release.retirement
    if found.reason != reason or found.message not in (message, message or PLACEHOLDER):
        text = (
            "the hub has another reason or message" if found.retired else "not retired on the hub"
        )
        yield _unless_changed("retirement", version, text, changed=changed)


def _unless_changed(part: Part, key: str, text: str, *, changed: bool) -> Difference:
    if changed:
        return Difference(part, key, f"{text}; this {CHANGED}", Resolution.OPERATOR)
    return Difference(part, key, text, Resolution.IMPORT)


def compare_owners(expected: Expected, hub: HubPackage) -> Iterator[Difference]:
    """Compare owners. Full owners come first, so that the package always has one."""
    owners, changes = expected.owners, hub.changes
    if owners is None:
        return
    # `--user` remains a full owner until one of the source's full owners has an account.
    needs_stand_in = "full" not in owners.values()
    for name, level in sorted(owners.items(), key=lambda owner: owner[1] != "full"):
        accepted = (level, "full") if needs_stand_in and name == changes.stand_in else (level,)
        if hub.owners.get(name) not in accepted:
            yield _owner_difference(expected, hub, name, level)
    for name in sorted(hub.owners.keys() - owners.keys()):
        was_added = name in changes.owners or name in changes.imported_owners
        if was_added or hub.owners[name] != "full" or not needs_stand_in:
            resolution = Resolution.IMPORT if name == changes.stand_in else Resolution.OPERATOR
            yield Difference("owner/remove", name, "is an owner on the hub only", resolution)


def _owner_difference(expected: Expected, hub: HubPackage, name: str, level: str) -> Difference:
    actual = hub.owners.get(name)
    text = f"is {actual} on the hub instead of {level}" if actual else "missing on the hub"
    if name in expected.organizations and level != "full":
        # An organization is always a full owner, so the source names a user.
        text = f"is a {level} in the source, but an organization on the hub"
        return Difference("owner", name, text, Resolution.OPERATOR)
    if name in expected.organizations and not _may_transfer(expected, hub):
        advice = (
            f"to replace the current owners, run `mix hex.owner transfer {expected.name} {name}`"
        )
        return Difference("owner", name, f"{text}; {advice}", Resolution.OPERATOR)
    changed = hub.changes.transferred or name in hub.changes.owners
    return _unless_changed("owner", name, text, changed=changed)


def _may_transfer(expected: Expected, hub: HubPackage) -> bool:
    """A transfer removes all owners, so the import must be able to add each of them again."""
    users = (expected.owners or {}).keys() - expected.organizations
    is_restorable = hub.owners.keys() <= {*users, hub.changes.stand_in}
    return is_restorable and not hub.changes.owners
