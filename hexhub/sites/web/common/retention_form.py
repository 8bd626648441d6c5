"""The retention policy form of an organization or a package."""

from __future__ import annotations

from typing import Any

from cluster import View
from hexhub.domain.lifecycle import retention
from hexhub.errors import Invalid
from hexhub.formats.configuration import digit_groups
from hexhub.formats.configuration.durations import describe_duration, parse_duration
from hexhub.http.call import Call
from hexhub.schema import PUBLIC
from hexhub.services.retention import retention as retention_task
from hexhub.sites.web.common import edit_forms, form_errors
from hexhub.sites.web.common.form_pipelines import form_text

ONLY = (("prerelease", "Pre-releases only, such as 1.2.0-dev.7"), ("all", "All releases"))
RESTORABLE_SHOWN = 200
FIELDS = "keep=Releases to keep, keep_days=Days to keep, only=Releases to remove"
SAVE = "Save retention policy", "Retention policy saved.", FIELDS


def template_context(view: View, repository: str, package: str = "") -> dict[str, Any]:
    """Return the template values of the retention section."""
    policy = retention.effective(view, repository, package)
    deletes = policy is not None and policy.only != retention.KEEP_ALL
    inherits = bool(package) and repository != PUBLIC
    restorable = retention.restorable(view, repository, package, limit=RESTORABLE_SHOWN + 1)
    return {
        "retention": retention.describe(view, repository, package)
        | {
            "fields": {
                "keep": str(policy.keep) if policy and deletes else "20",
                "keep_days": str(policy.keep_days) if policy and deletes else "90",
                "only": policy.only if policy and deletes else "prerelease",
            },
            "row": ("Retention", repository, package),
            "parent": ("Package", repository, package) if package else ("Organization", repository),
            "is_package": bool(package),
            "can_inherit": inherits and policy is not None and bool(policy.package),
            "can_keep_all": deletes or (inherits and policy is None),
            "more_restorable": len(restorable) > RESTORABLE_SHOWN,
        },
        "restorable": restorable[:RESTORABLE_SHOWN],
        "restorable_for": retention.RESTORABLE_FOR,
        "only_of": ONLY,
        "going": None,
        "retention_errors": {},
    }


async def submit(call: Call, repository: str, package: str = "") -> dict[str, Any] | None:
    """Handle the form. Returns template values for a preview or errors, None after a change."""
    store, act = call.hub.store, form_text(call, "act")
    if package and act == "keep_all":
        row = retention.build_policy(repository, package, {"only": retention.KEEP_ALL}, call.now)
        await store.transact(retention.put, call.origin, row, call.now)
        return None
    if act in ("inherit", "remove"):
        await store.transact(retention.remove, call.origin, repository, package, call.now)
        return None
    with store.view() as view:
        retention.require_manager(view, call.origin, repository, package)
        saved = template_context(view, repository, package)["retention"]
    edit_forms.merge(call, saved["fields"])
    if problem := digit_groups.find_problem(form_text(call, "keep_days")):
        return {"retention_errors": {"keep_days": problem}}
    days = parse_duration(form_text(call, "keep_days"), "d", bare="d")
    given = {"keep": _number(form_text(call, "keep")), "only": form_text(call, "only")}
    try:
        row = retention.build_policy(repository, package, given | {"keep_days": days}, call.now)
    except Invalid as error:
        errors = form_errors.field_messages(error.errors)
        if days is None:
            errors["keep_days"] = f"must be a duration {describe_duration('d', bare='d')}"
        return {"retention_errors": errors}
    if act != "save":
        return {"going": await retention_task.preview(store, row, call.now)}
    await store.transact(retention.put, call.origin, row, call.now)
    return None


def _number(typed: str) -> object:
    return int(typed) if typed.isascii() and typed.isdigit() and len(typed) < 7 else typed


async def restore(call: Call, repository: str, package: str) -> None:
    """Restore an expired release."""
    await call.hub.store.transact(
        retention.restore,
        call.origin,
        repository,
        package,
        form_text(call, "version"),
        call.hub.admission_settings,
        call.now,
    )
