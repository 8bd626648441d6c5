"""Matches scan results against the hub's API keys, and rescans published releases."""

from __future__ import annotations

import hmac
from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

import msgspec

from hexhub.derived import table_scans
from hexhub.domain.accounts import effective_credentials, permissions
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.publishing import secret_scans
from hexhub.errors import HubError
from hexhub.sandbox.secret_scan.scanner import Finding
from hexhub.schema import Release, SecretFinding, SecretScan
from hexhub.storage.caches.replica_cache import bulk_reads

if TYPE_CHECKING:
    from collections.abc import Callable

    from cluster import Store, View
    from hexhub.sandbox.secret_scan.scanner import Pieces, ScanResult, SecretScanner
    from hexhub.services.jobs.jobs import Progress, Work
    from hexhub.storage import Blob, Storage

BATCH_ROWS = 50
LIVE_KEY = "active API key of this hub"
LIVE_KEYS_MAX = 100


async def with_live_keys(
    store: Store, secret_hash: Callable[[str], str], scanned: ScanResult, now: datetime
) -> ScanResult:
    """Replace a scan's key candidates with findings for those that are active keys, listed first.

    A badge or feed key is no finding, because the hub offers its URL for publication.
    """
    if not scanned.candidates:
        return scanned

    def look_up(view: View) -> list[Finding]:
        found = []
        for file, candidates in scanned.candidates.items():
            for secret, line in candidates.items():
                digest = secret_hash(secret)
                key = effective_credentials.get_key(view, digest[:32])
                if key is None or not hmac.compare_digest(key.verifier, digest[32:]):
                    continue
                if not key.revoked(now) and not permissions.is_url_key(key):
                    found.append(Finding(file, line, LIVE_KEY, f"{key.owner}/{key.name}"))
        return found[:LIVE_KEYS_MAX]

    keys = await table_scans.read_in_thread(store, look_up)
    places = {(each.file, each.line) for each in keys}
    others = (each for each in scanned.found if (each.file, each.line) not in places)
    return replace(scanned, found=(*keys, *others), candidates={})


def row_of(release: Release, result: ScanResult, now: datetime) -> SecretScan:
    """Build the row that stores a release's scan result."""
    return with_result(
        SecretScan(
            repository=release.repository,
            package=release.package,
            version=release.version,
            checksum=release.outer_checksum,
            scanned_at=now,
        ),
        result,
        now,
    )


def stored_findings(result: ScanResult) -> tuple[SecretFinding, ...]:
    """Convert a scan's findings to their stored form."""
    return tuple(
        SecretFinding(file=each.file, line=each.line, kind=each.kind, key=each.key)
        for each in result.found
    )


def with_result(row: SecretScan, result: ScanResult, now: datetime) -> SecretScan:
    """Return a copy of the row with a new scan result."""
    return msgspec.structs.replace(
        row,
        found=stored_findings(result),
        ignore=result.ignore,
        ignored=result.ignored,
        why_not=result.why_not,
        scanned_at=now,
    )


def rescan_job(
    store: Store,
    storage: Storage,
    search: SecretScanner,
    secret_hash: Callable[[str], str],
    now: Callable[[], datetime],
    repository: str | None,
    package: str | None,
) -> Work:
    """Create a job that scans all releases, or those of one repository or package.

    Previously scanned releases are included, because the detection rules may have changed.
    """

    async def work(progress: Progress) -> str:
        wanted: list[Release] = []
        async for rows in table_scans.rows(store, Release):
            wanted += [
                row
                for row in rows
                if repository in (None, row.repository) and package in (None, row.package)
            ]
        progress.set_total(len(wanted))
        marked = undone = 0
        pending: list[SecretScan] = []
        for release in wanted:
            name = f"{release.repository}/{release.package} {release.version}"
            try:
                with bulk_reads():
                    blob = await storage.open(release.outer_checksum)
            except HubError as error:
                undone += 1
                progress.step(failed=True, note=f"{name}: {error}")
                continue
            with store.view() as view:
                ignore = publishing_rules.secret_scan_ignore(
                    view, release.repository, release.package
                )
            scanned = await search.scan(blob.size, _pieces(blob), release.repository, ignore)
            row = row_of(release, await with_live_keys(store, secret_hash, scanned, now()), now())
            marked, undone = marked + bool(row.found), undone + bool(row.why_not)
            note = f"{name}: {secret_scans.summarize(row.found)}" if row.found else ""
            progress.step(failed=row.why_not is not None, note=note)
            pending.append(row)
            if len(pending) >= BATCH_ROWS:
                await store.transact(secret_scans.save_results, pending)
                pending = []
        await store.transact(secret_scans.save_results, pending)
        words = f"Scanned {len(wanted):,}; {marked:,} with possible secrets"
        return f"{words}; {undone:,} could not be scanned." if undone else f"{words}."

    return work


def _pieces(blob: Blob) -> Pieces:
    def pieces() -> AsyncIterator[bytes]:
        return blob.chunks(0, blob.size)

    return pieces
