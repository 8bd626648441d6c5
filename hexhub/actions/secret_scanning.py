"""Scans an upload for secrets during publishing."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from functools import partial

from hexhub.domain.catalog import publishing_rules
from hexhub.domain.publishing import secret_scans
from hexhub.domain.publishing.candidates import Candidate
from hexhub.domain.publishing.secret_scans import RunningScan
from hexhub.errors import Invalid
from hexhub.formats.crypto.checksum import Buffer
from hexhub.formats.packages import docs_archive
from hexhub.hub import Hub
from hexhub.sandbox.secret_scan.scanner import Pieces, ScanResult
from hexhub.sandbox.secret_scan.search import FileScanner
from hexhub.schema import SecretScan
from hexhub.services.security_checks.secret_scans import (
    stored_findings,
    with_live_keys,
    with_result,
)
from hexhub.storage import Spooled

PIECE = 256 << 10


class ScannedUpload:
    """Scans and stores a tarball concurrently. In `block` mode, the scan must pass first."""

    def __init__(
        self,
        hub: Hub,
        repository: str,
        candidate: Candidate,
        spooled: Spooled,
        account: str,
        scanned: ScanResult | None = None,
        owner: str | None = None,
    ) -> None:
        """`scanned` is an earlier scan of this tarball. `owner` is its future organization."""
        self._hub, self._spooled, self._account = hub, spooled, account
        with hub.store.view() as view:
            self._mode = publishing_rules.secret_scan(
                view, repository, candidate.name, hub.access_settings.secret_scan, owner
            )
            self._ignore = publishing_rules.secret_scan_ignore(view, repository, candidate.name)
            if owner:
                self._ignore += publishing_rules.get_rules(view, owner).secret_scan_ignore
        if self._ignore:
            scanned = None  # That scan ran before the package and its exemptions were known.
        self._scanned = scanned
        self._known = scanned is not None and not scanned.candidates
        # Assume a clean scan, so that the rows are usually prepared only once.
        row = SecretScan(
            repository=repository,
            package=candidate.name,
            version=candidate.version,
            checksum=spooled.checksum,
            scanned_at=hub.now(),
        )
        if scanned is not None and self._known:
            row = with_result(row, scanned, row.scanned_at)
        self.search = RunningScan(row) if self._mode != "off" else None

    async def store(self) -> bool:
        """Store the tarball and run any pending secret scan.

        Returns whether the scan result in `search` changed. Raises Invalid if the scan blocks the
        upload.
        """
        put = self._hub.storage.put
        if self.search is None or self._known:
            self._refuse_secrets()
            await put(self._spooled)
            return False
        before = self.search.row
        with _readable(self._spooled) as pieces:
            scanning = asyncio.create_task(self._scan(self.search, pieces))
            try:
                if self._mode == "block":
                    await scanning
                    self._refuse_secrets()
                await put(self._spooled)
                await scanning
            finally:
                scanning.cancel()
                await asyncio.gather(scanning, return_exceptions=True)
        return self.search.row != before

    def _refuse_secrets(self) -> None:
        if self._mode != "block" or self.search is None:
            return
        row = self.search.row
        if row.found:
            raise Invalid({"files": secret_scans.blocked_message(row.found)})
        if row.why_not:
            advice = "Publish again, or exempt large data files from the scan."
            raise Invalid({"files": f"could not be scanned for secrets: {row.why_not}. {advice}"})

    async def _scan(self, search: RunningScan, pieces: Pieces) -> None:
        hub, size = self._hub, self._spooled.size
        scan_result = self._scanned or await hub.sandbox.secret_scan.scan(
            size, pieces, self._account, self._ignore
        )
        scan_result = await with_live_keys(hub.store, hub.secret_hash, scan_result, hub.now())
        search.row = with_result(search.row, scan_result, search.row.scanned_at)

    def message(self) -> str | None:
        """Return the publisher's warning about possible secrets or a skipped scan, or None."""
        row = self.search.row if self.search is not None else None
        if row is None or not (row.found or row.why_not):
            return None
        if not row.found:
            return f"the files were not scanned for secrets: {row.why_not}"
        return f"possible secrets found: {secret_scans.summarize(row.found)}"


def check_docs(data: Buffer) -> tuple[docs_archive.DocsArchive, ScanResult]:
    """Validate a docs archive, and collect its possible API keys in that pass. Raises Malformed.

    The detection rules do not apply, because documentation is full of example credentials.
    """
    scanner = FileScanner(keys_only=True)
    archive = docs_archive.check(data, scanner.scan_file)
    scanner.finish()
    return archive, ScanResult(candidates=scanner.candidates.by_file)


async def refuse_active_keys(hub: Hub, repository: str, package: str, scanned: ScanResult) -> None:
    """Raise Invalid if a candidate is an active key, unless the package's scan is off."""
    with hub.store.view() as view:
        mode = publishing_rules.secret_scan(
            view, repository, package, hub.access_settings.secret_scan
        )
    if mode == "off":
        return
    scanned = await with_live_keys(hub.store, hub.secret_hash, scanned, hub.now())
    if scanned.found:
        raise Invalid({"files": secret_scans.blocked_message(stored_findings(scanned))})


@contextmanager
def _readable(spooled: Spooled) -> Iterator[Pieces]:
    """Provide a reader for an upload. The file is opened first, because storing moves it."""
    if spooled.data is not None:
        yield partial(_of_bytes, spooled.data)
        return
    descriptor = os.open(spooled.path, os.O_RDONLY)
    try:
        yield partial(_of_file, descriptor, spooled.size)
    finally:
        os.close(descriptor)


async def _of_bytes(data: bytes) -> AsyncIterator[bytes]:
    yield data


async def _of_file(descriptor: int, size: int) -> AsyncIterator[bytes]:
    """Read a file from the start, off the event loop."""
    loop, at = asyncio.get_running_loop(), 0
    while at < size:
        piece = await loop.run_in_executor(None, os.pread, descriptor, PIECE, at)
        if not piece:
            raise OSError("the file was truncated")
        at += len(piece)
        yield piece
