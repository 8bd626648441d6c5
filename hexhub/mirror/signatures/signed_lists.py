"""The upstream's verified `names` and `versions`, looked up by package.

The lists are split on the mirror's thread. An entry is decoded only when it is requested.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

from hexhub.errors import BadUpstreamResponse, Malformed
from hexhub.formats.repository import registry as wire
from hexhub.mirror.signatures.list_entries import ListEntries


class Unchecked(BadUpstreamResponse):
    """A partial list omits a package, which may still exist."""


@dataclass(frozen=True, slots=True)
class ListedPackage:
    """A package's entries in both lists. `retired` and `with_advisories` hold versions."""

    versions: frozenset[str]
    retired: frozenset[str]
    with_advisories: frozenset[str]
    updated_at: datetime | None
    is_partial: bool = False

    def proves_absent(self, version: str) -> bool:
        """Whether the upstream had no such release."""
        return not self.is_partial and version not in self.versions


@dataclass(frozen=True, slots=True)
class SignedLists:
    """The encoded entries of both lists, by package name."""

    names: ListEntries
    versions: ListEntries
    as_of: datetime
    """When the upstream last confirmed the older of the two lists."""

    def package(self, name: str) -> ListedPackage | None:
        """Return a package's entries, or None if both lists prove its absence.

        Raises BadUpstreamResponse if only one list has it: a CDN caches the lists separately.
        Raises Unchecked if a partial list omits it.
        """
        in_names, in_versions = self.names.get(name), self.versions.get(name)
        if (self.names.is_partial and not in_names) or (
            self.versions.is_partial and not in_versions
        ):
            raise Unchecked(f"the upstream's lists are partial, and omit {name}")
        if (in_names is None) != (in_versions is None):
            raise BadUpstreamResponse(f"the upstream's lists disagree about {name}")
        if in_names is None or in_versions is None:
            return None
        try:
            named = wire.decode_names_chunk(in_names)
            entry = wire.decode_versions_chunk(in_versions)
        except Malformed as error:
            raise BadUpstreamResponse(str(error)) from None
        numbered = dict(enumerate(entry.versions))
        return ListedPackage(
            frozenset(entry.versions),
            frozenset(numbered[index] for index in entry.retired if index in numbered),
            frozenset(numbered[index] for index in entry.with_advisories if index in numbered),
            named.updated_at,
            self.versions.is_partial,
        )


def versions_entry(versions: ListEntries, name: str) -> wire.VersionsEntry:
    """Decode a package's entry, which is empty if it is unlisted. Raises BadUpstreamResponse."""
    if (encoded := versions.get(name)) is None:
        return wire.VersionsEntry(name)
    try:
        return wire.decode_versions_chunk(encoded)
    except Malformed as error:
        raise BadUpstreamResponse(str(error)) from None


def omitted_versions(
    old: ListEntries, new: ListEntries, names: Iterable[str]
) -> dict[str, set[str]]:
    """Return the versions of these packages that `old` has and `new` proves absent."""
    found = {}
    for name in () if new.is_partial else names:
        with suppress(BadUpstreamResponse):  # one malformed entry must not reject the list
            before = set(versions_entry(old, name).versions)
            if before and (omitted := before - set(versions_entry(new, name).versions)):
                found[name] = omitted
    return found
