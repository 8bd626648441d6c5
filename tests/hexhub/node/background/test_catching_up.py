"""A returning voter serves its old tables only if it has no leader."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from hexhub.node.background.catching_up import LEADER_S, LEADERLESS_S, CatchUp

PATHS = ("/health/live", "/health/read", "/health/ready", "/repo/names")
SERVING, REFUSING = [200, 200, 200, 200], [200, 503, 503, 503]


@pytest.fixture
def observe(hub, monkeypatch):
    """Change the node's view of its cluster, and return the statuses of `PATHS`."""
    hub.clock.stop()
    node, catch_up = hub.hub.node, CatchUp(hub.hub)
    seen, status = SimpleNamespace(leader=None, in_sync=False), node.status
    monkeypatch.setattr(node, "status", lambda: replace(status(), leader=seen.leader))
    monkeypatch.setattr(node, "in_sync_within", lambda seconds: seen.in_sync)

    async def observe(after_s=0, at_startup=False, **changed):
        vars(seen).update(changed)
        hub.clock.advance(after_s)
        catch_up.update(at_startup=at_startup)
        return [(await hub.nobody.get(path)).status for path in PATHS]

    return observe


async def test_a_returning_voter_refuses_clients_until_it_is_first_in_sync(observe):
    assert await observe(at_startup=True, leader="hub2") == REFUSING
    assert await observe(600) == REFUSING
    assert await observe(in_sync=True) == SERVING
    assert await observe(600, in_sync=False) == SERVING


async def test_a_lagging_voter_serves_reads_only_without_a_leader(observe):
    assert await observe(at_startup=True) == SERVING
    assert await observe(leader="hub2") == SERVING
    assert await observe(LEADER_S) == REFUSING
    assert await observe(leader=None) == REFUSING
    assert await observe(LEADERLESS_S) == SERVING
