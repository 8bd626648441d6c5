"""Applies a configuration that is too large for one transaction.

A dry run validates it and yields its steps. These are staged, which has no effect. One transaction
then starts an operation that applies and deletes them, so a crash never leaves the configuration
partly applied.

Staged steps have their webhook secrets encrypted. Every change rewrites its `AppliedPart`, so
activation can refuse steps that another apply has outdated.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import permissions
from hexhub.domain.core import settings
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.budget import Budget
from hexhub.domain.hub_config import applied_files, earlier_applies
from hexhub.domain.hub_config.steps import CurrentItems, Prune, Put, Step
from hexhub.domain.operations import batches
from hexhub.errors import StateConflict
from hexhub.schema import AppliedPart, ApplyStep, OperationLock, User

CHANGES_MAX = 20_000
LOCK = "hub.yaml"
ABANDONED_AFTER = timedelta(hours=1)

_decode = msgspec.msgpack.Decoder(Put | Prune).decode


class Apply(batches.Operation, frozen=True, kw_only=True):
    """Applies the staged steps of `id` in order, or else only deletes them."""

    kind = "apply"
    unit = "change"

    id: str
    generation: bytes
    """Identifies the root secret that encrypts the webhooks among the steps."""
    file: str | None = None
    """The digest of the HEXHUB_APPLY content that the steps come from."""
    discarding: bool = False

    @property
    def about(self) -> str:
        return "hub.yaml"

    @property
    def locks(self) -> tuple[str, ...]:
        return () if self.discarding else (LOCK,)

    def advance(self, tx: Transaction, batch: batches.Batch) -> batches.Operation | batches.Done:
        if self.discarding:
            return self if _delete_steps(tx, batch, self.id) else batches.Done()
        if self.generation != _generation(tx):
            raise StateConflict("the root secret was rotated during the apply: apply it again")
        origin, current, pruning = _with_account(tx, batch.origin), None, False
        for row in batch.take(tx.scan(ApplyStep, self.id)):
            step = _decode(row.step)
            if current is None or pruning != isinstance(step, Prune):
                current, pruning = CurrentItems(tx, whole=False), isinstance(step, Prune)
            # The ID of a publisher or webhook is its creation time.
            step.run(tx, origin, current, batch.now + timedelta(microseconds=batch.done))
            tx.delete(row)
            batch.done += 1
        if batch.has_more:
            return self
        if self.file is not None:
            applied_files.set_unfinished_job(tx, self.file, None)
        return batches.Done("Applied.")

    def count_items(self, view: View) -> int:
        return view.count(ApplyStep, self.id)

    def abort(self) -> batches.Operation | None:
        return None if self.discarding else msgspec.structs.replace(self, discarding=True)

    def is_permitted(self, view: View, actor: Actor, *, operator: bool) -> bool:
        if actor.user and actor.user.admin and permissions.allows(actor, "hub"):
            return True
        return super().is_permitted(view, actor, operator=operator)


def _generation(view: View) -> bytes:
    return hashlib.sha256(settings.get(view, settings.HASHING_KEY) or b"").digest()


def _with_account(view: View, origin: Origin) -> Origin:
    """After the first batch, an origin has only the user's name."""
    user = origin.actor.user and view.get(User, origin.actor.user.username)
    return replace(origin, actor=replace(origin.actor, user=user)) if user else origin


def new_id(token: str, now: datetime) -> str:
    """Return the ID of an apply that is planned now. IDs sort by time."""
    return f"{now:%Y%m%dT%H%M%S}-{token}"


def stage(tx: Transaction, id: str, steps: Sequence[Step], start: int) -> int:
    """Store one batch of steps, from the position `start` on. Returns the next position."""
    at = start
    for at in Budget(tx).take(range(start, len(steps))):
        tx.put(ApplyStep(id=id, n=_number(at), step=msgspec.msgpack.encode(steps[at])))
    return at + 1


def _number(position: int) -> str:
    return f"{position:08d}"


def revision(view: View) -> tuple[int, int]:
    """Return a value that every apply changes, unless it has no effect."""
    return view.revision(AppliedPart)


def activate(
    tx: Transaction,
    origin: Origin,
    id: str,
    count: int,
    now: datetime,
    *,
    planned_at: tuple[int, int],
    file: str | None,
) -> batches.Started:
    """Start to apply `count` steps, planned at this `revision`. Raises StateConflict."""
    require_none(tx)
    tx.count(AppliedPart)  # unlike `revision`, this conflicts with a concurrent apply
    if revision(tx) != planned_at:
        raise StateConflict("another configuration was applied in the meantime: apply it again")
    if tx.count(ApplyStep, id) != count:
        raise StateConflict("storing the configuration took over an hour: apply it again")
    started = batches.start(tx, origin, Apply(id=id, generation=_generation(tx), file=file), now)
    if file is not None:
        applied_files.set_unfinished_job(tx, file, started.job)
    return started


def running_job(view: View) -> str | None:
    """Return the job of the large apply that is in progress, if any."""
    lock = view.get(OperationLock, LOCK)
    return lock.operation if lock else None


def require_none(view: View) -> None:
    """Raise StateConflict while a large apply is in progress."""
    if running_job(view) is not None or earlier_applies.in_progress(view) is not None:
        raise StateConflict("another configuration is being applied: try again in a moment")


def delete_abandoned(tx: Transaction, now: datetime) -> bool:
    """Delete one batch of old steps that were never activated. Returns whether it found any."""
    if earlier_applies.delete_abandoned(tx, now - ABANDONED_AFTER):
        return True
    oldest = next(tx.scan(ApplyStep), None)
    if oldest is None or oldest.id >= new_id("", now - ABANDONED_AFTER) or running_job(tx):
        return False
    _delete_steps(tx, Budget(tx), oldest.id)
    return True


def _delete_steps(tx: Transaction, budget: Budget, id: str) -> bool:
    """Returns whether more remain."""
    for row in budget.take(tx.scan(ApplyStep, id)):
        tx.delete(row)
    return budget.has_more
