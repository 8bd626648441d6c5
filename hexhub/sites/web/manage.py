"""Package settings forms: retirement, owners, trusted publishers, approvals and retention."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import wraps

from aiohttp.web import StreamResponse

from hexhub.domain import owners, publishers, publishing_rules, releases, users
from hexhub.errors import Invalid, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Handler, Routes
from hexhub.schema import Organization
from hexhub.sites.web import (
    form_errors,
    lockouts,
    package,
    pages,
    pending_approvals,
    publisher_form,
    retention_form,
    visibility,
)
from hexhub.sites.web.account import CONFIRMED, forms, text

routes = Routes(forms)

PATH = "/manage/{repository}/{name}"


def _named(call: Call) -> tuple[str, str]:
    """Repository and name of the package."""
    return call.path["repository"], call.path["name"]


def _changes(*fields: str) -> Callable[[Callable[[Call], Awaitable[str | None]]], Handler]:
    """Redirect to the package with the handler's message, or show errors at these fields."""

    def declare(change: Callable[[Call], Awaitable[str | None]]) -> Handler:
        @wraps(change)
        async def answered(call: Call) -> StreamResponse:
            try:
                message = await change(call)
            except Invalid as error:
                return await _wrong(call, error, *fields)
            return pages.redirect(_to_package(call), message=message)

        return answered

    return declare


def _to_package(call: Call) -> str:
    """Return the path of the manage tab, or of the package if the owner removed themselves."""
    path = visibility.package_path(*_named(call))
    left = call.route.pattern.endswith("/disown") and text(call, "who") == call.actor.name
    return path if left else f"{path}?show=manage"


@routes.get(PATH + "/{act}", allow=CONFIRMED)
async def back(call: Call) -> StreamResponse:
    """Redirect to the package after reauthentication."""
    return pages.redirect(_to_package(call))


@routes.post(PATH + "/retire", allow=CONFIRMED)
@_changes("version", "reason", "message")
async def retire(call: Call) -> None:
    """Retire a release."""
    why = releases.retirement(text(call, "reason"), text(call, "message") or None)
    await call.hub.store.transact(
        releases.retire, call.origin, *_named(call), text(call, "version"), why, call.now
    )


@routes.post(PATH + "/unretire", allow=CONFIRMED)
@_changes()
async def unretire(call: Call) -> None:
    """Undo a retirement."""
    await call.hub.store.transact(
        releases.unretire, call.origin, *_named(call), text(call, "version"), call.now
    )


@routes.post(PATH + "/owner", allow=CONFIRMED)
@_changes("who", "level")
async def add_owner(call: Call) -> None:
    """Add an owner, or change a level."""
    who, level = text(call, "who"), text(call, "level") or None
    _require_somebody(call, who)
    lockouts.check_owner_level(call, *_named(call), who.lower(), level or "full")
    await call.hub.store.revoke(
        owners.put, call.origin, *_named(call), who, level, transfer=False, now=call.now
    )


@routes.post(PATH + "/disown", allow=CONFIRMED)
@_changes()
async def remove_owner(call: Call) -> None:
    """Remove an owner."""
    lockouts.check_owner_level(call, *_named(call), text(call, "who"), "")
    await call.hub.store.revoke(
        owners.remove, call.origin, *_named(call), text(call, "who"), call.now
    )


@routes.post(PATH + "/publisher", allow=CONFIRMED)
@_changes(*publisher_form.FIELDS)
async def add_publisher(call: Call) -> None:
    """Add a trusted publisher."""
    await publisher_form.add(call, *_named(call))


@routes.post(PATH + "/unpublisher", allow=CONFIRMED)
@_changes()
async def remove_publisher(call: Call) -> None:
    """Remove a trusted publisher."""
    lockouts.check_publisher_removal(call, *_named(call), text(call, "id"))
    await call.hub.store.revoke(
        publishers.remove, call.origin, *_named(call), text(call, "id"), call.now
    )


@routes.post(PATH + "/approvals", allow=CONFIRMED)
@_changes("approvals")
async def approvals(call: Call) -> str:
    """Set the number of required approvals, or vote to lower it."""
    given = {"approvals": publishing_rules.number(text(call, "approvals"))}
    lockouts.check_approvals(call, *_named(call), given["approvals"])
    rules = await call.hub.store.transact(
        publishing_rules.change, call.origin, *_named(call), given, call.now
    )
    return pending_approvals.confirmation(rules)


@routes.post(PATH + "/secret-scan", allow=CONFIRMED)
@_changes("secret_scan_ignore")
async def secret_scan_exemptions(call: Call) -> None:
    """Replace the package's secret scan exemptions."""
    given = {"secret_scan_ignore": publishing_rules.patterns(text(call, "secret_scan_ignore"))}
    await call.hub.store.transact(
        publishing_rules.change, call.origin, *_named(call), given, call.now
    )


@routes.post(PATH + "/retention", allow=CONFIRMED)
async def retain(call: Call) -> StreamResponse:
    """Save, preview or remove the package's retention policy."""
    more = await retention_form.send(call, *_named(call))
    if more is None:
        return pages.redirect(_to_package(call))
    response = await package.shown(call, *_named(call), tab="manage", more=more)
    if more.get("retention_errors"):
        response.set_status(422)
    return response


@routes.post(PATH + "/restore", allow=CONFIRMED)
@_changes()
async def restore(call: Call) -> None:
    """Restore a release that a retention policy removed."""
    await retention_form.restore(call, *_named(call))


@routes.post(PATH + "/trusted-only", allow=CONFIRMED)
@_changes()
async def restrict(call: Call) -> None:
    """Set whether only trusted publishers may publish the package."""
    only = text(call, "only") == "yes"
    await call.hub.store.transact(publishers.restrict, call.origin, *_named(call), only, call.now)


def _require_somebody(call: Call, who: str) -> None:
    """Raise Invalid unless the name or email address belongs to a user or organization."""
    with call.hub.store.view() as view:
        if view.get(Organization, who) is None:
            try:
                users.find_public(view, who)
            except NotFound:
                raise Invalid({"username": "unknown user"}) from None


async def _wrong(call: Call, error: Invalid, *fields: str) -> StreamResponse:
    """Redisplay the form, with errors next to `fields` and any others above it."""
    found = form_errors.sentences(error.errors, username="who", **publisher_form.NAMES)
    response = await package.shown(
        call,
        *_named(call),
        tab="manage",
        wrong=" ".join(said for name, said in found.items() if name not in fields),
        errors={name: said for name, said in found.items() if name in fields},
    )
    response.set_status(422)
    return response
