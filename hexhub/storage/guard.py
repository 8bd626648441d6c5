"""The checks that a storage backend runs before it writes or deletes objects."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Protocol

_scratch: ContextVar[bytes | None] = ContextVar("scratch_object", default=None)


class Policy(Protocol):
    async def register_writer(self) -> None:
        """Record this cluster as a writer before it stores an object."""

    async def require_exclusive(self) -> None:
        """Raise DeletionRefused unless this cluster is the owner and the only writer."""

    async def find_detachment(self) -> str | None:
        """Return why the storage is detached, or None. Raises Unavailable."""
        ...


class Guard:
    """Enforces the ownership policy inside the backend, so that no caller can omit the check.

    Caches and offline copy commands (restore, migrate) have no policy.
    """

    def __init__(self) -> None:
        self.policy: Policy | None = None

    async def before_write(self, checksum: bytes) -> None:
        """Register this cluster as a writer of the storage, except for a scratch object."""
        if self.policy is not None and checksum != _scratch.get():
            await self.policy.register_writer()

    async def before_erase(self, checksum: bytes) -> None:
        """Like `before_sweep`, but always allow erasing a scratch object."""
        if checksum != _scratch.get():
            await self.before_sweep()

    async def before_sweep(self) -> None:
        """Raise DeletionRefused if the ownership policy forbids deleting objects."""
        if self.policy is not None:
            await self.policy.require_exclusive()

    async def find_detachment(self) -> str | None:
        """Return why the storage is detached, or None. Raises Unavailable."""
        return None if self.policy is None else await self.policy.find_detachment()


@contextmanager
def scratch_object(checksum: bytes) -> Iterator[None]:
    """Exempt a test object of random bytes, which no cluster can reference."""
    token = _scratch.set(checksum)
    try:
        yield
    finally:
        _scratch.reset(token)
