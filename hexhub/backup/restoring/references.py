"""Finds the objects that a tables-only backup references, but the storage lacks."""

from __future__ import annotations

import tempfile
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import IO

import msgspec

from cluster import View
from hexhub.backup import scratch
from hexhub.domain.core import objects
from hexhub.errors import HubError
from hexhub.runtime.task_runner import describe, for_each

CONCURRENCY = 16
FindMissing = Callable[[list[bytes]], Awaitable[list[bytes]]]


class Reference(msgspec.Struct, frozen=True, array_like=True):
    """A row's reference to an object. The mirror can download one that is not hosted again."""

    checksum: bytes
    label: str
    is_hosted: bool


@dataclass
class Shortfall:
    """The objects that the storage lacks."""

    hosted: set[str] = field(default_factory=set)
    """Their checksums in hex."""
    mirrored: int = 0
    error: str | None = None
    """Why the check is incomplete."""


class References:
    """A backup's references. They are held in a file, because a mirror can have millions."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file

    def collect(self, view: View) -> None:
        """Read the references from the backup's tables. Raises OSError."""
        for table in objects.REFERENCING_TABLES:
            for row in view.scan(table):
                # An imported file, or a release that the upstream removed, counts as hosted.
                is_hosted = objects.is_irreplaceable(row)
                for checksum in objects.required_checksums(row):
                    reference = Reference(checksum, objects.describe(row, checksum), is_hosted)
                    self._file.write(msgspec.json.encode(reference) + b"\n")
        self._file.flush()

    async def check(
        self, find_missing: FindMissing, on_missing: Callable[[Reference], None]
    ) -> Shortfall:
        """Look up every object, and report the hosted ones that are missing to `on_missing`."""
        found = Shortfall()

        async def look_up(line: bytes) -> None:
            reference = msgspec.json.decode(line, type=Reference)
            if not await find_missing([reference.checksum]):
                return
            if reference.is_hosted:
                found.hosted.add(reference.checksum.hex())
                on_missing(reference)
            else:
                found.mirrored += 1

        self._file.seek(0)
        try:
            await for_each(self._file, look_up, CONCURRENCY)
        except (HubError, OSError) as error:  # an outage of the storage must not block a restore
            found.error = describe(error)
        return found


@contextmanager
def temporary() -> Iterator[References]:
    """Yield an empty list of references. Raises OSError."""
    with tempfile.TemporaryFile(dir=scratch.parent()) as file:
        yield References(file)
