"""Tables for declarative configuration (hub.yaml)."""

from __future__ import annotations

from datetime import datetime

from cluster import Record
from hexhub.schema.base import schema


@schema.table("apply_steps", key=("id", "n"))
class ApplyStep(Record, kw_only=True):
    """A planned change of a large apply. `id` starts with the time at which it was planned."""

    id: str
    n: str
    step: bytes


@schema.table("set_up_parts", key=("id", "n"))
class SetUpPart(Record, kw_only=True):
    """An encrypted chunk of a large configuration that a release before 0.4.0 staged."""

    id: str
    n: str
    data: bytes
    created_at: datetime


@schema.table("set_up_changes", key=("id",))
class SetUpChange(Record, kw_only=True):
    """A large apply that a release before 0.4.0 started, with its user and node."""

    id: str
    changes: int
    prune: bool
    username: str | None
    node: str
    moved_at: datetime


@schema.table("applied_files", key=("digest",))
class AppliedFile(Record, kw_only=True):
    """A keyed hash of applied HEXHUB_APPLY content, and the node that applied it."""

    digest: str
    node: str
    applied_at: datetime
    unfinished_job: str | None = None
    """The job of a large apply, until it has applied every change."""


@schema.table("applied_parts", key=("id",))
class AppliedPart(Record, kw_only=True):
    """An item managed by hub.yaml (domain/hub_config/hub_config.py). `id` is a hash of kind and name."""

    id: str
    kind: str
    name: tuple[str, ...]
    applied_at: datetime
    account: str | None = None
    """For a member that the file names by email address: the user who received the role."""
