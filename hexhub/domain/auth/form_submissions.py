"""Marks a web form's submission as spent, in the first transaction that it commits.

A change and its mark are therefore atomic on every member, and a refused form writes nothing.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass

from cluster import Transaction
from hexhub.errors import BadRequest
from hexhub.schema import SpentToken


@dataclass(slots=True)
class Submission:
    """A form that this node is handling."""

    token: SpentToken
    is_own_task: Callable[[], bool]
    """A background task inherits the context of the request that starts it."""
    is_pending: bool = True
    """False after the first commit, and after the request."""


CURRENT: ContextVar[Submission | None] = ContextVar("form_submission", default=None)


def spend(tx: Transaction) -> None:
    """Add the mark to a transaction that writes. Raises BadRequest if another request did so."""
    submission = CURRENT.get()
    if submission is None or not (
        submission.is_pending and submission.is_own_task() and tx.writes()
    ):
        return
    if tx.get(SpentToken, submission.token.id) not in (None, submission.token):
        raise BadRequest("This form was already submitted.")
    tx.put(submission.token)
    tx.after_commit(lambda: setattr(submission, "is_pending", False))
