"""Dry run of the upgrade that the next start would perform on a data directory."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from cluster.configuration import name_of
from cluster.consensus.journal import FORMAT, Journal
from cluster.maintenance import recovery
from cluster.maintenance.migrate import check_schema_supported, pending_steps
from cluster.storage.log_file import Log
from cluster.storage.state import read_state
from cluster.table import Schema


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """An upgrade plan. `format` and `schema` describe the data, `knows_*` this program.

    `migrations` are the schema numbers to migrate to, `indexed` the tables whose indexes changed.
    For either a snapshot of at most `bytes` is taken first.
    """

    format: int
    knows_format: int
    schema: int
    knows_schema: int
    applied: int
    bytes: int
    members: tuple[str, ...]
    migrations: tuple[int, ...]
    indexed: tuple[str, ...]

    @property
    def changes(self) -> bool:
        """Whether the data would be of a newer format or schema."""
        return self.format != self.knows_format or self.migrates

    @property
    def migrates(self) -> bool:
        """Whether rows would be migrated."""
        return bool(self.schema != self.knows_schema or self.indexed)


def plan(directory: Path, schema: Schema) -> Plan | None:
    """Compute the upgrade plan for a data directory; None if it has no data.

    The caller holds the lock of the directory. Raises SchemaTooNew when a
    start would be refused for newer data, Damaged.
    """
    if not (directory / recovery.RAFT).exists():
        return None
    journal = Journal(Log(directory / recovery.RAFT, map_size=1 << 20))
    try:
        identity = journal.identity
        members = journal.configuration_at(journal.last_index).members
    finally:
        journal.close()
    found = read_state(directory / recovery.STATE)
    recovery.check_entry_version(found.entry_version)
    check_schema_supported(found.schema, schema)
    migrations, indexed = pending_steps(found.schema, found.shape, schema)
    return Plan(
        format=identity.format,
        knows_format=FORMAT,
        schema=found.schema,
        knows_schema=schema.number,
        applied=found.applied,
        bytes=found.bytes,
        members=tuple(sorted(map(name_of, members))),
        migrations=migrations,
        indexed=indexed,
    )
