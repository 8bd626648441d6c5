"""Package settings forms: retirement, blocks, owners, publishers, approvals and retention."""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable
from functools import wraps

from aiohttp.web import StreamResponse

from cluster import Transaction
from hexhub.actions.rules import rule_effects
from hexhub.domain.accounts import permissions, users
from hexhub.domain.catalog import owners, publishing_rules
from hexhub.domain.core import change_notices
from hexhub.domain.core.typed_names import abbreviate
from hexhub.domain.publishing import releases
from hexhub.domain.rules import organization_rules
from hexhub.domain.trusted_publishing import publishers
from hexhub.errors import Forbidden, Invalid, NotFound
from hexhub.formats.text.plurals import pluralize
from hexhub.http.call import Call
from hexhub.http.routes import Handler, Routes
from hexhub.schema import Organization, Owner, Release, Rule
from hexhub.sites.web.common import (
    edit_forms,
    form_errors,
    forms,
    lockouts,
    pages,
    pending_approvals,
    retention_form,
    targets,
    trusted_publishing_form,
)
from hexhub.sites.web.common.form_pipelines import RECENTLY_AUTHENTICATED, form_pipeline, form_text
from hexhub.sites.web.orgs import organization_publishing
from hexhub.sites.web.packages import package

routes = Routes(form_pipeline)

PATH = "/manage/{repository}/{name}"


def _package_key(call: Call) -> tuple[str, str]:
    """Repository and name of the package."""
    return call.path["repository"], call.path["name"]


def _form(
    button: str, confirmation: str, fields: str
) -> Callable[[Callable[[Call], Awaitable[str | None]]], Handler]:
    """Declare a form that redirects to the package with the handler's message, or shows errors."""

    def declare(change: Callable[[Call], Awaitable[str | None]]) -> Handler:
        @forms.Form(button, confirmation, fields, page=_to_package)
        @wraps(change)
        async def answered(call: Call) -> StreamResponse:
            try:
                message = await change(call)
            except Invalid as error:
                return await _render_errors(call, error)
            return pages.redirect(_to_package(call), message=message)

        return answered

    return declare


def _to_package(call: Call) -> str:
    """Return the path of the manage tab, or of the package if the owner removed themselves."""
    left = call.route.pattern.endswith("/disown") and form_text(call, "who") == call.actor.name
    return forms.package_page(call, "" if left else "?show=manage")


@routes.post(PATH + "/retire", allow=RECENTLY_AUTHENTICATED)
@_form("Retire release", "Release retired.", "version, reason, message")
async def retire(call: Call) -> str | None:
    """Retire a release, or after a confirmation all that are not retired yet."""
    why = releases.parse_retirement(form_text(call, "reason"), form_text(call, "message") or None)
    hub, key, version = call.hub, _package_key(call), form_text(call, "version")
    if version == "all":
        count = await _confirm_retirement(call)
        await hub.jobs.operations.run(
            releases.retire_all, call.origin, *key, why, replace=False, now=call.now
        )
        return f"{count} retired."

    def retire_listed(tx: Transaction) -> None:
        before = tx.get(Release, *key, version)
        releases.retire(tx, call.origin, *key, version, why, call.now)
        if before and before.retirement:  # the form lists only the other releases
            raise targets.Outdated

    await hub.store.transact(retire_listed)
    return None


async def _confirm_retirement(call: Call) -> str:
    """Return the number of confirmed releases. The question is repeated if they have changed."""
    repository, name = _package_key(call)
    with call.hub.store.view() as view:
        permissions.require_owner(view, call.actor, repository, name, "maintainer")
    listed = (await call.hub.releases.get(repository, name)).all
    if not (versions := [each.version for each in listed if not each.retirement]):
        raise targets.Outdated
    count = pluralize(len(versions), "release")
    field = f"confirm_{hashlib.sha256(' '.join(versions).encode()).hexdigest()[:16]}"
    if field not in call.body:
        question = f"This retires {count} of {name}: {abbreviate(versions)}."
        advice = "A retirement is undone one release at a time."
        raise lockouts.ConfirmationRequired(question, advice, field=field, button=f"Retire {count}")
    return count


@routes.post(PATH + "/unretire", allow=RECENTLY_AUTHENTICATED)
@_form("Unretire {version}", "Release {version} is no longer retired.", "version=")
async def unretire(call: Call) -> None:
    """Undo a retirement."""
    await call.hub.store.transact(
        releases.unretire, call.origin, *_package_key(call), form_text(call, "version"), call.now
    )


@routes.post(PATH + "/block", allow=RECENTLY_AUTHENTICATED)
@_form("Block release", "Release {release} blocked.", "release=Version, why=Reason")
async def block(call: Call) -> None:
    """Add the organization's `deny` rule for one release."""
    (repository, name), version = _package_key(call), form_text(call, "release")

    def add(tx: Transaction) -> Rule:
        permissions.require_access(tx, call.actor, repository, "admin")
        if not version or tx.get(Release, repository, name, version) is None:
            raise Invalid({"release": "choose a version"})
        terms = name, f"== {version}", form_text(call, "why")
        before = {each.id for each in tx.scan(Rule, repository)}
        try:
            rule = organization_rules.block(tx, call.origin, repository, *terms, call.now)
        except Forbidden as error:
            raise Invalid({"release": str(error)}) from None
        except Invalid as error:
            raise Invalid(form_errors.field_messages(error.errors, reason="why")) from None
        if rule.id in before:  # another tab has blocked it
            raise targets.Outdated
        return rule

    await rule_effects.report(call.hub, await call.hub.store.transact(add), call.viewer)


@routes.post(PATH + "/unblock", allow=RECENTLY_AUTHENTICATED)
@_form("Unblock releases", "Rule removed.", "id=Rule")
async def unblock(call: Call) -> None:
    """Remove one of the organization's own rules."""
    await call.hub.store.transact(
        organization_rules.unblock,
        call.origin,
        call.path["repository"],
        form_text(call, "id"),
        call.now,
    )


@routes.post(PATH + "/owner", allow=RECENTLY_AUTHENTICATED)
@_form("Add owner", "Owner added.", "who=User, level")
async def add_owner(call: Call) -> str | None:
    """Add an owner, or change an owner's level after a confirmation."""
    who, level = form_text(call, "who"), form_text(call, "level") or None
    _require_account(call, who)

    def put(tx: Transaction) -> str | None:
        key = _package_key(call)
        levels = {row.username: row.level for row in tx.scan(Owner, *key)}
        owner = owners.put(tx, call.origin, *key, who, level, transfer=False, now=call.now)
        if (before := levels.get(owner.username)) is None:
            return None
        if before != owner.level and call.body.get(lockouts.FIELD) != "yes":
            problem = f"{owner.username} is already an owner, with the level {before}."
            problem += f" This changes it to {owner.level}."
            lockouts.confirm(call, change_notices.preview_lockouts(tx))  # one question is enough
            lockouts.confirm_text(call, problem)
        return f"{owner.username} is an owner, with the level {owner.level}."

    return await lockouts.transact(call, put)


@routes.post(PATH + "/disown", allow=RECENTLY_AUTHENTICATED)
@_form("Remove owner {who}", "Owner removed.", "who=")
async def remove_owner(call: Call) -> None:
    """Remove an owner."""
    await lockouts.transact(
        call, owners.remove, call.origin, *_package_key(call), form_text(call, "who"), call.now
    )


@routes.post(PATH + "/publisher", allow=RECENTLY_AUTHENTICATED)
@_form(*trusted_publishing_form.ADD)
async def add_publisher(call: Call) -> None:
    """Add a trusted publisher."""
    await trusted_publishing_form.add(call, *_package_key(call))


@routes.post(PATH + "/unpublisher", allow=RECENTLY_AUTHENTICATED)
@_form("Remove trusted publisher", "Trusted publisher removed.", "id=")
async def remove_publisher(call: Call) -> None:
    """Remove a trusted publisher."""
    await lockouts.transact(
        call, publishers.remove, call.origin, *_package_key(call), form_text(call, "id"), call.now
    )


@routes.post(PATH + "/approvals", allow=RECENTLY_AUTHENTICATED)
@_form("Save required approvals", "Required approvals saved.", "approvals")
async def approvals(call: Call) -> str | None:
    """Set the number of required approvals, or vote to lower it."""
    _merge_rule(call, "approvals")
    given = {"approvals": publishing_rules.parse_approvals(form_text(call, "approvals"))}
    rules = await lockouts.transact(
        call, publishing_rules.change, call.origin, *_package_key(call), given, call.now
    )
    return pending_approvals.confirmation(rules)


@routes.post(PATH + "/secret-scan", allow=RECENTLY_AUTHENTICATED)
@_form("Save exemptions", "Secret scan exemptions saved.", "secret_scan_ignore=Exemptions")
async def secret_scan_exemptions(call: Call) -> None:
    """Replace the package's secret scan exemptions."""
    _merge_rule(call, "secret_scan_ignore")
    given = {
        "secret_scan_ignore": publishing_rules.parse_patterns(form_text(call, "secret_scan_ignore"))
    }
    await call.hub.store.transact(
        publishing_rules.change, call.origin, *_package_key(call), given, call.now
    )


@routes.post(PATH + "/retention", allow=RECENTLY_AUTHENTICATED)
@forms.Form(
    "Inherit policy",
    "The organization's retention policy applies.",
    page=_to_package,
    when="act=inherit",
)
@forms.Form(
    "Keep all releases", "All releases are retained.", page=_to_package, when="act=keep_all"
)
@forms.Form(*retention_form.SAVE, page=_to_package, when="act=save")
@forms.Form("Preview retention policy", fields=retention_form.FIELDS, page=_to_package)
async def update_retention(call: Call) -> StreamResponse:
    """Save, preview or remove the package's retention policy."""
    more = await retention_form.submit(call, *_package_key(call))
    if more is None:
        return pages.redirect(_to_package(call))
    response = await package.render_page(call, *_package_key(call), tab="manage", more=more)
    if more.get("retention_errors"):
        response.set_status(422)
    return response


@routes.post(PATH + "/restore", allow=RECENTLY_AUTHENTICATED)
@_form("Restore {version}", "Release restored.", "package=, version=")
async def restore(call: Call) -> None:
    """Restore a release that a retention policy removed."""
    await retention_form.restore(call, *_package_key(call))


@routes.post(PATH + "/trusted-only", allow=RECENTLY_AUTHENTICATED)
@_form("Change restriction", "Publishing restriction changed.", "only=Only trusted publishers")
async def restrict(call: Call) -> None:
    """Set whether only trusted publishers may publish the package."""
    only = form_text(call, "only") == "yes"
    await call.hub.store.transact(
        publishers.restrict, call.origin, *_package_key(call), only, call.now
    )


def _merge_rule(call: Call, name: str) -> None:
    with call.hub.store.view() as view:
        permissions.require_owner(view, call.actor, *_package_key(call), "full")
        rules = publishing_rules.get_rules(view, *_package_key(call))
    edit_forms.merge(call, {name: organization_publishing.stored_fields(rules)[name]})


def _require_account(call: Call, who: str) -> None:
    """Raise Invalid unless the name or email address belongs to a user or organization."""
    with call.hub.store.view() as view:
        if view.get(Organization, who) is None:
            try:
                users.find_public(view, who)
            except NotFound:
                raise Invalid({"username": "unknown user"}) from None


async def _render_errors(call: Call, error: Invalid) -> StreamResponse:
    """Redisplay the form, with errors next to its fields and any others above it."""
    label = forms.of(call).label
    found = form_errors.field_messages(
        error.errors, username="who", **trusted_publishing_form.NAMES
    )
    response = await package.render_page(
        call,
        *_package_key(call),
        tab="manage",
        error_message=" ".join(message for name, message in found.items() if not label(name)),
        errors={name: message for name, message in found.items() if label(name)},
    )
    response.set_status(422)
    return response
