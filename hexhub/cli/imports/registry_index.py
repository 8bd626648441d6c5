"""Checks the package entries that an import read against the registry's `versions` index."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from hexhub.cli.imports.source import SourceRelease
from hexhub.formats.repository.registry_values import Versions

NEWER = "the source's index has a newer state of this release: run this again"


def unread_versions(
    index: Versions, read: Mapping[str, list[SourceRelease]], names: Collection[str], *, whole: bool
) -> dict[str, str]:
    """Return the releases and retirements that only the index has, as after a recent publish.

    `names` are the import's packages. With `whole`, any other package counts too.
    """
    found = []
    for entry in index.packages:
        if entry.name not in read and (entry.name in names or not whole):
            continue  # reported already, or not selected
        retired = {each.version: bool(each.retirement) for each in read.get(entry.name, ())}
        flagged = set(entry.retired)
        found += [
            f"{entry.name} {version}"
            for number, version in enumerate(entry.versions)
            if version not in retired or (number in flagged and not retired[version])
        ]
    return dict.fromkeys(found, NEWER)
