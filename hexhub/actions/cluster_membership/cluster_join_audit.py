"""Records `cluster join` in the audit log of the joined cluster.

Joining discards the node's own tables, and it can write to the new ones only as a member. A file
in the cluster directory carries the request across that restart.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import msgspec

from hexhub.domain.core import audit
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.hub import Hub
from hexhub.runtime.task_runner import Task

FILE = "join-request.json"
POLL_S = 0.1


class JoinRequest(msgspec.Struct, frozen=True):
    """The caller. Its account belonged to the discarded tables, so the record only quotes it."""

    by: str = ""
    ip: str = ""


def _path(hub: Hub) -> Path:
    return hub.node.settings.directory / FILE


async def save(hub: Hub, origin: audit.Origin) -> None:
    """Store the request until this node is a member. Raises OSError."""
    content = msgspec.json.encode(JoinRequest(origin.by, origin.ip))
    await asyncio.to_thread(_path(hub).write_bytes, content)


def tasks(hub: Hub) -> Iterator[Task]:
    """Yield the task that writes the record, if a request is stored."""
    if _path(hub).exists():
        yield Task("join_audit", partial(_record, hub), None)


async def _record(hub: Hub) -> None:
    node, path = hub.node, _path(hub)
    while node.members()[0].role == "joining" or not node.status().quorum:  # noqa: ASYNC110
        await asyncio.sleep(POLL_S)
    if len(node.members()) > 1:
        try:
            request = msgspec.json.decode(
                await asyncio.to_thread(path.read_bytes), type=JoinRequest
            )
        except DECODE_ERRORS:  # truncated by a power loss
            request = JoinRequest()
        params = {
            "member": node.settings.name,
            "role": "replica" if node.replica else "voter",
            "requested_by": request.by,
        }
        origin = audit.Origin(operator=True, ip=request.ip)
        await hub.store.transact(audit.record, origin, "membership.join", params, hub.now())
    await asyncio.to_thread(path.unlink)
