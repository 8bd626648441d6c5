"""The advisories that a private fork inherits from the upstream package whose name it took."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING

from hexhub.domain.catalog import advisories
from hexhub.domain.projects import lock_findings
from hexhub.formats.packages.version import without_suffix
from hexhub.formats.repository.registry_values import Advisory, RegistryPackage
from hexhub.schema import PUBLIC

if TYPE_CHECKING:
    from cluster import Store, View
    from hexhub.mirror.registry.hosted_copies import HostedCopies


@dataclass(frozen=True, slots=True)
class Original:
    """What the upstream and the stored advisories state about a fork's original."""

    findings: list[lock_findings.Finding]
    affected_versions: frozenset[str]
    """The upstream's versions with a signed advisory."""
    stale_since: datetime | None


async def load(
    store: Store, copies: HostedCopies, name: str, version: str, undecided_since: datetime | None
) -> Original | None:
    """Look up the original of a fork's release. Raises HubError.

    An undecided package counts as a fork, unless the upstream's package is provably newer.
    """
    release = await copies.find_original(name, version)
    entry = await copies.add_upstream_flags(
        RegistryPackage(name, PUBLIC, (release,)), needs_lists=True
    )
    if undecided_since and await copies.is_newer(name, undecided_since):
        return None
    with store.view() as view:
        stored = _list_stored(view, name, release.version)
    findings = [
        replace(each, text=f"{each.text} (inherited from {PUBLIC}/{name} {release.version})")
        for each in lock_findings.of_advisories([*entry.advisories, *stored])
    ]
    return Original(
        findings, await copies.list_affected(name), await copies.stale_since(name, release)
    )


def list_inheriting(view: View, fork: RegistryPackage, original: Original) -> set[str]:
    """Return a fork's versions that are no fix, because they inherit an advisory too."""
    return {
        each.version
        for each in fork.releases
        if {each.version, without_suffix(each.version)} & original.affected_versions
        or _list_stored(view, fork.name, without_suffix(each.version))
    }


def _list_stored(view: View, name: str, version: str) -> list[Advisory]:
    return [
        advisories.registry_entry(row)
        for row in advisories.of_package(view, PUBLIC, name)
        if advisories.may_affect(row, PUBLIC, name, version)
    ]
