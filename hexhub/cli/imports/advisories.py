"""Sends the OSV records of a package export to the hub."""

from __future__ import annotations

from collections import defaultdict

from hexhub.cli.framework.node import Failed
from hexhub.cli.imports.report import DIFFERENCE_ADVICE, ImportReport
from hexhub.cli.imports.target import Target
from hexhub.errors import Malformed
from hexhub.formats.advisories import osv


async def import_advisories(
    target: Target, file: str, records: bytes, report: ImportReport, *, dry_run: bool
) -> dict[str, set[str]]:
    """Apply and compare a file's records, and return their IDs by package. Raises Failed."""
    problems: list[str] = []
    ids: dict[str, set[str]] = defaultdict(set)
    try:
        for batch in osv.read_export(records, problems):
            if not dry_run:
                body = {"advisories": [record for record, _ in batch]}
                result = await target.write("advisories", body)
                for id, text in result["differences"].items():
                    report.differences[f"advisory {id}"] = f"{text}: {DIFFERENCE_ADVICE}"
            report.counts["advisories read"] += len(batch)
            for _, entry in batch:
                for one in entry.affected:
                    ids[one.package].add(entry.id)
    except Malformed as error:
        report.skipped[file] = str(error)
    except Failed as error:
        if error.aborts_batch:
            raise
        report.skipped[file] = str(error)
    # Other problems are those of the original record, such as an entry without versions.
    if skipped := [each for each in problems if " skipped: " in each]:
        report.skipped[file] = "; ".join(skipped)
    return ids
