"""Operations on the data directory of a stopped member."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from cluster.configuration import name_of
from cluster.lock import hold_lock
from cluster.maintenance import recovery
from cluster.maintenance.migrate import check_schema_supported
from cluster.membership.connection_manager import ADDRESSES, AddressBook
from cluster.plan import Plan, plan as build_plan
from cluster.settings import NodeSettings
from cluster.storage.environment import DATA
from cluster.storage.rows import RowReader
from cluster.storage.state import State, open_stopped
from cluster.table import Schema
from cluster.transport.handshake import Address
from cluster.view import View


def restore(directory: Path, snapshot: Path, *, name: str) -> int:
    """Restore a snapshot into a missing or empty directory, as a new single-member cluster.

    Returns the index of its last entry. Raises Damaged or DataInUse.
    """
    return recovery.restore(directory, snapshot, name)


def open_snapshot(folder: Path, schema: Schema) -> State:
    """Open a scratch copy of a snapshot in place, after the checks of `restore` and of a start.

    The folder is no snapshot afterwards. Raises Damaged or SchemaTooNew.
    """
    meta = recovery.verify_snapshot(folder)
    generation = folder / recovery.STATE / "1"
    generation.mkdir(parents=True)
    (folder / meta.file).rename(generation / DATA)
    state = State(generation.parent, map_size=0)
    try:
        recovery.check_entry_version(state.entry_version)
        check_schema_supported(state.read_schema()[0], schema)
    except BaseException:
        state.close()
        raise
    return state


def members_on_disk(directory: Path) -> tuple[str, ...]:
    """The names of all members according to a stopped member's log.

    Raises Damaged or DataInUse.
    """
    with hold_lock(directory):
        return tuple(sorted(map(name_of, recovery.read_configuration(directory).members)))


def replicas_on_disk(directory: Path) -> tuple[str, ...]:
    """The names of the replicas among `members_on_disk`. Raises Damaged or DataInUse."""
    with hold_lock(directory):
        return tuple(sorted(map(name_of, recovery.read_configuration(directory).replicas)))


@contextmanager
def view_on_disk(settings: NodeSettings, schema: Schema) -> Iterator[View]:
    """Read a stopped member's committed rows, without a migration. Raises Damaged or DataInUse."""
    with hold_lock(settings.directory):
        opened = recovery.reconcile(
            settings.directory, settings.name, map_size=settings.map_size, room=settings.room
        )
        with closing(opened), View(opened.state.read, schema) as view:
            check_schema_supported(view.schema_number, schema)
            yield view


@contextmanager
def view_unchanged(directory: Path, schema: Schema) -> Iterator[View]:
    """Like `view_on_disk`, but writes nothing. After a crash, the last writes may be missing."""
    with (
        hold_lock(directory),
        closing(open_stopped(directory / recovery.STATE)) as env,
        View(lambda: RowReader(env), schema) as view,
    ):
        yield view


def addresses_on_disk(directory: Path) -> dict[str, Address]:
    """The last known address of each member, by name."""
    book = AddressBook(directory / ADDRESSES)
    return {name_of(member): where for member, where in book.addresses.items()}


def plan(directory: Path, schema: Schema) -> Plan | None:
    """Preview the upgrade that the next start would perform; None if there is no data.

    Changes nothing. Raises SchemaTooNew when a start would be refused, Damaged, DataInUse.
    """
    if not directory.is_dir():
        return None
    with hold_lock(directory):
        return build_plan(directory, schema)


def recover(directory: Path, *, name: str) -> tuple[int, int]:
    """Turn a stopped member into a new single-member cluster. Returns its last index and term.

    Use this after permanently losing a majority. Writes that only other members stored are lost,
    and those members are rejected if they return. Raises Damaged or DataInUse.
    """
    with hold_lock(directory):
        return recovery.recover(directory, name)
