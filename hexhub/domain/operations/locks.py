"""Locks that keep other changes away from the subject of an unfinished operation."""

from __future__ import annotations

from cluster import View
from hexhub.errors import StateConflict
from hexhub.schema import OperationLock


class Locked(StateConflict):
    """An unfinished operation holds a lock that the request needs (409)."""

    def __init__(self, lock: OperationLock) -> None:
        super().__init__(
            f"{lock.description} is still running (job {lock.operation}): "
            "try again when it has finished"
        )
        self.operation = lock.operation


def package(repository: str, name: str) -> str:
    """The lock that orders the operations on a package. Publishing ignores it."""
    return f"package:{repository}/{name}"


def publishing(repository: str, name: str) -> str:
    """The lock that refuses new releases and docs while a name has rows of another package."""
    return f"publishing:{repository}/{name}"


def is_held(view: View, name: str) -> bool:
    """Whether an operation holds this lock."""
    return view.get(OperationLock, name) is not None


def require_free(view: View, *names: str) -> None:
    """Raise Locked if an operation holds one of these locks."""
    for name in names:
        if (lock := view.get(OperationLock, name)) is not None:
            raise Locked(lock)
