"""Forwards the backup page and its forms to the member whose directory has the archives.

Both nodes run the administration pipeline. Only the member that acts writes the audit record.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from functools import wraps

from aiohttp.web import StreamResponse

from hexhub.domain.operations import backups
from hexhub.errors import NoResponse, NotFound, Unavailable
from hexhub.http import forwarding
from hexhub.http.call import Call
from hexhub.http.routes import Handler
from hexhub.sites.web.common.form_pipelines import form_text

FORWARDED = "X-HexHub-Forwarded"
"""Prevents a loop between members that disagree about the latest backup."""


def find_other_holder(call: Call, listed: Collection[str]) -> str | None:
    """Return the member that ran the latest backup, unless this node can list that backup."""
    hub, status = call.hub, call.hub.node.status()
    if FORWARDED in call.request.headers or (hub.backups and hub.backups.in_bucket):
        return None
    with hub.store.view() as view:
        outcomes = backups.outcomes(view)
        configured = backups.configured_voters(view, status.cluster)
    names = sorted(each.name for each in status.members if configured.get(each.name, True))
    latest = max((n for n in names if n in outcomes), key=lambda n: outcomes[n].at, default=None)
    if latest is None or latest == status.node or outcomes[latest].file in listed:
        return None
    return latest


async def forward_page(call: Call, name: str) -> StreamResponse:
    """Return the member's page. Raises Unavailable."""
    try:
        async with asyncio.timeout(2 * call.hub.timings.backup_listing_s):
            return await forwarding.forward(call, name, {FORWARDED: "1"})
    except (NotFound, Unavailable, NoResponse, TimeoutError) as error:
        raise Unavailable(f"{name} is unreachable") from error


def on_named_member(handler: Handler) -> Handler:
    """Run a form's handler on the member in its `node` field."""

    @wraps(handler)
    async def run(call: Call) -> StreamResponse:
        name = form_text(call, "node")
        if name in ("", call.hub.node.settings.name):
            return await handler(call)
        return await forwarding.forward(call, name)

    return run
