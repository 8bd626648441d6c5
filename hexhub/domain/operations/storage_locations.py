"""Decides which members use the cluster's storage when members do not share theirs.

Markers prove whether two members share a storage, but not which of two storages is the right one.
Each voter therefore records a digest of its storage settings once it is known to use the cluster's
storage. A voter whose settings still match that record is *established*, and outranks any number of
new or reconfigured members.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import settings
from hexhub.schema import Setting

LOCATIONS = "storage_locations"
RELEASE_LOCATION = "ownership_location"
"""Settings with this prefix do not clear the response cache, also on older members."""
LOCAL = "local"
"""The location of every member that stores objects on its own disk."""


class _Record(msgspec.Struct, frozen=True):
    cluster: str
    locations: dict[str, str]


_record = msgspec.json.Decoder(_Record)


@dataclass(frozen=True, slots=True)
class Voter:
    """A voter whose storage was compared with this node's, or this node itself."""

    name: str
    established: bool
    leading: bool = False


def recorded(view: View, cluster: str) -> dict[str, str]:
    """Return each voter's recorded location. A restored or recovered cluster starts with none."""
    stored = settings.get(view, LOCATIONS)
    record = _record.decode(stored) if stored else None
    return record.locations if record and record.cluster == cluster else {}


def replace(tx: Transaction, cluster: str, locations: Mapping[str, str]) -> None:
    """Record these locations, and discard all others."""
    tx.put(Setting(name=LOCATIONS, value=msgspec.json.encode(_Record(cluster, dict(locations)))))


def update(
    tx: Transaction, cluster: str, seen: Mapping[str, str], locations: Mapping[str, str]
) -> None:
    """Like `replace`, unless the record has changed since the caller read it as `seen`."""
    if recorded(tx, cluster) == seen:
        replace(tx, cluster, locations)


def release_location(view: View, cluster: str) -> str | None:
    """Return the directory or S3 URL that last held this cluster's releases, if it is recorded."""
    stored = settings.get(view, RELEASE_LOCATION)
    return msgspec.json.decode(stored, type=dict[str, str]).get(cluster) if stored else None


def record_release_location(tx: Transaction, cluster: str, location: str) -> None:
    """Record the directory or S3 URL that holds this cluster's releases."""
    tx.put(Setting(name=RELEASE_LOCATION, value=msgspec.json.encode({cluster: location})))


def is_outranked(
    same: Sequence[Voter], different: Sequence[Voter], voters: Collection[str]
) -> bool:
    """Whether the voters with a different storage than this node's use the cluster's storage.

    `same` are the voters that share this node's storage, including the node if it votes.
    """
    if not different:
        return False
    if not same:  # a replica: a single voter that differs may be the misconfigured one
        return any(each.established for each in different) or 2 * len(different) > len(voters)
    return _rank(same) < _rank(different)


def _rank(group: Sequence[Voter]) -> tuple[bool, int, bool, str]:
    return (
        any(each.established for each in group),
        len(group),
        any(each.leading for each in group),
        max(each.name for each in group),  # both groups must reach the same result
    )
