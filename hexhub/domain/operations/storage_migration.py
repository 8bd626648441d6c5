"""The replicated state of a migration between local and S3 storage.

While the state exists, every member writes each object to both storages.

    copying -> copied -> finishing    the members continue with the target
                      -> canceling    the members continue with the source
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Literal, TypeAlias

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit, settings
from hexhub.domain.core.audit import Origin
from hexhub.domain.operations import storage_locations
from hexhub.errors import StateConflict
from hexhub.schema import Setting

MIGRATION = "storage_migration"

Kind: TypeAlias = Literal["local", "s3"]
"""Where a storage keeps its objects. Hybrid storage keeps them in S3."""
State: TypeAlias = Literal["copying", "copied", "finishing", "canceling"]


class Migration(msgspec.Struct, frozen=True, kw_only=True):
    cluster: str
    target: Kind
    started_at: datetime
    state: State = "copying"
    missing: int = 0
    """The number of referenced objects that neither storage had when the copy was complete."""

    @property
    def source(self) -> Kind:
        """The storage that the cluster used before."""
        return "local" if self.target == "s3" else "s3"

    @property
    def destination(self) -> Kind:
        """The storage that must hold every object before the next state."""
        return self.source if self.state == "canceling" else self.target


_migration = msgspec.json.Decoder(Migration)


def current(view: View, cluster: str) -> Migration | None:
    """Return the migration in progress. A restored or recovered cluster does not inherit one."""
    stored = settings.get(view, MIGRATION)
    migration = _migration.decode(stored) if stored else None
    return migration if migration and migration.cluster == cluster else None


def start(
    tx: Transaction, origin: Origin, migration: Migration, buckets: Mapping[str, str]
) -> None:
    """Begin a migration. `buckets` are the voters' verified locations. Raises StateConflict."""
    if current(tx, migration.cluster) is not None:
        raise StateConflict(
            "a storage migration is in progress: see `hexhub storage migration status`"
        )
    _put(tx, migration)
    storage_locations.replace(tx, migration.cluster, buckets)
    details = {"target": migration.target}
    audit.record(tx, origin, "storage.migration.start", details, migration.started_at)


def request_end(
    tx: Transaction, origin: Origin, seen: Migration, now: datetime, *, cancel: bool, force: bool
) -> None:
    """Finish or cancel a migration. Raises StateConflict if it has changed since it was `seen`.

    It ends after a final verification. With `force`, or if no member could have switched to the
    target yet, it ends immediately.
    """
    if current(tx, seen.cluster) != seen:
        raise StateConflict("the storage migration has changed meanwhile: run this command again")
    ending = msgspec.structs.replace(seen, state="canceling" if cancel else "finishing")
    if force or (cancel and seen.state == "copying"):
        _end(tx, ending)
    else:
        _put(tx, ending)
    action = "storage.migration.cancel" if cancel else "storage.migration.finish"
    audit.record(tx, origin, action, {"target": seen.target, "forced": force}, now)


def advance(tx: Transaction, seen: Migration, missing: int) -> None:
    """Record that `seen.destination` is complete, unless the state has changed meanwhile."""
    if current(tx, seen.cluster) != seen:
        return
    if seen.state == "copying":
        _put(tx, msgspec.structs.replace(seen, state="copied", missing=missing))
    else:
        _end(tx, seen)


def _put(tx: Transaction, migration: Migration) -> None:
    tx.put(Setting(name=MIGRATION, value=msgspec.json.encode(migration)))


def _end(tx: Transaction, migration: Migration) -> None:
    tx.delete(Setting(name=MIGRATION, value=b""))
    if migration.destination == "local":
        voters = storage_locations.recorded(tx, migration.cluster)
        local = dict.fromkeys(voters, storage_locations.LOCAL)
        storage_locations.replace(tx, migration.cluster, local)
