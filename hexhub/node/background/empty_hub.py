"""Moves the members of a hub that formed empty after a disaster into the restored cluster."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from hexhub.actions.node_status import takeovers
from hexhub.backup import copied_tables
from hexhub.config import Config
from hexhub.hub import Hub
from hexhub.runtime.task_runner import Task
from hexhub.schema import empty_node

INTERVAL_S = 3.0
REASON = "its empty hub was replaced by a restored one"


def tasks(hub: Hub, config: Config) -> Iterator[Task]:
    """Yield the task that looks for a restored hub, if this node joins its cluster automatically."""
    if hub.node.clustered and (config.clustering_enabled or config.cluster_join):
        yield Task("restored_hub", partial(join_restored_hub, hub), INTERVAL_S, while_inactive=True)


async def join_restored_hub(hub: Hub) -> None:
    """Set this node's tables aside if its hub is empty, and a restored hub replaces it."""
    node = hub.node
    if hub.state.suspension or not _may_discard_tables(hub):
        return
    with hub.store.view() as view:
        unused = empty_node.may_join_unconfirmed(view)
    # Settings create accounts in an empty hub too, but a hub that only mirrors is in real use.
    replaceable = unused or takeovers.location_to_restore(hub) is not None
    # With CLUSTER_JOIN alone, discovery was not chosen, and may find an unrelated hub.
    replaceable = replaceable and node.settings.clustering
    absent = {member.name for member in node.members() if not member.reachable}
    if not (replaceable or absent):
        return
    for name, address in (await node.find_restored_peers()).items():
        if (replaceable or name in absent) and _may_discard_tables(hub):
            await hub.files.collector.ownership.dissolve()
            await node.resynchronize(REASON, address, abandon=True)
            return


def _may_discard_tables(hub: Hub) -> bool:
    with hub.store.view() as view:
        return empty_node.may_be_replacement(view) and not copied_tables.is_copy(hub.node)
