"""Serializes trusted publishers for the API and CLI."""

from __future__ import annotations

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
        "created_by": row.created_by,
    }
