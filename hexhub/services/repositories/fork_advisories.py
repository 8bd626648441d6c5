"""The advisories that a private fork inherits from the upstream package whose name it took."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING

from hexhub.domain.catalog import advisories
from hexhub.domain.projects import lock_findings
from hexhub.formats.packages.version import sort_key, without_suffix
from hexhub.formats.repository.registry_values import Advisory, RegistryPackage, RegistryRelease
from hexhub.schema import PUBLIC

if TYPE_CHECKING:
    from cluster import Store, View
    from hexhub.mirror.registry.hosted_copies import HostedCopies


@dataclass(frozen=True, slots=True)
class Original:
    """What the upstream and the stored advisories state about a fork's original."""

    findings: list[lock_findings.Finding]
    versions: Sequence[str]
    """The upstream's versions, newest first."""
    affected_versions: frozenset[str]
    """The upstream's versions with a signed advisory."""
    stale_since: datetime | None


async def load(
    store: Store, copies: HostedCopies, name: str, version: str, undecided_since: datetime | None
) -> Original | None:
    """Look up the original of a fork's release. Raises HubError.

    An undecided package counts as a fork, unless the upstream's package is provably newer.
    """
    listed = await copies.cached_listing(name)
    versions = sorted(listed.versions if listed else (), key=sort_key, reverse=True)
    bases, own = _find_bases(version, versions)
    # Without an outer checksum, any content matches.
    releases = [RegistryRelease(base, b"") for base in bases]
    entries = [
        await copies.add_upstream_flags(RegistryPackage(name, PUBLIC, (each,)), needs_lists=True)
        for each in releases
    ]
    if undecided_since and await copies.is_newer(name, undecided_since):
        return None
    findings: dict[str | None, lock_findings.Finding] = {}
    for base, entry in zip(bases, entries, strict=True):
        with store.view() as view:
            stored = _list_stored(view, name, base, own)
        for each in lock_findings.of_advisories([*entry.advisories, *stored]):
            text = f"{each.text} (inherited from {PUBLIC}/{name} {base})"
            findings.setdefault(each.id, replace(each, text=text))
    affected = listed.with_advisories if listed else frozenset()
    stale_since = await copies.stale_since(name, releases[0])
    return Original(list(findings.values()), versions, affected, stale_since)


def _find_bases(version: str, versions: Sequence[str]) -> tuple[list[str], str]:
    """Return the upstream versions that a fork's release may be based on, and the one that it names.

    They differ if the lists lack the named one, which may only mean that they are outdated.
    """
    # `2.0.0-rc.1-acme.1` extends the pre-release, and not 2.0.0.
    extended = (each for each in versions if f"{version}.".startswith((f"{each}.", f"{each}-")))
    own = max(extended, key=len, default=without_suffix(version))
    # With another major version, it is an unrelated package that has the same name.
    major = own.partition(".")[0] + "."
    earlier = [e for e in versions if e.startswith(major) and sort_key(e) <= sort_key(own)]
    if own in earlier or not earlier:
        return [own], own
    # It may be based on a pre-release, or on the stable release before that.
    stable = next((each for each in earlier if each == without_suffix(each)), earlier[0])
    return list(dict.fromkeys((earlier[0], stable))), own


def list_inheriting(view: View, fork: RegistryPackage, original: Original) -> set[str]:
    """Return a fork's versions that are no fix, because they inherit an advisory too."""
    found = {each.version: _find_bases(each.version, original.versions) for each in fork.releases}
    return {
        version
        for version, (bases, own) in found.items()
        if original.affected_versions.intersection(bases)
        or _list_stored(view, fork.name, *bases, own)
    }


def _list_stored(view: View, name: str, *versions: str) -> list[Advisory]:
    return [
        advisories.registry_entry(row)
        for row in advisories.of_package(view, PUBLIC, name)
        if any(advisories.may_affect(row, PUBLIC, name, each) for each in versions)
    ]
