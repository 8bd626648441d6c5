"""A returning voter serves its old tables only if it has no leader."""

import asyncio
from types import SimpleNamespace

import pytest
from aiohttp.test_utils import make_mocked_request

from cluster import NoLeader
from hexhub.node import catching_up
from hexhub.node.not_ready import NotReadyHandler
from tests.support.polling import eventually


@pytest.fixture
def lag(hub, monkeypatch):
    """Makes the hub's barriers time out."""
    state = SimpleNamespace(leader="hub2", is_behind=True, barriers=0)

    async def barrier():
        state.barriers += 1
        if state.is_behind:
            raise NoLeader("timed out")

    with monkeypatch.context() as patch:
        patch.setattr(hub.hub.store, "barrier", barrier)
        patch.setattr(hub.hub.node, "status", lambda: state)
        patch.setattr(catching_up, "LEADERLESS_RETRIES", 0)
        yield state


@pytest.mark.parametrize("change", [{"is_behind": False}, {"leader": None}])
async def test_it_waits_until_it_has_caught_up_or_lost_its_leader(hub, lag, change):
    start = asyncio.create_task(catching_up.catch_up(hub.hub.node, catching_up.wait_until_formed))
    await eventually(lambda: lag.barriers >= 3 or start.done())
    assert not start.done()
    vars(lag).update(change)
    await start


async def test_it_does_not_wait_without_a_leader(hub, lag):
    lag.leader = None
    await catching_up.catch_up(hub.hub.node, catching_up.wait_until_formed)
    assert lag.barriers == 1


async def test_it_is_live_and_refuses_clients_meanwhile(hub):
    handler = NotReadyHandler(hub.hub.node, insider=False, is_returning=True)
    assert (await handler(make_mocked_request("GET", "/health/live"))).status == 200
    for path in ("/health/read", "/health/ready", "/repo/tarballs/pine-1.0.0.tar"):
        response = await handler(make_mocked_request("GET", path))
        assert (response.status, b"catching up" in response.body) == (503, True)
