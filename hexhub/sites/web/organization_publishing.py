"""An organization's publishing settings: secret scanning, approvals and retention."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from aiohttp.web import Response, StreamResponse

from hexhub.domain import approvals, publishing_rules, secret_scans
from hexhub.errors import Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Organization
from hexhub.sites.web import (
    form_errors,
    lockouts,
    organization_head,
    pages,
    pending_approvals,
    retention_form,
)
from hexhub.sites.web.account import CONFIRMED, PERSON, forms, text
from hexhub.sites.web.organization_hooks import administered

routes = Routes(forms)

SECRET_SCANS = (
    ("warn", "Warn: publish the release and notify its owners"),
    ("block", "Block: reject the release"),
    ("off", "Off"),
)
APPROVALS = (
    ("0", "None: releases are available immediately"),
    ("1", "1 approval"),
    ("2", "2 approvals"),
)
NO_ERRORS: Mapping[str, str] = {}


async def _page(
    call: Call,
    found: Organization,
    *,
    errors: Mapping[str, str] = NO_ERRORS,
    status: int = 200,
    **more: object,
) -> Response:
    usual = dict(SECRET_SCANS)[call.hub.access_settings.secret_scan]
    with call.hub.store.view() as view:
        rules = publishing_rules.of(view, found.name)
        approvers = approvals.approvers(view, found.name, "")
        marked = list(secret_scans.marked(view, found.name))
        values: dict[str, Any] = retention_form.values(view, found.name) | more
    return pages.page(
        "organization_publishing.html",
        status=status,
        **await organization_head.values(call, found),
        rules=rules,
        secret_scans=(
            ("", f"Hub default ({usual.partition(':')[0].lower()})"),
            *SECRET_SCANS,
        ),
        approvals=APPROVALS,
        approvers=approvers,
        marked=marked,
        errors=errors,
        **values,
    )


@routes.get("/orgs/{name}/publishing", allow=PERSON)
async def show(call: Call) -> StreamResponse:
    """Show the publishing rules and the releases with secret scan findings."""
    return await _page(call, administered(call))


@routes.post("/orgs/{name}/publishing", allow=CONFIRMED)
async def change(call: Call) -> StreamResponse:
    """Save the publishing rules."""
    found = administered(call)
    given = {
        "secret_scan": text(call, "secret_scan") or None,
        "approvals": publishing_rules.number(text(call, "approvals")),
    }
    if "secret_scan_ignore" in call.body:
        given["secret_scan_ignore"] = publishing_rules.patterns(text(call, "secret_scan_ignore"))
    lockouts.check_approvals(call, found.name, "", given["approvals"])
    try:
        rules = await call.hub.store.transact(
            publishing_rules.change, call.origin, found.name, "", given, call.now
        )
    except Invalid as error:
        return await _page(call, found, errors=form_errors.sentences(error.errors), status=422)
    return pages.redirect(
        f"/orgs/{found.name}/publishing", message=pending_approvals.confirmation(rules)
    )


@routes.post("/orgs/{name}/publishing/retention", allow=CONFIRMED)
async def retain(call: Call) -> StreamResponse:
    """Save, preview or remove the organization's retention policy."""
    found = administered(call)
    more = await retention_form.send(call, found.name)
    if more is not None:
        return await _page(call, found, status=422 if more.get("retention_errors") else 200, **more)
    return pages.redirect(f"/orgs/{found.name}/publishing")


@routes.post("/orgs/{name}/publishing/restore", allow=CONFIRMED)
async def restore(call: Call) -> StreamResponse:
    """Restore a release that a retention policy removed."""
    found = administered(call)
    await retention_form.restore(call, found.name, text(call, "package"))
    return pages.redirect(f"/orgs/{found.name}/publishing")
