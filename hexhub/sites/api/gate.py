"""The vulnerability gate: turns the result of a lock file check into an HTTP response."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from typing import Any

from aiohttp.web import Response

from hexhub.actions.projects import lock_reports, projects_json, sarif
from hexhub.actions.projects.lock_reports import LockReport
from hexhub.domain.projects.lock_findings import LEVELS, NO_ACCESS
from hexhub.errors import BadRequest, Invalid
from hexhub.http import parameters, responses
from hexhub.http.call import Call
from hexhub.sites.shared.projects import projects_locks
from hexhub.sites.shared.projects.projects_locks import Upload

FORMATS = ("json", "text", "sarif")
PATH_SIZE_MAX = 500
RETRY_AFTER_S = 30


@dataclass(frozen=True, slots=True)
class GateOptions:
    """`threshold` is the lowest severity that fails the gate; `path` is the lock file's, if given."""

    format: str
    threshold: str | None
    allow_incomplete: bool
    path: str
    third_party: frozenset[str] | None


def parse_options(call: Call) -> GateOptions:
    """Parse the vulnerability gate's options from the query string.

    Raises BadRequest or Invalid, also for a mistake that would disable the gate.
    """
    parameters.reject_near_misses(call, "fail", "allow_incomplete", "third_party", known=("file",))
    format, threshold = call.query.get("format") or "json", call.query.get("fail")
    if format not in FORMATS:
        raise Invalid({"format": f"must be one of {', '.join(FORMATS)}"})
    # An empty value is usually an unset CI variable.
    if threshold is not None and threshold not in LEVELS:
        raise Invalid({"fail": f"must be one of {', '.join(LEVELS)}"})
    if call.query.get("allow_incomplete") == "":
        raise BadRequest("allow_incomplete must be true or false.")
    if len(set(call.request.query.getall("fail", ()))) > 1:
        raise BadRequest("fail is given with different values. Send it once.")
    path = (call.query.get("file") or "").replace("\\", "/")
    if not path.isprintable() or len(path.encode()) > PATH_SIZE_MAX:
        raise BadRequest(f"file must be a path of at most {PATH_SIZE_MAX} bytes.")
    allow_incomplete = parameters.flag(call, "allow_incomplete")
    lists = call.request.query.getall("third_party", ())
    third_party = projects_locks.parse_third_party(",".join(lists)) if lists else None
    path = path and str(PurePosixPath(path))
    return GateOptions(format, threshold, allow_incomplete, path, third_party)


async def respond(
    call: Call, options: GateOptions, report: LockReport, upload: Upload | None = None
) -> Response:
    """Return a lock file report as a JSON, text or SARIF response.

    With a threshold, a failed check is a 422 and an incomplete one a 403 or 503.
    """
    report = replace(report, threshold=options.threshold)
    outcome = report.outcome(options.threshold)
    status, message = 200, ""
    if options.threshold and outcome == "failed":
        status, message = 422, lock_reports.failure_message(report)
    elif options.threshold and report.gaps[NO_ACCESS]:
        # Retrying cannot help, and a job that tolerates outages must still notice a missing key.
        status, message = 403, lock_reports.incomplete_message(report)
    elif options.threshold and any(each.signature_failure for each in report.releases):
        # Unlike an outage, this never ends, so tolerating it would disable the gate.
        status, message = 503, lock_reports.incomplete_message(report)
    elif options.threshold and outcome == "incomplete" and not options.allow_incomplete:
        status, message = 503, lock_reports.incomplete_message(report)
    stored: dict[str, Any] = {}
    notes: list[tuple[str, str]] = []
    if upload is not None:
        stored = projects_json.serialize_branch(call.hub, upload.lock)
        stored["warnings"] = upload.warnings
        notes = [("note", upload.confirmation), *(("warning", each) for each in upload.warnings)]
    if options.format == "json":
        value = stored | await lock_reports.as_json(report, options.threshold)
        value |= {"status": status, "message": message} if message else {}
        response = await responses.large_resource(call, value, status=status)
    elif options.format == "text":
        text = await asyncio.to_thread(lock_reports.as_text, report)
        text += "".join(f"\n{level}: {note}\n" for level, note in notes)
        response = Response(status=status, text=text)
    else:
        path = options.path or report.file
        body = await asyncio.to_thread(sarif.render, report, path, call.hub.url, notes)
        response = Response(
            status=status, body=body, content_type="application/sarif+json", charset="utf-8"
        )
    response.headers["Cache-Control"] = "private, max-age=0"
    response.headers["X-Check-Outcome"] = outcome
    if status == 503:
        response.headers["Retry-After"] = str(RETRY_AFTER_S)
    return response
