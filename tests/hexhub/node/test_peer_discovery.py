"""Peer discovery through settings, local node files, mDNS and the default port."""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster.discovery import Peer
from cluster.discovery.mdns import Mdns
from hexhub.config import Config, load
from hexhub.errors import CannotStart, Invalid
from hexhub.node import peer_discovery
from hexhub.node.peer_discovery import SERVICE, PeerDiscovery, with_free_cluster_port
from hexhub.runtime.local import nodes
from tests.ports import free_ports


def _config(checkout: Path, **settings: str) -> Config:
    return load({"PORT": "4000"} | settings, checkout=checkout)


@pytest.fixture
def announced_node(tmp_path: Path) -> Iterator[None]:
    """A node `b` that runs from this checkout with the cluster port 5501."""
    seen = nodes.announce(
        tmp_path / "data",
        nodes.RunningNode("b", os.getpid(), "127.0.0.1", 4501, "http://h", "/d", "127.0.0.1", 5501),
    )
    assert seen is not None
    yield
    seen.withdraw()


@pytest.mark.usefixtures("announced_node")
async def test_an_explicit_peer_port_is_used(tmp_path: Path) -> None:
    async with PeerDiscovery.open(_config(tmp_path)) as ways:
        assert await ways.resolve("b@127.0.0.1:7") == Peer("b", "127.0.0.1", 7)


@pytest.mark.usefixtures("announced_node")
async def test_a_local_peer_port_is_read_from_its_node_file(tmp_path: Path) -> None:
    async with PeerDiscovery.open(_config(tmp_path)) as ways:
        assert await ways.resolve("b@localhost") == Peer("b", "localhost", 5501)


async def test_a_peer_port_is_resolved_through_mdns(tmp_path: Path) -> None:
    elsewhere = await Mdns.open(SERVICE, "127.0.0.1", Peer("c", "127.0.0.1", 5502))
    try:
        async with PeerDiscovery.open(_config(tmp_path)) as ways:
            assert await ways.resolve("c@127.0.0.1") == Peer("c", "127.0.0.1", 5502)
    finally:
        await elsewhere.close()


async def test_an_unresolved_peer_uses_the_default_port(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(peer_discovery, "FIND_S", 0.1)
    async with PeerDiscovery.open(_config(tmp_path, PORT="4700")) as ways:
        assert await ways.resolve("nobody@127.0.0.1") == Peer("nobody", "127.0.0.1", 5000)


@pytest.mark.parametrize("target", ["b", "b@", "b@h:0", "b@h h"])
async def test_an_invalid_peer_address_is_rejected(tmp_path: Path, target: str) -> None:
    async with PeerDiscovery.open(_config(tmp_path)) as ways:
        with pytest.raises(Invalid, match="target"):
            await ways.resolve(target)


@pytest.mark.usefixtures("announced_node")
async def test_a_listed_peer_without_a_port_uses_its_node_file_or_the_local_port(
    tmp_path: Path,
) -> None:
    config = _config(tmp_path, CLUSTER_NODES="a@10.0.0.1,b@127.0.0.1,c@10.0.0.3:9")
    async with PeerDiscovery.open(config) as ways:
        assert await ways.discovery.peers() == [
            Peer("a", "10.0.0.1", 5000),
            Peer("b", "127.0.0.1", 5501),
            Peer("c", "10.0.0.3", 9),
        ]


@pytest.mark.usefixtures("announced_node")
async def test_local_peers_are_discovered_from_node_files_by_default(tmp_path: Path) -> None:
    async with PeerDiscovery.open(_config(tmp_path)) as ways:
        assert await ways.discovery.peers() == [Peer("b", "127.0.0.1", 5501)]


async def test_a_clustering_node_announces_itself_through_mdns(tmp_path: Path) -> None:
    config = _config(tmp_path, CLUSTERING_ENABLED="true")
    seen = await Mdns.open(SERVICE, "127.0.0.1")
    try:
        async with PeerDiscovery.open(config) as ways, asyncio.timeout(120):
            me = Peer("hex_hub1", "127.0.0.1", 5000)
            assert await seen.find("hex_hub1", wait_s=60.0) == [me]
            while me not in await ways.discovery.peers():  # noqa: ASYNC110
                await asyncio.sleep(0.05)
    finally:
        await seen.close()


def test_an_advertised_host_name_does_not_change_the_bind_address(tmp_path: Path) -> None:
    config = _config(
        tmp_path, HEXHUB_HOST="0.0.0.0", CLUSTER_ADVERTISE="hub1", HEXHUB_PLAIN_HTTP="true"
    )
    assert peer_discovery.advertised_address(config) == ("hub1", 5000)
    assert peer_discovery.bind_address(config) == ("0.0.0.0", 5000)
    config = _config(tmp_path, CLUSTER_ADVERTISE="10.0.0.1")
    assert (
        peer_discovery.advertised_address(config)
        == peer_discovery.bind_address(config)
        == ("10.0.0.1", 5000)
    )


@pytest.mark.parametrize(
    ("text", "where"),
    [
        ("b@[fd00::1]:5001", Peer("b", "fd00::1", 5001)),
        ("b@[fd00::1]", Peer("b", "fd00::1", 5000)),
        ("b@FD00::1", Peer("b", "fd00::1", 5000)),
        ("b@10.0.0.2:5001", Peer("b", "10.0.0.2", 5001)),
        ("b@hub-2.example.org", Peer("b", "hub-2.example.org", 5000)),
    ],
)
async def test_cluster_nodes_accepts_host_names_ipv4_and_ipv6(
    tmp_path: Path, text: str, where: Peer
) -> None:
    config = _config(tmp_path, CLUSTER_NODES=f"{text}, c@h", NODE_NAME="a")
    async with PeerDiscovery.open(config) as ways:
        assert where in await ways.discovery.peers()


@pytest.mark.parametrize(
    "text", ["b@[fd00::1", "b@[fd00::1]:", "b@[fd00::1]:0", "b@[10.0.0.1]:5000", "b@fd00:::1"]
)
def test_an_incomplete_address_in_cluster_nodes_is_rejected(tmp_path: Path, text: str) -> None:
    with pytest.raises(CannotStart, match="CLUSTER_NODES"):
        _config(tmp_path, CLUSTER_NODES=text)


@pytest.fixture
def taken_port() -> Iterator[int]:
    """The port of another program, whose neighbour is free."""
    (port,) = free_ports(1)
    with socket.create_server(("127.0.0.1", port)):
        yield port


def test_a_single_node_skips_an_occupied_cluster_port(tmp_path: Path, taken_port: int) -> None:
    config = _config(tmp_path, PORT=str(taken_port - 1000))
    assert config.cluster_port == taken_port
    assert with_free_cluster_port(config).cluster_port > taken_port
    for overrides in ({"CLUSTER_PORT": str(taken_port)}, {"CLUSTERING_ENABLED": "true"}):
        config = _config(tmp_path, PORT=str(taken_port - 1000), **overrides)
        assert with_free_cluster_port(config) is config


def test_a_free_cluster_port_is_unchanged(tmp_path: Path) -> None:
    config = _config(tmp_path, PORT=str(free_ports(1)[0] - 1000))
    assert with_free_cluster_port(config) is config


@pytest.mark.parametrize("moved", [0, 5])
def test_a_member_retains_its_recorded_cluster_port(
    tmp_path: Path, taken_port: int, monkeypatch: pytest.MonkeyPatch, moved: int
) -> None:
    config = _config(tmp_path, PORT=str(taken_port - 1000), NODE_NAME="a")
    known = {"a": ("127.0.0.1", taken_port + moved), "b": ("127.0.0.1", 5)}
    monkeypatch.setattr(peer_discovery, "members_on_disk", lambda directory: ("a", "b"))
    monkeypatch.setattr(peer_discovery, "addresses_on_disk", lambda directory: known)
    assert with_free_cluster_port(config).cluster_port == taken_port + moved
