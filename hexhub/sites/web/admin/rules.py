"""The administration page for the rules that block release downloads."""

from __future__ import annotations

from collections.abc import Mapping

from aiohttp.web import Response, StreamResponse

from hexhub.domain import license_rules, release_rules
from hexhub.errors import Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Organization, Package, Rule
from hexhub.sites.shared import rule_verdicts
from hexhub.sites.web import form_errors, pages
from hexhub.sites.web.account import text
from hexhub.sites.web.admin import gate, kept
from hexhub.sites.web.formatting import counted

routes = Routes(gate.administration)

KINDS = (
    ("cooldown", "Cooldown: require a minimum release age"),
    ("advisory", "Advisory: block releases with a known vulnerability"),
    ("licence", "License: block or allow a license"),
    ("retired", "Retired: block releases that were retired for security"),
    ("deny", "Deny: block packages by name"),
    ("allow", "Allow: exempt packages from other rules"),
)
SEVERITIES = tuple(each for each in release_rules.SEVERITIES if each != "none")


@routes.get("/rules", allow=gate.LOOKS)
async def show(call: Call) -> StreamResponse:
    """List the rules and, if the query names a release, evaluate it."""
    verdict = None
    name, version = str(call.query.get("name", "")), str(call.query.get("version", ""))
    if name and version:
        where = str(call.query.get("repository", PUBLIC))
        verdict = await rule_verdicts.verdict(call.hub, where, name, version)
    return _rules(call, name=name, version=version, verdict=verdict)


def _rules(
    call: Call,
    *,
    status: int = 200,
    errors: Mapping[str, str] = form_errors.NONE,
    blocks: str = "",
    name: str = "",
    version: str = "",
    verdict: object = None,
) -> Response:
    with call.hub.store.view() as view:
        found = release_rules.everyone(view)
        repositories = [PUBLIC, *(row.name for row in view.scan(Organization))]
    return gate.page(
        "rules.html",
        status=status,
        repositories=repositories,
        repository=str(call.query.get("repository", PUBLIC)),
        found=found,
        kinds=KINDS,
        errors=errors,
        blocks=blocks,
        severities=SEVERITIES,
        name=name,
        version=version,
        verdict=verdict,
        has_mirror=call.hub.mirror is not None,
    )


@routes.post("/rules/new", allow=gate.CHANGES)
async def add_rule(call: Call) -> StreamResponse:
    """Add a rule. A rule that denies every package requires confirmation."""
    kind, value = text(call, "kind"), text(call, "value")
    if kind == "advisory":
        value = text(call, "severity") or value
    if kind == license_rules.KIND:
        value = f"{text(call, 'action') or 'deny'} {text(call, 'licence')}"
    try:
        rule: Rule = release_rules.make(
            kind,
            text(call, "pattern") or "*",
            text(call, "requirement") or None,
            value or None,
            call.now,
            text(call, "repository") or PUBLIC,
        )
    except Invalid as error:
        return _rules(call, status=422, errors=form_errors.sentences(error.errors, age="value"))
    if rule.kind == "deny" and not rule.pattern.strip("*") and "sure" not in call.body:
        return _rules(call, status=422, blocks=await _in_use(call, rule.repository))
    await call.hub.store.transact(release_rules.add, call.origin, rule)
    return pages.redirect("/admin/rules")


async def _in_use(call: Call, repository: str) -> str:
    """Return the formatted number of packages that a deny-all rule would block."""
    if repository != PUBLIC:
        with call.hub.store.view() as view:
            return counted(view.count(Package, repository), "package")
    cached = await kept.sums(call.hub) if call.hub.mirror is not None else {}
    return counted(len([name for name in cached if name != kept.REGISTRY]), "package")


@routes.post("/rules/remove", allow=gate.CHANGES)
async def remove_rule(call: Call) -> StreamResponse:
    """Remove a rule."""
    where = text(call, "repository") or PUBLIC
    await call.hub.store.transact(
        release_rules.remove, call.origin, text(call, "id"), call.now, where
    )
    return pages.redirect("/admin/rules")
