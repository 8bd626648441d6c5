"""An organization's publishing settings: secret scanning, approvals and retention."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from aiohttp.web import Response, StreamResponse

from hexhub.derived import table_scans
from hexhub.domain.accounts import approvals_eligibility
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core import governance
from hexhub.domain.publishing import reviewers, secret_scans
from hexhub.errors import Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Organization, PublishingRules
from hexhub.sites.web.common import (
    edit_forms,
    form_errors,
    forms,
    lockouts,
    pages,
    pending_approvals,
    retention_form,
)
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    SIGNED_IN,
    form_pipeline,
    form_text,
)
from hexhub.sites.web.orgs import organization_header
from hexhub.sites.web.orgs.organization_webhooks import require_organization_admin

routes = Routes(form_pipeline)

PAGE = "/orgs/{name}/publishing"
FIELDS = "secret_scan*, approvals, require_ci_mapping, immutable_releases"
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


def stored_fields(rules: PublishingRules) -> edit_forms.Fields:
    """Return the rules as the forms show them."""
    return {
        "secret_scan": rules.secret_scan or "",
        "secret_scan_ignore": "\n".join(rules.secret_scan_ignore),
        "approvals": str(rules.approvals),
        "require_ci_mapping": str(rules.require_ci_mapping).lower(),
        "immutable_releases": str(rules.immutable_releases).lower(),
    }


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
        rules = publishing_rules.get_rules(view, found.name)
        approvers = approvals_eligibility.approvers(view, found.name, "")
        prefixes = governance.key_prefixes(view, found.name)
        marked = [row for prefix in prefixes for row in secret_scans.flagged_scans(view, *prefix)]
        values: dict[str, Any] = retention_form.template_context(view, found.name) | more
    return pages.page(
        "orgs/organization_publishing.html",
        status=status,
        **await organization_header.template_context(call, found),
        rules=rules,
        stored=stored_fields(rules),
        secret_scans=(
            ("", f"Hub default ({usual.partition(':')[0].lower()})"),
            *SECRET_SCANS,
        ),
        approvals=APPROVALS,
        approvers=approvers,
        ci_shortages=await table_scans.read_in_thread(
            call.hub.store, reviewers.find_ci_shortages, found.name
        ),
        marked=marked,
        errors=errors,
        **values,
    )


@routes.get("/orgs/{name}/publishing", allow=SIGNED_IN)
async def show(call: Call) -> StreamResponse:
    """Show the publishing rules and the releases with secret scan findings."""
    return await _page(call, require_organization_admin(call))


@routes.post("/orgs/{name}/publishing", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Save publishing rules", "Publishing rules saved.", FIELDS)
async def change(call: Call) -> StreamResponse:
    """Save the publishing rules."""
    found = require_organization_admin(call)
    with call.hub.store.view() as view:
        changed = edit_forms.merge(
            call, stored_fields(publishing_rules.get_rules(view, found.name))
        )
    given = {
        "secret_scan": form_text(call, "secret_scan") or None,
        "approvals": publishing_rules.parse_approvals(form_text(call, "approvals")),
    }
    if "secret_scan_ignore" in call.body:
        given["secret_scan_ignore"] = publishing_rules.parse_patterns(
            form_text(call, "secret_scan_ignore")
        )
    for name in {"require_ci_mapping", "immutable_releases"}.intersection(call.body):
        given[name] = form_text(call, name) == "true"
    # Saving the unchanged form cancels the votes to lower the approvals.
    given = {name: value for name, value in given.items() if name in (changed or {"approvals"})}
    try:
        rules = await lockouts.transact(
            call, publishing_rules.change, call.origin, found.name, "", given, call.now
        )
    except Invalid as error:
        return await _page(call, found, errors=form_errors.field_messages(error.errors), status=422)
    return pages.redirect(
        f"/orgs/{found.name}/publishing", message=pending_approvals.confirmation(rules)
    )


@routes.post("/orgs/{name}/publishing/retention", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Remove retention policy", "Retention policy removed.", page=PAGE, when="act=remove")
@forms.Form(*retention_form.SAVE, page=PAGE, when="act=save")
@forms.Form("Preview retention policy", fields=retention_form.FIELDS, page=PAGE)
async def update_retention(call: Call) -> StreamResponse:
    """Save, preview or remove the organization's retention policy."""
    found = require_organization_admin(call)
    more = await retention_form.submit(call, found.name)
    if more is not None:
        return await _page(call, found, status=422 if more.get("retention_errors") else 200, **more)
    return pages.redirect(f"/orgs/{found.name}/publishing")


@routes.post("/orgs/{name}/publishing/restore", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Restore release", "Release restored.", "package, version", page=PAGE)
async def restore(call: Call) -> StreamResponse:
    """Restore a release that a retention policy removed."""
    found = require_organization_admin(call)
    await retention_form.restore(call, found.name, form_text(call, "package"))
    return pages.redirect(f"/orgs/{found.name}/publishing")
