"""The value and the name of a trusted publisher as an item of hub.yaml."""

from __future__ import annotations

import json
from typing import Any

from msgspec import to_builtins

from hexhub.domain.trusted_publishing.ci_claims import GITHUB
from hexhub.formats.configuration.hub_config_file import Publisher
from hexhub.schema import PUBLIC, Publisher as PublisherRow


def publisher_value(given: Publisher, repository: str) -> Any:
    """Normalize a publisher for comparison by dropping default values."""
    default = [] if repository == PUBLIC else [repository]
    repositories = list(dict.fromkeys(given.repositories or default))
    return to_builtins(
        Publisher(
            issuer=None if given.issuer == GITHUB else given.issuer,
            claims=given.claims,
            workflow=given.workflow or None,
            environment=given.environment or None,
            repositories=None if repositories == default else repositories,
        )
    )


def identity(value: Any) -> str:
    """Return the key of a publisher within its package: all its fields as JSON."""
    return json.dumps(value, sort_keys=True, ensure_ascii=False)


def value_of(row: PublisherRow) -> Any:
    """Return a stored publisher's normalized value."""
    return publisher_value(
        Publisher(
            issuer=row.issuer,
            claims=row.claims,
            workflow=row.workflow,
            environment=row.environment,
            repositories=list(row.fetches),
        ),
        row.repository,
    )


def name_of(row: PublisherRow) -> tuple[str, ...]:
    """Return the name under which hub.yaml manages a stored publisher."""
    return row.repository, row.package, identity(value_of(row))
