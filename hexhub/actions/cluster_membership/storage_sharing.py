"""Reports whether the members share their storage, for health checks and membership changes."""

from __future__ import annotations

from hexhub.errors import StateConflict
from hexhub.hub import Hub
from hexhub.services.object_copying.storage_sharing import MISMATCH, MemberStatus, Problem
from hexhub.storage.backends import layers_of
from hexhub.storage.peers.storage import PeerStorage


def not_ready_reason(hub: Hub) -> str | None:
    """Why this node refuses uploads although its storage is writable, or None."""
    problem = hub.files.migration and hub.files.migration.sharing.problem()
    return problem.reason if problem else None


def mismatch(hub: Hub) -> str | None:
    """The reason to send no reads to this node, whose storage is not the cluster's; or None."""
    problem = hub.files.migration and hub.files.migration.sharing.problem()
    return MISMATCH if problem and problem.reason == MISMATCH and not problem.serves_reads else None


def replicated_disk(hub: Hub) -> PeerStorage | None:
    """The local storage that receives objects from other members, also during a migration."""
    if peers := layers_of(hub.storage).peers:
        return peers
    sharing = hub.files.migration and hub.files.migration.sharing
    return sharing.pair.disk if sharing and sharing.migration else None


def disk_for_member_change(hub: Hub, *, leaving: bool) -> PeerStorage | None:
    """The storage to copy to the new voters; None if a bucket holds every object.

    STORAGE_TYPE is no evidence on a node with other storage than its cluster. Such a node can only
    leave, and raises StateConflict for any other change.
    """
    sharing = hub.files.migration and hub.files.migration.sharing
    if not sharing or not (problem := sharing.problem()):
        return layers_of(hub.storage).peers
    if not leaving:
        raise StateConflict(f"run this command on another member: {problem.message}")
    if migration := sharing.migration:
        on_disks = migration.state == "copying" and migration.source == "local"
        return sharing.pair.disk if on_disks else None
    return sharing.pair.disk if sharing.uses_second() or problem.reason != MISMATCH else None


async def unverified_members(hub: Hub) -> list[MemberStatus]:
    """Test the members, and return those that are not known to share this node's storage.

    A node whose own storage is wrong returns none.
    """
    if hub.files.migration is None:
        return []
    sharing = hub.files.migration.sharing
    if any(each.sharing != "verified" for each in sharing.members()):
        await sharing.check()  # a member that has just joined has no result yet
    if sharing.problem():
        return []
    return [m for m in sharing.members() if m.sharing != "verified"]


def health(hub: Hub) -> dict[str, object]:
    """The fields of the storage part of `/health`. They are public."""
    if hub.files.migration is None:
        return {}
    sharing = hub.files.migration.sharing
    problem, members, migration = sharing.problem(), sharing.members(), sharing.migration
    fields: dict[str, object] = {"migration": migration.state} if migration else {}
    if members or problem:
        fields["sharing"] = _summarize(problem, members)
    if problem:
        fields |= {"ok": False, "problem": problem.message}
    elif others := {each.name: each.detail for each in members if each.sharing == "mismatch"}:
        fields["mismatched_members"] = others
    return fields


async def verify(hub: Hub) -> dict[str, object]:
    """Repeat the test with every member, and return the results."""
    if hub.files.migration is not None:
        await hub.files.migration.sharing.check(again=True)
    return report(hub)


def report(hub: Hub) -> dict[str, object]:
    """Return the results of the last test with each member."""
    if hub.files.migration is None:
        return {"sharing": "verified", "problem": None, "migration": "none", "members": []}
    sharing = hub.files.migration.sharing
    problem, members, migration = sharing.problem(), sharing.members(), sharing.migration
    return {
        "sharing": _summarize(problem, members),
        "problem": problem.message if problem else None,
        "migration": migration.state if migration else "none",
        "members": members,
    }


def _summarize(problem: Problem | None, members: list[MemberStatus]) -> str:
    results = {each.sharing for each in members}
    if problem is not None:
        return "mismatch" if problem.reason == MISMATCH else "unverified"
    if "mismatch" in results:
        return "member mismatch"
    return "unverified" if "unverified" in results else "verified"
