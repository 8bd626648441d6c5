"""The checks that a storage backend runs before it writes or deletes objects."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Protocol

_scratch: ContextVar[bytes | None] = ContextVar("scratch_object", default=None)


class Policy(Protocol):
    async def register_writer(self) -> None: ...

    async def require_exclusive(self) -> None: ...


class Guard:
    """Enforces the ownership policy inside the backend, so that no caller can omit the check.

    Caches and offline copy commands (restore, migrate) have no policy.
    """

    def __init__(self) -> None:
        self.policy: Policy | None = None

    async def before_write(self, checksum: bytes) -> None:
        if self.policy is not None and checksum != _scratch.get():
            await self.policy.register_writer()

    async def before_erase(self, checksum: bytes) -> None:
        if checksum != _scratch.get():
            await self.before_sweep()

    async def before_sweep(self) -> None:
        if self.policy is not None:
            await self.policy.require_exclusive()


@contextmanager
def scratch_object(checksum: bytes) -> Iterator[None]:
    """Exempt a test object of random bytes, which no cluster can reference."""
    token = _scratch.set(checksum)
    try:
        yield
    finally:
        _scratch.reset(token)
