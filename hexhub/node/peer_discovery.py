"""Peer discovery, resolution of `name@host` targets, and the cluster port.

Discovery uses `CLUSTER_NODES`, DNS, mDNS and, on one machine, registration files
(`runtime/local/nodes.py`).
"""

from __future__ import annotations

import asyncio
import errno
import importlib
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import structlog

from cluster import ClusterError, addresses_on_disk, members_on_disk
from cluster.discovery import Discovery, Fixed, Peer, Several, is_loopback, split
from hexhub.config import DEFAULT, Config
from hexhub.errors import Invalid
from hexhub.runtime.local import nodes

if TYPE_CHECKING:
    from cluster.discovery.mdns import Mdns

SERVICE = "_hexhub._tcp.local."
DEFAULT_CLUSTER_PORT = 5000
"""CLUSTER_PORT of a node whose PORT is not set."""
FIND_S = 1.5
PORTS_TRIED = 100
UNSPECIFIED = frozenset({"0.0.0.0", "::"})


class LocalNodes:
    """Discovers nodes on this machine through the files in their shared home directory."""

    def __init__(self, home: Path) -> None:
        self._home = home

    async def peers(self) -> list[Peer]:
        """Return the running nodes on this machine that have a cluster port."""
        found = await asyncio.to_thread(nodes.nodes, self._home)
        return [Peer(n.name, n.cluster_host, n.cluster_port) for n in found if n.cluster_port]

    async def close(self) -> None:
        """Do nothing: this discovery method holds no resources."""


class PeerDiscovery:
    """The discovery mechanisms of one node."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._local_nodes = LocalNodes(config.home)
        self._mdns: Mdns | None = None
        self.port = config.cluster_port

    @classmethod
    @asynccontextmanager
    async def open(cls, config: Config) -> AsyncIterator[PeerDiscovery]:
        """Start discovery. The mDNS announcement is slow, so it runs in the background."""
        discovery = cls(config)
        announcing = None
        if discovery._announces:
            announcing = asyncio.create_task(discovery._announce())
        try:
            yield discovery
        finally:
            if announcing is not None:
                announcing.cancel()
                await asyncio.gather(announcing, return_exceptions=True)
            if discovery._mdns is not None:
                await discovery._mdns.close()

    @property
    def _announces(self) -> bool:
        """Whether to use mDNS. On loopback, local files suffice unless clustering is enabled."""
        config = self._config
        wanted = config.clustering_enabled or not is_loopback(config.cluster_advertise)
        return wanted and config.cluster_discovery_type == "mdns"

    async def _announce(self) -> None:
        host, port = advertised_address(self._config)
        try:
            self._mdns = await _listen(host, Peer(self._config.node_name, host, port))
        except OSError as error:
            structlog.get_logger().warning("mDNS is unavailable", reason=str(error))

    @property
    def discovery(self) -> Discovery:
        """The source of candidate members selected by CLUSTER_DISCOVERY_TYPE."""
        config = self._config
        if config.cluster_discovery_type == "nodes":
            return _Listed(self, config.cluster_nodes)
        if config.cluster_discovery_type == "dns" and config.cluster_dns_hostname:
            from cluster.discovery.dns import Dns

            return Dns(config.cluster_dns_hostname, config.cluster_port)
        if is_loopback(config.cluster_advertise):
            return Several([self._local_nodes, _Announced(self)])
        return _Announced(self)

    async def listed(self, members: tuple[str, ...]) -> list[Peer]:
        """Resolve a member list. Unlike `resolve`, it ignores mDNS, which clones also use."""
        return await _Listed(self, members).peers()

    async def announced(self) -> list[Peer]:
        """Return the peers currently announced through mDNS."""
        return await self._mdns.peers() if self._mdns is not None else []

    async def resolve(self, target: str) -> Peer:
        """Resolve `name@host[:port]` to a cluster address. Raises Invalid.

        A missing port is taken from local nodes, then mDNS, then the default.
        """
        try:
            name, host, port = split(target)
        except ValueError as error:
            raise Invalid({"target": str(error)}) from None
        peer = Peer(name, host, DEFAULT_CLUSTER_PORT if port is None else port)
        if port is not None:
            return peer
        for found in (await self.find_local(peer), await self._of_mdns(peer)):
            ports = {each.port for each in found}
            if len(ports) > 1:
                raise Invalid({"target": f"several nodes are named {peer.name}: specify the port"})
            if ports:
                return Peer(peer.name, peer.host, ports.pop())
        return peer

    async def find_local(self, peer: Peer) -> list[Peer]:
        """Return local nodes with the peer's name, if its host is a loopback address."""
        if not is_loopback(peer.host):
            return []
        return [each for each in await self._local_nodes.peers() if each.name == peer.name]

    async def _of_mdns(self, peer: Peer) -> list[Peer]:
        if self._mdns is not None:
            return _best(await self._mdns.find(peer.name, FIND_S), peer.host)
        try:
            mdns = await _listen(peer.host if is_loopback(peer.host) else "", None)
        except OSError:
            return []
        try:
            return _best(await mdns.find(peer.name, FIND_S), peer.host)
        finally:
            await mdns.close()


class _Listed:
    """The peers in CLUSTER_NODES. A missing port is a matching local node's, else this node's."""

    def __init__(self, discovery: PeerDiscovery, texts: tuple[str, ...]) -> None:
        self._discovery = discovery
        self._texts = texts

    async def peers(self) -> list[Peer]:
        return await Fixed([await self._peer(text) for text in self._texts]).peers()

    async def _peer(self, text: str) -> Peer:
        name, host, port = split(text)
        peer = Peer(name, host, self._discovery.port if port is None else port)
        found = [] if port is not None else await self._discovery.find_local(peer)
        return Peer(name, host, found[0].port) if found else peer

    async def close(self) -> None:
        pass


class _Announced:
    def __init__(self, discovery: PeerDiscovery) -> None:
        self._discovery = discovery

    async def peers(self) -> list[Peer]:
        return await self._discovery.announced()

    async def close(self) -> None:
        pass


def advertised_address(config: Config) -> tuple[str, int]:
    """Return the address that peers connect to. A wildcard becomes this machine's host name."""
    host = config.cluster_advertise
    return (socket.gethostname() if host in UNSPECIFIED else host), config.cluster_port


def bind_address(config: Config) -> tuple[str, int]:
    """Return the cluster bind address: CLUSTER_ADVERTISE, or the HTTP host if that is a name."""
    host = config.cluster_advertise
    is_name = not (host in UNSPECIFIED or is_loopback(host) or _is_address(host))
    return (config.host if is_name else host), config.cluster_port


def with_free_cluster_port(config: Config) -> Config:
    """Return the configuration with the next free cluster port if the default one is in use.

    Only a standalone node changes ports. A member keeps the port that its peers have recorded.
    """
    explicit = config.sources.get("cluster_port") != DEFAULT or config.clustering_enabled
    if explicit or _is_free(*bind_address(config)):
        return config
    directory = config.data_dir / "cluster"
    try:
        if len(members_on_disk(directory)) > 1:
            _, port = addresses_on_disk(directory).get(config.node_name, ("", 0))
            return replace(config, cluster_port=port or config.cluster_port)
    except (ClusterError, OSError):
        pass  # no data yet, or an error that startup will report
    for port in range(config.cluster_port + 1, min(config.cluster_port + PORTS_TRIED, 1 << 16)):
        other = replace(config, cluster_port=port)
        if port != config.port and _is_free(*bind_address(other)):
            return other
    return config


def _is_free(host: str, port: int) -> bool:
    """Whether the port is unused. Other bind errors are left for startup to report."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM) as tried:
        tried.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            tried.bind((host, port))
        except OSError as error:
            return error.errno != errno.EADDRINUSE
    return True


def _is_address(host: str) -> bool:
    return ":" in host or host.replace(".", "").isdigit()


async def _listen(address: str, me: Peer | None) -> Mdns:
    """zeroconf is large: imported only here, and off the event loop."""
    module = await asyncio.to_thread(importlib.import_module, "cluster.discovery.mdns")
    found: Mdns = await module.Mdns.open(SERVICE, address or "0.0.0.0", me)
    return found


def _best(found: list[Peer], host: str) -> list[Peer]:
    """Prefer the peers on exactly this host."""
    return [peer for peer in found if peer.host == host] or found
