"""The upstream's verified `names` and `versions`, looked up by package.

The lists are split on the mirror's thread. An entry is decoded only when it is requested.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from hexhub.errors import BadUpstreamResponse, Malformed
from hexhub.formats import registry as wire
from hexhub.mirror.list_entries import ListEntries
from hexhub.schema import PUBLIC


@dataclass(frozen=True, slots=True)
class ListedPackage:
    """A package's entries in both lists. `retired` and `with_advisories` hold versions."""

    versions: frozenset[str]
    retired: frozenset[str]
    with_advisories: frozenset[str]
    updated_at: datetime | None


@dataclass(frozen=True, slots=True)
class SignedLists:
    """The encoded entries of both lists, by package name."""

    names: ListEntries
    versions: ListEntries
    as_of: datetime
    """When the upstream last confirmed the older of the two lists."""

    def package(self, name: str) -> ListedPackage | None:
        """Return a package's entries, or None if neither list has it.

        Raises BadUpstreamResponse if only one list has it: a CDN caches the lists separately.
        """
        if (name in self.names) != (name in self.versions):
            raise BadUpstreamResponse(f"the upstream's lists disagree about {name}")
        if name not in self.versions:
            return None
        try:
            (named,) = wire.decode_names(wire.join([self.names[name]], PUBLIC)).packages
            (entry,) = wire.decode_versions(wire.join([self.versions[name]], PUBLIC)).packages
        except Malformed as error:
            raise BadUpstreamResponse(str(error)) from None
        numbered = dict(enumerate(entry.versions))
        return ListedPackage(
            frozenset(entry.versions),
            frozenset(numbered[index] for index in entry.retired if index in numbered),
            frozenset(numbered[index] for index in entry.with_advisories if index in numbered),
            named.updated_at,
        )
