"""Marks a web form's submission as spent, in the first transaction that it commits.

A change and its mark are therefore atomic on every member, and a refused form writes nothing.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass, field

from cluster import Record, Transaction
from hexhub.errors import BadRequest
from hexhub.schema import Hook, Invitation, Key, Link, SpentToken, TwoFactor

SECRET_FIELDS: dict[type[Record], str] = {
    Hook: "secrets",
    Invitation: "token_hash",
    Key: "verifier",
    Link: "token_hash",
    TwoFactor: "recovery_hashes",
}
"""The field that changes with the secret, for each table whose secrets a page can show."""


@dataclass(slots=True)
class Submission:
    """A form that this node is handling."""

    token: SpentToken
    is_own_task: Callable[[], bool]
    """A background task inherits the context of the request that starts it."""
    guard: Callable[[Transaction], None]
    """Raises if the first transaction must not commit."""
    secret_rows: list[Record] = field(default_factory=list)
    """The rows of `SECRET_FIELDS` that its transactions have committed."""
    is_pending: bool = True
    """False after the first commit, and after the request."""


CURRENT: ContextVar[Submission | None] = ContextVar("form_submission", default=None)


def spend(tx: Transaction) -> None:
    """Add the mark to a transaction that writes. Raises BadRequest if another request did so."""
    submission = CURRENT.get()
    if submission is None or not (submission.is_own_task() and tx.writes()):
        return
    rows = [new for _, new in tx.changed_rows(SECRET_FIELDS) if new is not None]
    tx.after_commit(lambda: submission.secret_rows.extend(rows))
    if not submission.is_pending:
        return
    if tx.get(SpentToken, submission.token.id) not in (None, submission.token):
        raise BadRequest("This form was already submitted.")
    submission.guard(tx)
    tx.put(submission.token)
    tx.after_commit(lambda: setattr(submission, "is_pending", False))
