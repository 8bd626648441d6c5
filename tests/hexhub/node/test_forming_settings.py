"""The members of a new cluster start together, and inherit before they serve a request."""

import asyncio
from contextlib import AsyncExitStack
from functools import partial

import pytest

from hexhub import config
from hexhub.derived.cluster_settings import ClusterSettings
from hexhub.node import app
from tests.hexhub import hubs
from tests.ports import free_ports
from tests.support.clock import ManualClock
from tests.support.polling import PATIENCE_S

pytestmark = pytest.mark.release  # members hold real elections

NAMES = ("hub1", "hub2", "hub3")


async def form(folder, strict, wait_s):
    """Return whether each member accepts basic authentication at the end of its startup."""
    ports = dict(zip(NAMES, free_ports(3), strict=True))
    shared = {
        "SECRET_KEY_BASE": "the secret that all hubs of this test share",
        "SIGNING_KEY_FILE": str(hubs.SIGNING_KEY),
        "UPSTREAM_ENABLED": "false",
        "CLUSTERING_ENABLED": "true",
        "CLUSTER_NODES": ",".join(f"{name}@127.0.0.1:{port}" for name, port in ports.items()),
    }

    async def start(stack, name):
        own = {"NODE_NAME": name, "CLUSTER_PORT": str(ports[name])}
        if name == strict:
            own["BASIC_AUTH"] = "false"
        loaded = config.load(shared | own, checkout=folder)
        config.make_data_dir(loaded)
        clock = ManualClock()
        clock.timings.voter_settings_wait_s = wait_s
        hub = await stack.enter_async_context(app.open_hub(loaded, clock=clock, linked=True))
        basic_auth = hub.basic_auth
        await stack.enter_async_context(hub.tasks.running([hub.settings.task()]))
        return basic_auth

    async with AsyncExitStack() as stack:
        return await asyncio.gather(*map(partial(start, stack), NAMES))


@pytest.mark.parametrize("strict", NAMES)
async def test_no_member_serves_before_the_strict_one_has_published(tmp_path, strict):
    assert await form(tmp_path, strict, PATIENCE_S) == [False, False, False]


async def test_a_voter_that_never_publishes_does_not_prevent_a_start(tmp_path, monkeypatch):
    publish = ClusterSettings._synchronize

    async def publish_except_hub3(settings):
        if settings.member != "hub3":
            await publish(settings)

    monkeypatch.setattr(ClusterSettings, "_synchronize", publish_except_hub3)
    assert await form(tmp_path, "hub3", wait_s=2) == [True, True, False]
