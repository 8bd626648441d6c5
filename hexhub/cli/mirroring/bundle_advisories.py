"""The imported advisories in a mirror export. Releases before 0.5.0 ignore this manifest key."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from hexhub.cli.framework.node import Failed, Options
from hexhub.cli.imports.report import DIFFERENCE_ADVICE
from hexhub.cli.mirroring.mirror import file_result
from hexhub.errors import Malformed
from hexhub.formats.advisories import osv

KEY = "advisories"
ROUTE = "/mirror/advisories"


def export_records(options: Options, query: Mapping[str, str]) -> Any:
    """Return an upstream's OSV records. Raises Failed."""
    return options.request("GET", ROUTE, query=query)[KEY]


def import_records(
    options: Options, query: Mapping[str, str], records: object
) -> list[dict[str, Any]]:
    """Import an upstream's OSV records, and return a result for them and for each difference."""
    if not records:
        return []
    changed, problems = 0, list[str]()
    differences: dict[str, str] = {}
    try:
        for batch in osv.read_export(json.dumps(records).encode(), problems):
            body = {KEY: [value for value, _ in batch]}
            result = options.request("POST", ROUTE, query=query, body=body)
            changed += len(result["changed"])
            differences |= result.get("differences", {})
    except Malformed as error:
        return [file_result(KEY, "failed", str(error))]
    except Failed as error:
        if error.aborts_batch:
            raise
        return [file_result(KEY, "failed", str(error))]
    # Other problems are those of the original record, such as an entry without versions.
    if skipped := [each for each in problems if " skipped: " in each]:
        return [file_result(KEY, "failed", skipped[0])]
    return [
        file_result(KEY, "fetched" if changed else "had", ""),
        *(
            file_result(f"{KEY}/{id}", "skipped", f"{text}: {DIFFERENCE_ADVICE}")
            for id, text in differences.items()
        ),
    ]
