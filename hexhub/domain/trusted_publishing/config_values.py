"""The value and the name of a trusted publisher as an item of hub.yaml."""

from __future__ import annotations

import json
import re
from typing import Any

from msgspec import to_builtins

from hexhub.domain.trusted_publishing.ci_claims import GITHUB
from hexhub.errors import Invalid
from hexhub.formats.configuration.hub_config_file import Publisher
from hexhub.schema import PUBLIC, Account, Publisher as PublisherRow
from hexhub.schema.trusted_publishing import NO_GRANTOR

AUTHORITY = ("owner", "ignore_sso_block", "grantors")
"""The fields that an apply reads only when it creates the publisher."""
USERNAME = re.compile(r"[a-z0-9_.-]{1,255}")


def publisher_value(given: Publisher, repository: str) -> Any:
    """Normalize a publisher for comparison by dropping default values. Raises Invalid."""
    default = [] if repository == PUBLIC else [repository]
    repositories = list(dict.fromkeys(given.repositories or default))
    for name, grantor in (given.grantors or {}).items():
        if name not in repositories:
            raise Invalid({"grantors": f"{name[:100]} is not among the publisher's repositories"})
        account = Account(grantor)
        is_user = USERNAME.fullmatch(account.user or account.admin or "")
        if not is_user and grantor not in (Account.OPERATOR, Account.format_org(name), NO_GRANTOR):
            kinds = f"operator, org:{name[:100]}, user:NAME, admin:NAME or none"
            raise Invalid({"grantors": f"must be {kinds}"})
    return to_builtins(
        Publisher(
            issuer=None if given.issuer == GITHUB else given.issuer,
            claims=given.claims,
            workflow=given.workflow or None,
            environment=given.environment or None,
            repositories=None if repositories == default else repositories,
            owner=given.owner or None,
            ignore_sso_block=given.ignore_sso_block or None,
            grantors=given.grantors or None,
        )
    )


def identity(value: Any) -> str:
    """Return the key of a publisher within its package: its fields as JSON, without authority."""
    fields = {name: each for name, each in value.items() if name not in AUTHORITY}
    return json.dumps(fields, sort_keys=True, ensure_ascii=False)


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


def export_value(row: PublisherRow) -> Any:
    """Return a stored publisher's entry, with its owner and grantors."""
    value = value_of(row)
    # An entry without `repositories` names the package's own, which this publisher may lack.
    grantors = row.grantors or ({} if row.repository == PUBLIC else {row.repository: NO_GRANTOR})
    authority = {
        "owner": row.acts_for,
        "ignore_sso_block": row.ignores_sso_block,
        "grantors": grantors,
    }
    return value | {name: each for name, each in authority.items() if each}


def name_of(row: PublisherRow) -> tuple[str, ...]:
    """Return the name under which hub.yaml manages a stored publisher."""
    return row.repository, row.package, identity(value_of(row))
