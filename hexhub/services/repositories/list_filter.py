"""Removes denied releases from an upstream's `names` and `versions`.

These lists have neither dates nor severities, so the automatic rules do not apply to them.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from fnmatch import translate

from hexhub.domain.rules.precedence import RuleSet
from hexhub.formats.repository import registry as wire


def remove_denied(rules: RuleSet, path: str, entries: Mapping[str, bytes]) -> dict[str, bytes]:
    """Filter a list's encoded entries, by package."""
    denying = [translate(rule.pattern) for rule in rules.rules if rule.kind == "deny"]
    if not denying:
        return dict(entries)
    may_be_denied = re.compile("|".join(denying), re.IGNORECASE).match

    def remaining(name: str, entry: bytes) -> bytes | None:
        if not may_be_denied(name):
            return entry
        if rules.denying_package(name):
            return None
        return entry if path == "names" else _remove_versions(rules, entry)

    return {name: left for name, entry in entries.items() if (left := remaining(name, entry))}


def _remove_versions(rules: RuleSet, entry: bytes) -> bytes | None:
    listed = wire.decode_versions_chunk(entry)
    versions = enumerate(listed.versions)
    keep = [i for i, version in versions if not rules.applicable(listed.name, version).deny]
    if not keep:
        return None
    if len(keep) == len(listed.versions):
        return entry
    positions = {old: new for new, old in enumerate(keep)}
    return wire.versions_chunk(
        wire.VersionsEntry(
            listed.name,
            tuple(listed.versions[i] for i in keep),
            tuple(positions[i] for i in listed.retired if i in positions),
            tuple(positions[i] for i in listed.with_advisories if i in positions),
        )
    )
