"""Decides which advisory IDs name the same vulnerability."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hexhub.formats.repository.registry_values import Advisory


def normalize_id(advisory: str) -> str:
    """The canonical spelling of an ID, so that IDs match in any case."""
    upper = advisory.strip().upper()
    return "GHSA-" + upper[5:].lower() if upper.startswith("GHSA-") else upper


def alias_groups(advisories: Sequence[Advisory]) -> Iterator[list[Advisory]]:
    """The connected components of the alias relation, which OSV defines as transitive."""
    by_id: dict[str, list[int]] = {}
    for index, each in enumerate(advisories):
        for id in (each.id, *each.aliases):
            by_id.setdefault(id.upper(), []).append(index)
    seen: set[int] = set()
    for start in range(len(advisories)):
        group, pending = [], [start]
        while pending:
            if (index := pending.pop()) not in seen:
                seen.add(index)
                group.append(each := advisories[index])
                for id in (each.id, *each.aliases):
                    pending += by_id.pop(id.upper(), ())
        if group:
            yield group
