"""Stores and formats secret scan results. Secret values are never stored.

A release counts as not scanned if it has no row, or a row for a different tarball.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import effective_credentials, permissions
from hexhub.domain.catalog import packages
from hexhub.domain.core import audit, audit_params, mail_queue
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.governance import governing_organization
from hexhub.schema import PUBLIC, Package, Release, SecretFinding, SecretScan

LISTED_MAX = 3
SHOWN_LENGTH_MAX = 120
EXEMPT = 'package: [secret_scan: [ignore: ["{file}"]]]'
"""How a mix.exs exempts files."""


class RunningScan:
    """A scan that runs concurrently with a publish. `row` is the result so far."""

    def __init__(self, row: SecretScan) -> None:
        self.row = row


def get_result(view: View, release: Release) -> SecretScan | None:
    """Return a release's scan result, or None if it was not scanned."""
    row = view.get(SecretScan, release.repository, release.package, release.version)
    return row if row is not None and row.checksum == release.outer_checksum else None


def flagged_scans(
    view: View, repository: str | None = None, package: str | None = None
) -> Iterator[SecretScan]:
    """Yield the scans of published releases that have findings or did not complete."""
    if repository is None:
        rows = view.find(SecretScan, "marked")
    else:
        rows = view.scan(SecretScan, repository, *([package] if package is not None else []))
    for row in rows:
        if row.marked:
            release = view.get(Release, row.repository, row.package, row.version)
            if release is not None and release.outer_checksum == row.checksum:
                yield row


def exposed_keys(view: View, now: datetime) -> list[dict[str, str]]:
    """List the keys that a scan found in a published release, and that are still active."""
    found = []
    for row in flagged_scans(view):
        for key in sorted({each.key for each in row.found if each.key}):
            owner, _, name = key.partition("/")
            active = effective_credentials.active_keys(view, owner, now)
            secret = (each for each in active if not permissions.is_url_key(each))
            if any(each.name == name and each.created_at <= row.scanned_at for each in secret):
                release = f"{row.repository}/{row.package} {row.version}"
                found.append({"owner": owner, "name": name, "release": release})
    return found


def save_results(tx: Transaction, rows: Sequence[SecretScan]) -> None:
    """Store changed scan results, skipping releases that were deleted or replaced."""
    for row in rows:
        release = tx.get(Release, row.repository, row.package, row.version)
        if release is None or release.outer_checksum != row.checksum:
            continue
        stored = get_result(tx, release)
        if stored is not None and stored.found and row.why_not and not row.found:
            continue  # A failed rescan does not clear earlier findings.
        if stored is None or msgspec.structs.replace(stored, scanned_at=row.scanned_at) != row:
            tx.put(row)


def publish(
    tx: Transaction,
    origin: Origin,
    package: Package,
    release: Release,
    row: SecretScan,
    now: datetime,
) -> None:
    """Store the scan of a new release, and notify its owners of any findings."""
    save_results(tx, [row])
    if not row.found:
        return
    organization = governing_organization(tx, package.repository, package.name)
    params = audit_params.release(package, release) | {"found": len(row.found)}
    # Not in the package's audit log, which anyone can read for a public package.
    audit.record(tx, origin, "release.secrets", params, now, organization=organization)
    owners = packages.reachable_owners(tx, package.repository, package.name)
    values = {
        "package": package.name,
        "version": release.version,
        "organization": "" if package.repository == PUBLIC else package.repository,
        "found": summarize(row.found),
    }
    mail_queue.queue_for_users(tx, owners or [package.repository], "secrets_found", values, now)


def format_location(finding: SecretFinding) -> str:
    """Format a finding's location, such as `lib/a.ex, line 3`."""
    file = finding.file[-SHOWN_LENGTH_MAX:]
    return f"{file}, line {finding.line}" if finding.line else file


def summarize(found: Sequence[SecretFinding]) -> str:
    """Summarize the first findings by type and location."""
    parts = [f"{each.kind} in {format_location(each)}" for each in found[:LISTED_MAX]]
    more = len(found) - LISTED_MAX
    return "; ".join([*parts, *([f"and {more} more"] if more > 0 else [])])


def blocked_message(found: Sequence[SecretFinding]) -> str:
    """Explain a blocked publish: where the findings are, and what to do."""
    keys = [each for each in found if each.key]
    if keys:
        names = sorted({each.key for each in keys if each.key})[:LISTED_MAX]
        return (
            f"looks like secrets: {summarize(keys)}. Remove the key from these files, and revoke "
            f"{', '.join(names)}. "
            "The rebar3 setup at /setup stores the key outside the project."
        )
    line = EXEMPT.format(file=found[0].file.replace('"', ""))
    return (
        f"looks like secrets: {summarize(found)}. Remove and rotate them. For a false positive, "
        "exempt the file on the package's Manage tab, on the organization's Publishing tab, "
        f"or in mix.exs: {line}"
    )


def serialize(row: SecretScan | None) -> dict[str, object]:
    """Serialize a scan result for the API and the CLI."""
    if row is None:
        empty = {"findings": [], "ignore": [], "ignored": 0, "scanned_at": None}
        return {"state": "not scanned", "reason": None} | empty
    return {
        "state": "not scanned" if row.why_not else "found" if row.found else "clean",
        "reason": row.why_not,
        "findings": [
            {"file": each.file, "line": each.line or None, "kind": each.kind}
            | ({"key": each.key} if each.key else {})
            for each in row.found
        ],
        "ignore": list(row.ignore),
        "ignored": row.ignored,
        "scanned_at": row.scanned_at,
    }
