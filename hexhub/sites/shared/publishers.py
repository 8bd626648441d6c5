"""Trusted publishers as the API and the operator's commands show them."""

from __future__ import annotations

from hexhub.schema import Publisher


def shown(row: Publisher) -> dict[str, object]:
    """A publisher, without what its site adds."""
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
