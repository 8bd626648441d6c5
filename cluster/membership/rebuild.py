"""Rebuilds a member's tables from the leader, if the other voters can form a majority."""

from __future__ import annotations

import shutil
from collections.abc import Collection
from contextlib import closing
from pathlib import Path
from typing import Final

from cluster.consensus.journal import Journal
from cluster.errors import Damaged, NotJoined
from cluster.maintenance import recovery
from cluster.membership import resync
from cluster.status import Member
from cluster.storage.log_file import Log

LOST: Final = "its tables were lost: "
REQUESTED: Final = "an operator requested a rebuild"


def after_loss(directory: Path, problem: str, *, listens: bool) -> resync.Resync | None:
    """At startup, set aside the data of a member that cannot rebuild its tables locally.

    Raises Damaged with the way forward, and changes nothing, if no leader can exist without it.
    """
    with closing(Journal(Log(directory / recovery.RAFT, map_size=1 << 20))) as journal:
        voters = journal.configuration_at(journal.last_index).voters
        others = voters - {journal.identity.member}
    if not others:
        raise Damaged(
            f"{problem}. This node is the only voter: restore a backup into an empty data "
            "directory, or recover the cluster from a read replica"
        )
    if 2 * len(others) <= len(voters):
        raise Damaged(
            f"{problem}. The other voter is no majority: recover the cluster from it, then join "
            "this node with an empty data directory"
        )
    if not listens:
        raise Damaged(f"{problem}. Start this node, so that it copies the leader's tables")
    delete_earlier_files(directory)
    resync.request(directory, LOST + problem)
    return resync.prepare(directory)


def delete_earlier_files(directory: Path) -> None:
    """Delete the files that earlier rebuilds set aside. A diverged history is never deleted."""
    for folder, reason in resync.list_set_aside(directory).items():
        if reason.startswith((LOST, REQUESTED)):
            shutil.rmtree(folder)


def require_source(
    members: tuple[Member, ...], differing: Collection[str], unavailable: Collection[str] = ()
) -> None:
    """Raise NotJoined unless the first member can be rebuilt from the others without an outage."""
    own, *others = members
    voters = [member for member in members if not member.replica]
    remaining = {member.name for member in others if member.reachable and not member.replica}
    remaining.difference_update(unavailable)
    if 2 * len(remaining) <= len(voters):
        raise NotJoined(
            f"{own.name} cannot be rebuilt, because the other reachable voters are no majority: "
            "start or add voters, or wait until another rebuild has finished"
        )
    leader = next((member.name for member in others if member.role == "leader"), None)
    if leader in differing:
        raise NotJoined(
            f"{own.name} would copy the tables of the leader {leader}, which no majority has "
            "confirmed: rebuild the leader first, or transfer leadership"
        )
