"""An organization's administrators block and unblock its releases. A HexHub extension."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.actions.rules import rule_effects
from hexhub.domain.rules import organization_rules, release_rules
from hexhub.errors import Invalid
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.api import access
from hexhub.sites.api.pipeline import api, organization

routes = Routes(api)

PATH = "/orgs/{organization}/rules"
FIELDS = ("kind", "pattern", "requirement", "reason")


@routes.get(PATH, allow=access.ORGANIZATION_ADMIN)
async def index(call: Call) -> StreamResponse:
    """The rules of an organization's repository, including those of the hub's administrators."""
    with call.hub.store.view() as view:
        rules = release_rules.for_repository(view, organization(view, call, "admin").name).rules
    return responses.resource(call, [release_rules.serialize(rule) for rule in rules])


@routes.post(PATH, allow=access.ORGANIZATION_ADMIN)
async def block(call: Call) -> StreamResponse:
    """Add a `deny` rule. `matched` has up to 100 releases that it blocks."""
    with call.hub.store.view() as view:
        name = organization(view, call, "admin").name
    # A misspelled `requirement` would block every version.
    if unknown := sorted({*call.body, *call.query} - {*FIELDS, "_format"}):
        raise Invalid({unknown[0][:100]: f"is unknown: the fields are {', '.join(FIELDS)}"})
    kind, pattern, requirement, reason = map(call.parameter, FIELDS)
    if kind not in (None, "deny"):
        raise Invalid({"kind": "must be deny: ask a hub administrator for other rules"})
    rule = await call.hub.store.transact(
        organization_rules.block, call.origin, name, pattern, requirement, reason, call.now
    )
    match, is_complete = await rule_effects.report(call.hub, rule, call.viewer)
    effect = {"matched": match.matched, "matched_all": is_complete}
    return responses.resource(call, release_rules.serialize(rule) | effect, status=201)


@routes.delete(PATH + "/{rule}", allow=access.ORGANIZATION_ADMIN)
async def unblock(call: Call) -> StreamResponse:
    """Remove a rule that the organization added."""
    name, id = release_rules.split_id(call.path["rule"], call.path["organization"])
    await call.hub.store.transact(organization_rules.unblock, call.origin, name, id, call.now)
    return responses.empty()
