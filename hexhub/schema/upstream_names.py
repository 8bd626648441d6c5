"""Tables for dependency confusion protection."""

from __future__ import annotations

from datetime import datetime

from cluster import Record
from hexhub.schema.base import schema


@schema.table("reserved_names", key=("pattern",))
class ReservedName(Record, kw_only=True):
    """A pattern, with `*` wildcards, of names that are never requested from the upstream."""

    pattern: str
    created_at: datetime


@schema.table("allowed_names", key=("name", "repository"))
class AllowedName(Record, kw_only=True):
    """The operator's decision about a name that exists both here and at the upstream.

    `wins` selects the package that the public repository serves: `own` or `upstream`.
    """

    name: str
    repository: str
    wins: str = "own"
    created_at: datetime


@schema.table("former_names", key=("name",))
class FormerName(Record, kw_only=True):
    """The name of a hosted package that was removed or reverted.

    `state` is `withheld`, `fork` (the package shadowed an upstream package by an administrator's
    choice) or `served` (the upstream package was already cached before this table existed).
    `clash` and `unchecked_at` are as in `Package`.
    """

    name: str
    repository: str
    state: str = "withheld"
    clash: str = "none"
    unchecked_at: datetime | None = None
    created_at: datetime
