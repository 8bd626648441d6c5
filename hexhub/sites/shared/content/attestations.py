"""Serves signed provenance attestations."""

from __future__ import annotations

import asyncio

import msgspec
from aiohttp.web import Response

from hexhub.domain.core import provenance
from hexhub.errors import NotFound
from hexhub.hub import Hub
from hexhub.schema import Release


async def attestation_response(hub: Hub, release: Release) -> Response:
    """Return a release's signed attestation. Raises NotFound unless a CI job published it."""
    statement = provenance.statement(release, hub.url)
    if statement is None:
        raise NotFound(f"{release.package} {release.version} was not published by a CI job")
    envelope = await asyncio.to_thread(hub.registry.hosted.attest, statement)
    return Response(
        body=msgspec.json.encode(envelope),
        content_type="application/json",
        headers={"Cache-Control": "private, max-age=60"},
    )
