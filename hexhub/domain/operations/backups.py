"""The result of the last backup of each node, and the lease on incremental backups."""

from __future__ import annotations

from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import settings
from hexhub.errors import StateConflict
from hexhub.schema import Setting

BACKUPS = "backups"
BACKUP_LEASE = "backup_lease"
BACKUP_VOTERS = "backup_voters"
FAILED_VERIFICATIONS = "backup_verifications"
NODES_MAX = FAILURES_MAX = 32
LEASE = timedelta(minutes=2)


class BackupRunning(StateConflict):
    """Another member holds the lease on incremental backups."""


class _Lease(msgspec.Struct, frozen=True):
    token: str
    cluster: str
    node: str
    expires_at: datetime | None


class Outcome(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The result of a backup: `error` is None for a complete one of `size` bytes."""

    at: datetime
    file: str = ""
    size: int = 0
    error: str | None = None
    warning: str | None = None
    """A problem of earlier backups, such as why they were not pruned."""
    omitted: int = 0
    """The number of unreadable cached files."""
    last_success: Outcome | None = None
    """After a failure, the same node's latest complete backup."""
    is_refusal: bool = False
    """Whether the failure lasts only until the hub owns the destination."""

    @property
    def success(self) -> Outcome | None:
        """The node's latest complete backup."""
        return self if self.error is None else self.last_success


def outcomes(view: View) -> dict[str, Outcome]:
    """Return each node's latest backup result, by node name."""
    stored = settings.get(view, BACKUPS)
    return msgspec.json.decode(stored, type=dict[str, Outcome]) if stored else {}


def record_outcome(tx: Transaction, node: str, outcome: Outcome) -> None:
    """Store a node's backup result. Beyond `NODES_MAX` nodes, the oldest results are dropped."""
    known = outcomes(tx)
    if outcome.error is not None and node in known:
        outcome = msgspec.structs.replace(outcome, last_success=known[node].success)
    known[node] = outcome
    newest = sorted(known.items(), key=lambda each: each[1].at)[-NODES_MAX:]
    tx.put(Setting(name=BACKUPS, value=msgspec.json.encode(dict(newest))))


def has_refusal(view: View, node: str) -> bool:
    """Whether a node's latest result is a refusal to use the destination."""
    outcome = outcomes(view).get(node)
    return outcome is not None and outcome.is_refusal


def clear_refusal(tx: Transaction, node: str) -> None:
    """Replace a node's refusal with its latest complete backup, if it has one."""
    if has_refusal(tx, node):
        known = outcomes(tx)
        if success := known.pop(node).success:
            known[node] = success
        tx.put(Setting(name=BACKUPS, value=msgspec.json.encode(known)))


def latest_success(view: View) -> tuple[str, Outcome] | None:
    """Return the latest complete backup, and the node that created it."""
    found = [(node, each.success) for node, each in outcomes(view).items() if each.success]
    return max(found, key=lambda each: each[1].at, default=None)


def failed_verifications(view: View) -> dict[str, str]:
    """Return why each backup failed its last verification, by file name."""
    stored = settings.get(view, FAILED_VERIFICATIONS)
    return msgspec.json.decode(stored, type=dict[str, str]) if stored else {}


def record_verification(tx: Transaction, file: str, error: str | None) -> None:
    """Store the result of a verification. Only the failures of the newest backups are retained."""
    known = failed_verifications(tx) | {file: error or ""}
    failed = sorted(each for each in known.items() if each[1])[-FAILURES_MAX:]
    tx.put(Setting(name=FAILED_VERIFICATIONS, value=msgspec.json.encode(dict(failed))))


def configured_voters(view: View, cluster: str) -> dict[str, bool]:
    """Return whether each voter has the backup settings. Copied tables have their original's row."""
    stored = settings.get(view, BACKUP_VOTERS)
    found = msgspec.json.decode(stored, type=dict[str, dict[str, bool]]) if stored else {}
    return found.get(cluster, {})


def record_settings(
    tx: Transaction, cluster: str, node: str, has_settings: bool, voters: set[str]
) -> None:
    """Record whether a voter has the backup settings.

    A former voter is forgotten only once another has them, so that its departure stays visible.
    """
    known = configured_voters(tx, cluster) | {node: has_settings}
    if has_settings:
        known = {name: each for name, each in known.items() if name in voters}
    tx.put(Setting(name=BACKUP_VOTERS, value=msgspec.json.encode({cluster: known})))


def acquire_lease(
    tx: Transaction, token: str, cluster: str, node: str, now: datetime
) -> str | None:
    """Acquire the lease, and return the previous holder's token. Raises BackupRunning.

    A lease of the same node is from before its restart, and one of another cluster was restored.
    """
    held = _lease(tx)
    expires_at = held.expires_at if held and held.cluster == cluster else None
    # The upper bound keeps a wrong clock from blocking backups.
    if held and held.node != node and expires_at and now < expires_at < now + 5 * LEASE:
        raise BackupRunning(f"a backup is running on {held.node}: try again when it finishes")
    _put_lease(tx, _Lease(token, cluster, node, now + LEASE))
    return held.token if held else None


def renew_lease(tx: Transaction, token: str, expires_at: datetime | None) -> None:
    """Extend the lease, or release it with None. Raises StateConflict if it was taken over."""
    held = _lease(tx)
    if held is None or held.token != token:
        raise StateConflict("the backup was aborted because another member took it over")
    _put_lease(tx, msgspec.structs.replace(held, expires_at=expires_at))


def _lease(view: View) -> _Lease | None:
    stored = settings.get(view, BACKUP_LEASE)
    return msgspec.json.decode(stored, type=_Lease) if stored else None


def _put_lease(tx: Transaction, lease: _Lease) -> None:
    tx.put(Setting(name=BACKUP_LEASE, value=msgspec.json.encode(lease)))
