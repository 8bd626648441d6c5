"""Imports the advisories that `hexhub package export` stores beside a static registry."""

from __future__ import annotations

from pathlib import Path

from hexhub.cli.common.failures import is_unknown_route
from hexhub.cli.framework.node import Failed, Options
from hexhub.cli.imports.report import ImportReport
from hexhub.cli.imports.source import FILE_SIZE_MAX
from hexhub.errors import Malformed
from hexhub.formats.advisories import osv
from hexhub.formats.repository.resource_path import ADVISORIES_FILE

DIFFERENCE_ADVICE = "import its current OSV record on both hubs with `hexhub advisory import`"


def import_advisories(
    options: Options, folder: Path, repository: str, report: ImportReport, *, dry_run: bool
) -> None:
    """Apply the directory's OSV records, if it has any, to `repository`. Raises Failed."""
    path, problems = folder / ADVISORIES_FILE, list[str]()
    if not path.exists():
        return
    try:
        if path.stat().st_size > FILE_SIZE_MAX:
            raise Malformed("too big")
        for batch in osv.read_export(path.read_bytes(), problems):
            if not dry_run:
                body = {"advisories": [record for record, _ in batch]}
                result = options.request(
                    "POST", "/import/advisories", query={"repository": repository}, body=body
                )
                for id, text in result["differences"].items():
                    report.differences[f"advisory {id}"] = f"{text}: {DIFFERENCE_ADVICE}"
            report.counts["advisories read"] += len(batch)
    except (Malformed, OSError) as error:
        report.skipped[ADVISORIES_FILE] = str(error)
    except Failed as error:
        if error.aborts_batch:
            raise
        advice = "upgrade the hub to 0.6.0 or later"
        report.skipped[ADVISORIES_FILE] = advice if is_unknown_route(error) else str(error)
    # Other problems are those of the original record, such as an entry without versions.
    if skipped := [each for each in problems if " skipped: " in each]:
        report.skipped[ADVISORIES_FILE] = "; ".join(skipped)
