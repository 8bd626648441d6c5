"""Hashes and checks passwords with argon2id, off the event loop and a limited number at a time."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import ParamSpec, TypeVar

from argon2 import PasswordHasher
from argon2.exceptions import InvalidHashError, VerificationError

from hexhub.errors import Unavailable

P = ParamSpec("P")
T = TypeVar("T")

WAITING_MAX = 64
"""Limit on queued and running operations.

Each takes 64 MiB and 0.1 s of CPU time, so an unbounded queue could stall the node.
"""


class Passwords:
    """Hashes and checks passwords. A check takes the same time whether or not the user exists."""

    def __init__(self, *, threads: int = 2) -> None:
        self._hasher = PasswordHasher()
        self._executor = ThreadPoolExecutor(threads, "argon2")
        self._waiting = 0
        self._decoy: str | None = None

    @property
    def waiting(self) -> int:
        """Number of queued and running operations."""
        return self._waiting

    async def hash(self, password: str) -> str:
        """Hash a password with Argon2id and return the PHC string."""
        return await self._run(self._hasher.hash, password)

    async def matches(self, stored: str | None, password: str) -> bool:
        """Verify a password. If `stored` is None, verify a decoy hash so that timing is equal."""
        if self._decoy is None:
            self._decoy = await self.hash("a password that nobody has")
        correct = await self._run(self._verify, stored or self._decoy, password)
        return correct and bool(stored)

    def _verify(self, stored: str, password: str) -> bool:
        try:
            return self._hasher.verify(stored, password)
        except (VerificationError, InvalidHashError):
            return False

    async def _run(self, work: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        if self._waiting >= WAITING_MAX:
            raise Unavailable("too many concurrent sign-ins; try again shortly")
        self._waiting += 1
        try:
            return await asyncio.get_running_loop().run_in_executor(
                self._executor, partial(work, *args, **kwargs)
            )
        finally:
            self._waiting -= 1

    def close(self) -> None:
        """Cancel queued password operations and shut down the executor without waiting."""
        self._executor.shutdown(wait=False, cancel_futures=True)
