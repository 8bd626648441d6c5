"""Parses uploaded archives without blocking the event loop."""

from __future__ import annotations

import asyncio
import mmap
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import TypeVar

from hexhub.domain.catalog import publishing_rules
from hexhub.errors import Invalid, Malformed, NotFound
from hexhub.formats.packages import tarball, tarball_content
from hexhub.formats.packages.tarball import Tarball
from hexhub.http.call import Call
from hexhub.sandbox.inspection.inspector import InspectionResult
from hexhub.sandbox.secret_scan.scanner import ScanResult
from hexhub.sites.api.pipeline import repository
from hexhub.storage import Spooled
from hexhub.storage.damage import Damaged

T = TypeVar("T")


class UploadedPackage:
    """An uploaded package. Authorization needs its metadata, which can be parsed separately.

    Each method raises Invalid for the field `tar`.
    """

    def __init__(self, call: Call, spooled: Spooled) -> None:
        self._call = call
        self._spooled = spooled
        self._inspected: InspectionResult | None = None
        self._inspection_started = False

    @property
    def scanned(self) -> ScanResult | None:
        """The secret scan result, if the package has been scanned."""
        return None if self._inspected is None else self._inspected.scanned

    async def metadata(self) -> Tarball:
        """Return the tarball with at least its metadata parsed. Raises Invalid."""
        inspected = await self._inspect()
        if inspected is None:
            return await parse_in_thread(self._call, self._spooled, tarball.read_metadata)
        if inspected.tarball is None:
            raise Invalid({"tar": str(inspected.problem)})
        return inspected.tarball

    async def parse_all(self) -> Tarball:
        """Parse and validate the whole package."""
        inspected = await self._inspect()
        if inspected is None:
            return await parse_in_thread(self._call, self._spooled, tarball.read)
        if inspected.tarball is None or inspected.problem is not None:
            raise Invalid({"tar": str(inspected.problem)})
        return inspected.tarball

    async def _inspect(self) -> InspectionResult | None:
        """Parse and scan a small package in the worker, so that a burst delays no download.

        Returns None for any other upload. Anonymous callers are rejected after the metadata.
        """
        call, data = self._call, self._spooled.data
        if not self._inspection_started and data and not call.actor.anonymous:
            self._inspection_started = True
            with call.hub.store.view() as view:
                usual = call.hub.access_settings.secret_scan
                # The name is not known yet. If its organization requires a scan, that runs later.
                searched = publishing_rules.secret_scan(view, repository(call), "", usual) != "off"
            if searched:
                self._inspected = await call.hub.sandbox.inspection.read(data)
        return self._inspected


async def find_equivalents(call: Call, spooled: Spooled, checksums: Iterable[bytes]) -> set[bytes]:
    """Return the stored tarballs among `checksums` that have the upload's files and metadata."""

    def compare(stored: bytes) -> bool:
        return tarball_content.has_same_content(stored, spooled.read())

    found, loop = set(), asyncio.get_running_loop()
    for checksum in checksums:
        with suppress(NotFound, Damaged):  # a lost tarball must not prevent its replacement
            stored = await (await call.hub.storage.open(checksum)).read()
            if await loop.run_in_executor(call.hub.files.unpacking, compare, stored):
                found.add(checksum)
    return found


async def parse_in_thread(call: Call, spooled: Spooled, read: Callable[[tarball.Buffer], T]) -> T:
    """Parse a spooled upload on a thread. Raises Invalid for the field `tar`."""

    def run() -> T:
        if spooled.size == 0:
            raise Malformed("empty tarball")
        if spooled.data is not None:
            return read(spooled.data)
        with spooled.path.open("rb") as file:
            data = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
        try:
            return read(data)
        except Malformed as error:
            problem = str(error)  # drop the traceback, whose frames hold views of the mmap
        finally:
            with suppress(BufferError):
                data.close()
        raise Malformed(problem)

    try:
        return await asyncio.get_running_loop().run_in_executor(call.hub.files.unpacking, run)
    except Malformed as error:
        raise Invalid({"tar": str(error)}) from error
