"""Tables for administrative jobs and batched operations."""

from __future__ import annotations

from datetime import datetime

from cluster import Record
from hexhub.schema.base import Value, schema


class CredentialReference(Value, kw_only=True):
    """The credential that started a job or operation (domain/accounts/continued_access.py).

    `key` is a key's lookup, and `token` the ID of a token that was exchanged for it. Rows that
    release 0.4.0 wrote have no reference.
    """

    key: str | None = None
    token: str | None = None
    session: str | None = None
    session_expires_at: datetime | None = None


@schema.table("jobs", key=("id",))
class Job(Record, kw_only=True):
    """A background job started by an administrator. IDs sort by start time.

    `state` is `running`, `done`, `failed` or `stopped`. Progress is `done` of `total` (None:
    unknown) in `unit`, which is `bytes` or a noun. `said` summarizes the result, and `notes` holds
    progress messages. `seen_at` is the node's last heartbeat. `stop` requests cancellation.

    `key` is a keyed hash of the request that started the job, so that a retry finds it. `command`
    marks an operator request that runs as a job, and `read_only` one that `admin:read` permits.

    `resumable` marks the job of a `PendingOperation`, which outlives its node. `result` is its result as
    JSON.
    """

    id: str
    kind: str
    about: str = ""
    node: str
    by: str = ""
    started_with: CredentialReference | None = None
    state: str = "running"
    done: int = 0
    total: int | None = None
    failed: int = 0
    unit: str = ""
    notes: tuple[str, ...] = ()
    said: str = ""
    stop: bool = False
    stoppable: bool = True
    key: str = ""
    command: bool = False
    read_only: bool = False
    resumable: bool = False
    result: bytes = b""
    started_at: datetime
    seen_at: datetime
    ended_at: datetime | None = None


class Author(Value, kw_only=True):
    """The origin of an operation, as its audit records show it."""

    user: str | None = None
    organization: str | None = None
    operator: bool = False
    credential: str | None = None
    identity: tuple[str | None, str | None] | None = None
    """`AuditRecord.credential` and `AuditRecord.key_name`."""
    ip: str = ""
    user_agent: str = ""


@schema.table("operations", key=("id",))
class PendingOperation(Record, kw_only=True):
    """An unfinished operation (domain/operations/batches.py). `id` is the ID of its job.

    `state` is the encoded operation of this `kind`. `outcome` is the state in which its job will
    end, and `error` the reason if that is not `done`.
    """

    id: str
    kind: str
    state: bytes
    author: Author
    started_with: CredentialReference | None = None
    done: int = 0
    total: int | None = None
    outcome: str = "done"
    error: str = ""
    started_at: datetime
    updated_at: datetime


@schema.table("operation_locks", key=("name",))
class OperationLock(Record, kw_only=True):
    """A name that an unfinished operation holds. Unlike its operation, the row rarely changes."""

    name: str
    operation: str
    description: str
