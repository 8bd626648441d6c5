"""Orders the releases of a registry entry as a client's resolver tries them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress

from hexhub.errors import Malformed
from hexhub.formats.packages.version import Requirement, Version, is_stable, sort_key
from hexhub.formats.repository.registry_values import RegistryRelease

ANY = ">= 0.0.0-0"


def candidates(
    releases: Iterable[RegistryRelease], requirement: str = ANY
) -> Iterator[RegistryRelease]:
    """Yield the matching releases: stable ones first, then the highest. Invalid text matches none."""
    try:
        wanted = Requirement.parse(requirement)
    except Malformed:
        return
    ranked = []
    for release in releases:
        with suppress(Malformed):
            ranked.append(((is_stable(release.version), sort_key(release.version)), release))
    for _, release in sorted(ranked, key=lambda each: each[0], reverse=True):
        if wanted.matches(Version.parse(release.version)):
            yield release
