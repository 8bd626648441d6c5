"""Replaces a member's tables and journal with the leader's, and retains the old ones.

The marker file makes each step resumable: request, set aside, copy, catch up. The member keeps its
ID, term and vote, so it cannot vote twice in a term. It has lost entries that it acknowledged, so it
abstains from elections until a lease proves that it has all committed entries again.
"""

from __future__ import annotations

import asyncio
import logging
import shutil
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster import markers
from cluster.consensus.journal import Identity, Journal
from cluster.errors import DECODE_ERRORS, ClusterError, Damaged, NotJoined
from cluster.files import sync_directory
from cluster.maintenance import recovery
from cluster.membership.connection_manager import AddressBook
from cluster.membership.forming import FreshNode
from cluster.membership.membership import Membership
from cluster.settings import NodeSettings
from cluster.storage.log_file import Log
from cluster.transport.handshake import Address, Hello, format_address

log = logging.getLogger("cluster.resync")

MARKER: Final = "resync"
SET_ASIDE: Final = "set-aside"
REASON: Final = "reason"
RETRY_SECONDS: Final = 0.5


class Resync(msgspec.Struct, frozen=True):
    """A resynchronization in progress."""

    reason: str
    identity: Identity
    folder: str
    source: Address | None = None
    term: int = 0
    vote: str | None = None
    replica: bool = False
    copied: bool = False
    """Whether the leader's data is in place, so that only catching up remains."""
    abandon: bool = False
    """Whether the member gives up its cluster for a restored one."""

    def accepts(self, peer: Hello) -> bool:
        """Whether a node's data may replace this member's. A replica may change clusters."""
        cluster = self.identity.cluster
        if self.abandon:
            return is_unrelated_restore(peer, cluster)
        return peer.cluster == cluster or (self.replica and cluster in peer.ancestors)


def is_unrelated_restore(peer: Hello, cluster: str) -> bool:
    """Whether a node's cluster was restored or recovered, and not from `cluster`."""
    return bool(peer.ancestors) and cluster not in (peer.cluster, *peer.ancestors)


def may_follow(settings: NodeSettings, book: AddressBook, address: Address) -> bool:
    """Whether the operator or a member named this address. Any other may be a staging copy's."""
    return not settings.discovers_other_clusters or address in book.addresses.values()


def request(
    directory: Path,
    reason: str,
    identity: Identity | None = None,
    source: Address | None = None,
    *,
    abandon: bool = False,
) -> None:
    """Make the next start resynchronize, preferably from `source`. Raises OSError, Damaged.

    Without `identity`, the journal must be closed and readable.
    """
    if identity is None:
        with closing(_open_journal(directory)) as journal:
            identity = journal.identity
    name = folder = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    while (directory / SET_ASIDE / folder).exists():
        folder = f"{name}-{time.time_ns()}"
    _save(directory, Resync(reason, identity, folder, source, abandon=abandon))


def prepare(directory: Path, *, listens: bool = True) -> Resync | None:
    """At startup, set the data aside if that was requested. Returns the pending resynchronization.

    Raises Damaged, OSError, and NotJoined for a node that cannot connect to others.
    """
    pending = _load(directory)
    if pending is None or pending.copied:
        return pending
    if (directory / recovery.RAFT).exists():
        with closing(_open_journal(directory)) as journal:
            if journal.identity.member != pending.identity.member:  # recovered meanwhile
                finish(directory)
                return None
            members, own = journal.configuration_at(journal.last_index), journal.identity
            replica = own.member in members.replicas or (
                own.joins_as_replica and own.member not in members.voters
            )
            term, vote = journal.getCurrentTerm(), journal.getVotedForNodeId()
        pending = replace(pending, term=term, vote=vote, replica=replica)
    if not listens:
        raise NotJoined(f"start this node to resynchronize it with its cluster: {pending.reason}")
    _save(directory, pending)
    _set_aside(directory, pending)
    return pending


async def copy_from_leader(
    node: FreshNode, membership: Membership, book: AddressBook, pending: Resync
) -> None:
    """Copy the leader's data, retrying until it succeeds, and start the node with it."""
    settings, failure = node.settings, ""
    node.waits_for = waits_for = f"the leader's data, because {pending.reason}"
    while True:
        found = [] if settings.discovery is None else await settings.discovery.peers()
        known = [pending.source, *book.addresses.values(), *((p.host, p.port) for p in found)]
        for address in dict.fromkeys(known):
            if address is None or address == node.address:
                continue
            try:
                peer, _ = await membership.query_state(address)
            except (ClusterError, OSError, TimeoutError):
                continue
            switches = peer.cluster != pending.identity.cluster
            may_be_copy = (switches or peer.member in book.addresses) and not pending.abandon
            if not pending.accepts(peer) or (
                may_be_copy and not may_follow(settings, book, address)
            ):
                continue
            try:
                addresses = await membership.fetch(address, settings.room, replica=pending.replica)
                await asyncio.to_thread(_adopt_identity, settings.directory, pending, peer.cluster)
            except (ClusterError, OSError, TimeoutError) as error:
                node.waits_for = f"{waits_for}; {format_address(address)}: {error}"
                if failure != str(error):
                    failure = str(error)
                    log.warning("resynchronization failed; will retry: %s", error)
                continue
            book.update(addresses)
            await node.begin()
            log.warning("resynchronized with the cluster at %s", format_address(address))
            return
        await asyncio.sleep(RETRY_SECONDS)


def finish(directory: Path) -> None:
    """Record that the member has caught up. Raises OSError."""
    markers.clear(directory, MARKER)


def list_set_aside(directory: Path) -> dict[str, str]:
    """The directories with data that was set aside, and the reason for each."""
    found = {}
    for path in sorted((directory / SET_ASIDE).glob(f"*/{REASON}")):
        with suppress(OSError):  # deleted meanwhile
            found[str(path.parent)] = path.read_text("utf-8", "replace")
    return found


def _set_aside(directory: Path, pending: Resync) -> None:
    target = directory / SET_ASIDE / pending.folder
    shutil.rmtree(directory / recovery.JOINING, ignore_errors=True)  # a copy without our identity
    (directory / recovery.CLOSED).unlink(missing_ok=True)  # it does not describe the new data
    parts = (recovery.SNAPSHOTS, recovery.STATE, recovery.RAFT)
    if not (present := [part for part in parts if (directory / part).is_dir()]):
        return
    target.mkdir(parents=True, exist_ok=True)
    markers.write(target, REASON, pending.reason)
    for part in present:
        (directory / part).rename(target / part)
    for folder in (target, target.parent, directory):
        sync_directory(folder)
    log.warning("moved the tables and the journal to %s: %s", target, pending.reason)


def _adopt_identity(directory: Path, pending: Resync, cluster: str) -> None:
    """Give the staged copy this member's ID, term and vote."""
    with closing(_open_journal(directory / recovery.JOINING)) as journal:
        if journal.identity.cluster != cluster:
            raise NotJoined("the copy came from another cluster")
        journal._update_identity(replace(journal.identity, member=pending.identity.member))
        if cluster == pending.identity.cluster:
            journal.setCurrentTerm(pending.term, pending.vote)
    _save(directory, replace(pending, copied=True))


def _open_journal(directory: Path) -> Journal:
    file = Log(directory / recovery.RAFT, map_size=1 << 20)
    try:
        journal = Journal(file)
        if not len(journal):
            raise Damaged(f"{directory} contains no data from a cluster member")
    except BaseException:
        file.close()
        raise
    return journal


def _load(directory: Path) -> Resync | None:
    content = markers.read(directory, MARKER)
    try:
        return None if content is None else msgspec.json.decode(content, type=Resync)
    except DECODE_ERRORS as error:
        raise Damaged(f"{directory / MARKER} cannot be read: {error}") from None


def _save(directory: Path, pending: Resync) -> None:
    markers.write(directory, MARKER, msgspec.json.encode(pending).decode())
