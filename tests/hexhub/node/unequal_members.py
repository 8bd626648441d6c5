"""Three voters in this process, whose settings a test changes one member at a time."""

from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from unittest.mock import patch

from hexhub import config
from hexhub.node import app, reloading
from tests.hexhub import hubs
from tests.ports import free_ports
from tests.support.polling import eventually


@asynccontextmanager
async def three_members(folder, own=None):
    """hub1 leads. `own` has each member's further settings, by name."""
    ports, members = free_ports(3), []
    async with AsyncExitStack() as stack:
        stack.enter_context(patch.object(app, "open_hub", partial(app.open_hub, linked=True)))
        for number, port in enumerate(ports, 1):
            name = f"hub{number}"
            running = hubs.running(
                folder / name,
                node_name=name,
                secret_key_base="the secret that all hubs of this test share",
                clustering_enabled="true",
                cluster_expect="1" if number == 1 else "3",
                cluster_port=str(port),
                cluster_nodes=f"hub1@127.0.0.1:{ports[0]}",
                **(own or {}).get(name, {}),
            )
            members.append(await stack.enter_async_context(running))
            await eventually(lambda: all(map(_is_connected, members)))
        yield members
        assert not [fault for each in members for fault in each.faults]


def _is_connected(member):
    node = member.hub.node
    return node.lease_valid() and all(
        each.reachable and each.role != "joining" for each in node.members()
    )


def load(member, settings):
    flags = {name.removeprefix("hexhub_"): value for name, value in settings.items()}
    defaults = {"RATE_LIMITS": "false", "UPSTREAM_ENABLED": "false"}
    return config.load(defaults, flags=flags, checkout=member.folder, check=False)


async def configure(members, *settings):
    """Give each member its settings, and wait until all know them. None leaves a member alone."""
    for member, own in zip(members, settings, strict=True):
        if own is not None:
            reloading.apply(load(member, own), member.hub)
            await member.hub.settings.task().step()
    for member in members:
        await member.hub.store.barrier()
        member.hub.store.notify_subscribers()
