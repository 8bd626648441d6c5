"""The administration page for the upstream: status, connection test and cluster-wide settings."""

from __future__ import annotations

from typing import Any

from aiohttp.web import Response, StreamResponse

from hexhub.domain.core import change_notices
from hexhub.domain.operations import mirror_settings
from hexhub.errors import Errors, Invalid, NotFound
from hexhub.formats.configuration import digit_groups
from hexhub.formats.configuration.upstream_options import OPTIONS
from hexhub.formats.text.request_results import REQUEST_RESULTS
from hexhub.health import reports
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.mirror.client.settings import Site
from hexhub.mirror.client.upstream import KEY_COMMAND
from hexhub.mirror.complete.gaps import Cause, Gap
from hexhub.mirror.operator_tasks import trust_report, upstream_check
from hexhub.sites.web.admin import pipeline
from hexhub.sites.web.common import edit_forms, form_errors, lockouts, pages
from hexhub.sites.web.common.form_pipelines import form_text

routes = Routes(pipeline.administration)

SITES: tuple[tuple[Site, str], ...] = (
    ("repo", "Repository"),
    ("api", "API"),
    ("builds", "Hex and rebar3 installers"),
)
COMPLETE_CHOICES = {"on": True, "off": False, "": None}
FAILURES_MAX = 10


@routes.get("/upstream", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """Show the upstream status and settings."""
    return await _page(call)


async def _page(
    call: Call,
    *,
    status: int = 200,
    errors: Errors | None = None,
    trials: list[upstream_check.CheckResult] | None = None,
) -> Response:
    hub = call.hub
    return pipeline.page(
        "upstream.html",
        status=status,
        upstream=state(hub),
        options=OPTIONS,
        stored=_fields(hub),
        errors=errors or {},
        trials=trials,
        failures=await _first_failures(hub),
        configured=hub.registry.settings_override.configured,
        trust=[await trust_report.build(each) for each in hub.upstreams.mirrors()],
    )


def _fields(hub: Hub) -> edit_forms.Fields:
    with hub.store.view() as view:
        current = mirror_settings.current(view)
    return {name: each.format(getattr(current, name)) for name, each in OPTIONS.items()} | {
        "paused": "on" if current.paused else None,
        "complete": {value: text for text, value in COMPLETE_CHOICES.items()}[current.complete],
    }


async def _first_failures(hub: Hub) -> list[Gap]:
    found: list[Gap] = []
    if hub.mirror is not None:
        is_imported = (await hub.mirror.imported.current()).files
        coverage = (hub.mirror.imported if is_imported else hub.mirror.complete).coverage
        async for gap in coverage.exceptions(causes=[Cause.FAILED]):
            found.append(gap)
            if len(found) == FAILURES_MAX:
                break
    return found


def state(hub: Hub) -> dict[str, Any] | None:
    """Return the upstream status on this node, or None if mirroring is disabled."""
    if hub.mirror is None:
        return None
    upstream = hub.mirror.upstream
    circuit, statistics = upstream.circuit, hub.mirror.statistics()
    if hub.registry.settings_override.offline:
        words, mark = "offline mode", "warn"
    elif upstream.settings.key_unknown:
        words, mark = "key unknown", "bad"
    elif upstream.settings.paused:
        words, mark = "paused", "warn"
    elif hub.mirror.signature_failures.lasting():
        words, mark = "bad signature", "bad"
    elif circuit.state == "closed":
        untried = upstream.last_answer is None and circuit.last_error is None
        words, mark = ("no requests yet", "") if untried else ("healthy", "good")
        if circuit.last_error or hub.health.is_failing(reports.UPSTREAM):
            words, mark = "failing", "warn"
    else:
        words, mark = (
            ("unreachable" if circuit.state == "open" else "retrying"),
            "bad",
        )
    return {
        "transfer": hub.mirror.imported.status().summary,
        "sites": [(label, upstream.settings.urls[site]) for site, label in SITES],
        "url": upstream.settings.urls["repo"],
        "words": words,
        "mark": mark,
        "circuit": circuit.state,
        "offline": hub.registry.settings_override.offline,
        "key_unknown": upstream.settings.key_unknown,
        "key_line": KEY_COMMAND,
        "last_answer": upstream.last_answer,
        "last_error": circuit.last_error,
        "results": {
            label: upstream.results[name]
            for name, label in REQUEST_RESULTS.items()
            if upstream.results.get(name)
        },
        "under_way": statistics.under_way,
        "complete": statistics.complete,
    }


@routes.post("/upstream", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Save", "Upstream settings saved.", ", ".join(("paused, complete", *OPTIONS)))
async def update_settings(call: Call) -> StreamResponse:
    """Change the mirror's settings on all nodes. Vendors and sources need no public mirror."""
    changed = edit_forms.merge(call, _fields(call.hub))
    fields = {name: form_text(call, name) for name in OPTIONS}
    selected = form_text(call, "complete")
    try:
        new = mirror_settings.parse_form(
            fields, paused="paused" in call.body, complete=COMPLETE_CHOICES.get(selected)
        )
    except Invalid as error:
        return await _page(call, status=422, errors=error.errors)
    if "complete" not in call.body:  # an incomplete request must not delete the fill's files
        changed.discard("complete")
    own = call.hub.registry.settings_override
    stays_on = own.configured.complete if new.complete is None else new.complete
    if "complete" in changed and own.effective.complete and not stays_on:
        lockouts.confirm_text(
            call, "Turning off the complete mirror deletes the files that only it fetched."
        )
    values = {name: getattr(new, name) for name in changed}
    await call.hub.store.transact(mirror_settings.change, call.origin, values, call.now)
    form_errors.warn_of_digit_groups(*fields.values())
    if problem := digit_groups.find_quota_problem(fields["quota"]):
        change_notices.warn(change_notices.NoticeKind.AMBIGUOUS_NUMBER, problem)
    return pages.redirect("/admin/upstream")


@routes.post("/upstream/test", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Test connection")
async def check_connection(call: Call) -> StreamResponse:
    """Send a request to the upstream now, and show the result."""
    if call.hub.mirror is None:
        raise NotFound
    return await _page(call, trials=await upstream_check.run_checks(call.hub.mirror))
