"""An empty node's cluster port is open before it has found out that it is unjoined."""

from functools import partial

import pytest

from cluster.discovery import Peer
from cluster.errors import NotJoined
from hexhub.node import app
from hexhub.node.state_watcher import StateWatcher
from tests.hexhub import hubs
from tests.ports import free_ports


@pytest.mark.release
@pytest.mark.parametrize("is_ring", [False, True])
async def test_no_node_joins_an_empty_node_that_is_starting(tmp_path, monkeypatch, is_ring):
    peers = [Peer(name, "127.0.0.1", port) for name, port in zip("ab", free_ports(2), strict=True)]
    check, refusals = StateWatcher.check_at_startup, []

    def start(peer):
        return hubs.running(
            tmp_path / peer.name,
            node_name=peer.name,
            secret_key_base="the secret that both nodes of this test share",
            cluster_port=str(peer.port),
            cluster_join=",".join(str(each) for each in peers if each != peer or not is_ring),
        )

    async def join_before_the_check(watcher):
        node = first.hub.node
        with pytest.raises(NotJoined) as refusal:
            await (node.join(peers[1]) if is_ring else node.choose_member(peers))
        refusals.append(str(refusal.value))
        await check(watcher)

    monkeypatch.setattr(app, "open_hub", partial(app.open_hub, linked=True))
    async with start(peers[0]) as first:
        monkeypatch.setattr(StateWatcher, "check_at_startup", join_before_the_check)
        async with start(peers[1]) as second:
            assert second.hub.state.current.name == "unjoined"
    assert ("still starting" if is_ring else "no listed node") in refusals[0]
