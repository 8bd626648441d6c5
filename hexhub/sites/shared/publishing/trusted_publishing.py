"""Serializes trusted publishers for the API and CLI."""

from __future__ import annotations

from functools import partial

from hexhub.domain.core.audit import Origin
from hexhub.domain.trusted_publishing import publishers
from hexhub.http.call import Call
from hexhub.schema import Publisher


def serialize(row: Publisher) -> dict[str, object]:
    """Serialize the publisher fields common to the API and CLI."""
    return {
        "id": row.id,
        "repository": row.repository,
        "package": row.package,
        "issuer": row.issuer,
        "claims": row.claims,
        "workflow": row.workflow,
        "environment": row.environment,
        "repositories": list(row.fetches),
        "owner": row.acts_for or None,
        "grantors": row.grantors,
        "created_by": row.created_by,
    }


async def add_publisher(call: Call, origin: Origin, repository: str, package: str) -> Publisher:
    """Add the trusted publisher that an API request's body describes."""
    return await call.hub.store.transact(
        partial(publishers.add, owner=call.body.get("owner")),
        origin,
        repository,
        package,
        call.body.get("issuer"),
        call.body.get("claims"),
        call.body.get("workflow"),
        call.body.get("environment"),
        call.body.get("repositories"),
        call.now,
    )
