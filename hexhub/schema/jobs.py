"""Tables for administrative jobs."""

from __future__ import annotations

from datetime import datetime

from cluster import Record
from hexhub.schema.base import schema


@schema.table("jobs", key=("id",))
class Job(Record, kw_only=True):
    """A background job started by an administrator. IDs sort by start time.

    `state` is `running`, `done`, `failed` or `stopped`. Progress is `done` of `total` (None:
    unknown) in `unit`, which is `bytes` or a noun. `said` summarizes the result, and `notes` holds
    progress messages. `seen_at` is the node's last heartbeat. `stop` requests cancellation.

    `key` is a keyed hash of the request that started the job, so that a retry finds it. `command`
    marks an operator request that runs as a job, and `read_only` one that `admin:read` permits.
    """

    id: str
    kind: str
    about: str = ""
    node: str
    by: str = ""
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
    started_at: datetime
    seen_at: datetime
    ended_at: datetime | None = None
