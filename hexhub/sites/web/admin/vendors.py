"""The administration page for named upstreams: vendor repositories and hex.pm organizations."""

from __future__ import annotations

from collections.abc import Mapping

from aiohttp.web import Response, StreamResponse

from hexhub.actions.hub_config import upstreams
from hexhub.domain.operations.upstreams import fingerprint
from hexhub.errors import Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.mirror.operator_tasks.repository_check import Outcome
from hexhub.sites.web.admin import pipeline
from hexhub.sites.web.common import edit_forms, form_errors, pages
from hexhub.sites.web.common.form_pipelines import form_text

routes = Routes(pipeline.administration)

PATH = "/admin/vendors"
FIELDS = "name, url=URL, org=Organization, fingerprint, public_key, packages, skip_test"
SECRETS = {"token": "License or API key"}


@routes.get("/vendors", allow=pipeline.READ_ACCESS)
async def index(call: Call) -> StreamResponse:
    """List the named upstreams, and show the form to add one."""
    return _index(call)


def _index(call: Call, errors: Mapping[str, str] = form_errors.NONE) -> Response:
    found = sorted(call.hub.upstreams, key=lambda each: each.row.name)
    return pipeline.page("vendors.html", status=422 if errors else 200, found=found, errors=errors)


@routes.post("/vendors", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Add upstream", fields=FIELDS, secrets=SECRETS)
async def add(call: Call) -> StreamResponse:
    """Test an upstream and add it."""
    name = form_text(call, "name")
    try:
        outcome = await upstreams.add(call.hub, call.origin, name, _request(call))
    except Invalid as error:
        return _index(call, form_errors.field_messages(error.errors))
    return pages.redirect(PATH, message=f"Upstream added: {outcome.message}.")


@routes.get("/vendors/{name}", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """Show an upstream's status and settings."""
    return _detail(call)


def _detail(
    call: Call, errors: Mapping[str, str] = form_errors.NONE, outcome: Outcome | None = None
) -> Response:
    found = upstreams.require(call.hub, call.path["name"])
    return pipeline.page(
        "vendor.html",
        status=422 if errors else 200,
        row=found.row,
        stored=_fields(call),
        circuit=found.mirror.upstream.circuit,
        fingerprint=fingerprint(found.row),
        outcome=outcome,
        errors=errors,
    )


def _fields(call: Call) -> edit_forms.Fields:
    row = upstreams.require(call.hub, call.path["name"]).row
    return {"url": row.url, "org": row.organization, "packages": " ".join(row.packages)}


@routes.post("/vendors/{name}", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Change upstream", fields=FIELDS, secrets=SECRETS)
async def change(call: Call) -> StreamResponse:
    """Test an upstream's new settings and store them."""
    name = call.path["name"]
    edit_forms.merge(call, _fields(call))
    try:
        outcome = await upstreams.change(call.hub, call.origin, name, _request(call))
    except Invalid as error:
        return _detail(call, form_errors.field_messages(error.errors, name="url"))
    return pages.redirect(f"{PATH}/{name}", message=f"Upstream changed: {outcome.message}.")


@routes.post("/vendors/{name}/test", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Test upstream")
async def test(call: Call) -> StreamResponse:
    """Download and verify a release, and show the result."""
    found = upstreams.require(call.hub, call.path["name"])
    return _detail(call, outcome=await call.hub.upstreams.check(found.row, found.key))


@routes.post("/vendors/{name}/remove", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Remove upstream", "Upstream removed.")
async def remove(call: Call) -> StreamResponse:
    """Remove an upstream, its rules and its cached files."""
    await upstreams.remove(call.hub, call.origin, call.path["name"])
    return pages.redirect(PATH)


def _request(call: Call) -> upstreams.Request:
    return upstreams.Request(
        url=form_text(call, "url"),
        organization=form_text(call, "org"),
        public_key=form_text(call, "public_key") or None,
        fingerprint=form_text(call, "fingerprint") or None,
        key=form_text(call, "token") or None,
        packages=tuple(form_text(call, "packages").replace(",", " ").split()),
        skip_test="skip_test" in call.body,
    )
