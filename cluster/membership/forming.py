"""Bootstrap: a node without data joins a cluster, or forms one with other fresh nodes."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter, deque
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final, Protocol

import msgspec

from cluster import markers
from cluster.discovery import Peer
from cluster.errors import DECODE_ERRORS, ClusterError, LinkRefused, NotJoined
from cluster.membership.membership import Membership
from cluster.membership.promises import load_promise, save_promise
from cluster.settings import NodeSettings
from cluster.transport.handshake import Address, Hello, format_address

log = logging.getLogger("cluster.forming")

GATHER_SECONDS: Final = 0.3


class FreshNode(Protocol):
    """A node that is not part of a cluster yet."""

    settings: NodeSettings
    waits_for: str
    lacks: int
    duplicate_name: str

    @property
    def address(self) -> Address:
        """The node's advertised cluster address."""

    @property
    def has_cluster(self) -> bool:
        """Whether the node already belongs to a cluster."""

    async def join(self, target: Address) -> None:
        """Copy the data of the cluster at `target` in order to join it."""

    async def begin(self) -> None:
        """Start Raft, from copied data or as a new single-member cluster."""


async def join_or_form(node: FreshNode, membership: Membership) -> None:
    """Join an existing cluster; else form one once enough fresh nodes have promised."""
    settings = node.settings
    directory, name, expect = settings.directory, settings.name, settings.expect
    discovery, logged = settings.discovery, deque[str](maxlen=4)
    while True:
        peers = [] if discovery is None else await discovery.peers()
        fresh, clusters, unconfirmed = await query_peers(membership, peers, node.address)
        names = sorted({name, *(hello.name for hello, _ in fresh)})
        node.lacks, node.duplicate_name = 0, ""
        if node.has_cluster:
            return
        if reason := _describe_ambiguity(clusters, unconfirmed):  # a join is permanent
            if node.waits_for != reason:
                log.warning("waiting for %s", reason)
            node.waits_for = reason
        elif clusters:
            (member,) = clusters
            node.waits_for = f"the data of the cluster at {format_address(member)}"
            try:
                await node.join(member)
                return
            except (ClusterError, OSError, TimeoutError) as error:
                node.waits_for = f"the cluster at {format_address(member)}: {error}"
                if str(error) not in logged:  # members may refuse with alternating reasons
                    logged.append(str(error))
                    log.warning("failed to join the cluster: %s", error)
        elif settings.replica:
            node.waits_for = "a cluster to join as a replica"
        elif duplicate := _find_duplicate(name, fresh, is_short=len(names) < expect):
            places = [node.address] if duplicate == name else []
            places += [at for hello, at in fresh if hello.name == duplicate]
            reason = (
                f"unique node names, because the nodes at "
                f"{' and '.join(map(format_address, sorted(places)))} are each named {duplicate}"
            )
            if node.waits_for != reason:
                log.warning("waiting for %s: restart them with different names", reason)
            node.waits_for, node.duplicate_name = reason, duplicate
        elif len(names) < expect:
            node.waits_for = f"{expect} fresh nodes, found {', '.join(names)}"
            node.lacks = expect - len(names)
        elif names[0] != name or load_promise(directory) not in (None, name):
            node.waits_for = f"{load_promise(directory) or names[0]} to form the cluster"
        else:
            save_promise(directory, name)
            by_name = {hello.name: address for hello, address in fresh}
            requests = [membership.request_promise(address) for address in by_name.values()]
            answers = await asyncio.gather(*requests, return_exceptions=True)
            if sum(answer is True for answer in answers) >= expect - 1:
                log.info("%s forms the cluster, promised by %s", name, ", ".join(by_name))
                await node.begin()
                return
            node.waits_for = "the promises of other fresh nodes"
        await asyncio.sleep(GATHER_SECONDS)


def _find_duplicate(own: str, fresh: list[tuple[Hello, Address]], *, is_short: bool) -> str:
    """Return a shared name that blocks this node. Enough other names can form a cluster anyway."""
    counts = Counter([own, *(hello.name for hello, _ in fresh)])
    candidates = [own, *sorted(counts)] if is_short else [own]
    return next((name for name in candidates if counts[name] > 1), "")


def _describe_ambiguity(clusters: list[Address], unconfirmed: list[Peer]) -> str:
    """What to wait for if discovery may lead to the wrong cluster; otherwise empty."""
    found = " and ".join(map(format_address, clusters))
    remedy = "limit discovery to the members of one cluster"
    if len(clusters) > 1:
        return (
            f"a single cluster, found different ones at {found}: stop the wrong nodes, or {remedy}"
        )
    if clusters and unconfirmed:
        return (
            f"a response from {', '.join(map(str, unconfirmed))}, because the cluster at {found} "
            f"was created by a node that left theirs: make them reachable, or {remedy}"
        )
    return ""


async def choose_member(membership: Membership, listed: Sequence[Peer], me: Address) -> Peer:
    """Return a member of the only cluster among the listed nodes. Raises NotJoined."""
    _, clusters, former = await query_peers(membership, listed, me, all_former=True)
    found = [next(each for each in listed if (each.host, each.port) == at) for at in clusters]
    if not found:
        raise NotJoined(
            "no listed node responds as a member: check the cluster port and the secret"
        )
    if len(found) > 1:
        raise NotJoined(
            f"{' and '.join(map(str, found))} belong to different clusters: stop the wrong node, "
            "or remove it from the list"
        )
    if former:
        raise NotJoined(
            f"the cluster of {found[0]} was created by a node that left the cluster of "
            f"{', '.join(each.name for each in former)}: start a current member, or join that "
            "node explicitly"
        )
    return found[0]


async def query_peers(
    membership: Membership, peers: Iterable[Peer], me: Address, *, all_former: bool = False
) -> tuple[list[tuple[Hello, Address]], list[Address], list[Peer]]:
    """Query all peers.

    Returns each fresh process once, one member's address per cluster, and the unresponsive peers
    that are known to have been in another cluster. `all_former` adds such peers that respond,
    including this node: losing their data does not make a former member's cluster theirs.

    A cluster without a leader is omitted if another one was restored or recovered from it.
    """
    fresh: dict[tuple[str, str], tuple[Hello, Address]] = {}
    members: dict[str, Address] = {}
    with_leader: dict[str, Address] = {}
    superseded: set[str] = set()
    unresponsive: set[Address] = set()
    former: dict[str, Address] = {}

    async def ask(address: Address) -> None:
        try:
            hello, state = await membership.query_state(address)
        except (OSError, TimeoutError, LinkRefused) as error:
            log.debug("%s:%d: %s", *address, error)
            unresponsive.add(address)
            return
        if hello.process == membership.process:  # this node, under a host name or another address
            return
        if state.fresh:
            key = hello.name, hello.process  # a process may respond at several addresses
            fresh[key] = hello, min(address, fresh[key][1]) if key in fresh else address
        elif state.leader or state.members:
            members[hello.cluster] = address
            superseded.update(hello.ancestors)
            former.update(state.former_peers)
            if state.leader:
                with_leader[hello.cluster] = address

    found = {(peer.host, peer.port): peer for peer in peers if peer.port}
    await asyncio.gather(*(ask(address) for address in sorted(found.keys() - {me})))
    current = {cluster: at for cluster, at in members.items() if cluster not in superseded}
    unconfirmed = [
        found[at]
        for at in sorted(found if all_former else unresponsive)
        if found[at].name in former or at in former.values()
    ]
    return list(fresh.values()), sorted((current | with_leader).values()), unconfirmed


def save_former_peers(directory: Path, peers: dict[str, Address]) -> None:
    """Record the other members of the cluster that this node has left. Raises OSError."""
    markers.write(directory, markers.FORMER_PEERS, msgspec.json.encode(peers).decode())


def load_former_peers(directory: Path) -> dict[str, Address]:
    """The peers that `save_former_peers` recorded. A damaged file must not prevent a start."""
    try:
        content = markers.read(directory, markers.FORMER_PEERS) or "{}"
        return msgspec.json.decode(content, type=dict[str, Address])
    except DECODE_ERRORS:
        return {}
