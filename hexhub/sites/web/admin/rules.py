"""The administration page for the rules that block release downloads."""

from __future__ import annotations

from collections.abc import Mapping

from aiohttp.web import Response, StreamResponse
from msgspec.structs import replace

from cluster import Transaction
from hexhub.actions.rules import rule_effects, rule_verdicts
from hexhub.domain.accounts import viewers
from hexhub.domain.core.typed_names import Match, abbreviate, split_package
from hexhub.domain.rules import license_rules, release_rules
from hexhub.errors import Invalid, NotFound
from hexhub.formats.configuration.rule_names import (
    ALLOWING,
    DESPITE_ADVISORY,
    DESPITE_COOLDOWN,
    DESPITE_DENY,
    NAMED,
)
from hexhub.formats.text.plurals import pluralize
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.mirror.cache.totals import ENTRIES
from hexhub.schema import PUBLIC, NamedUpstream, Organization, Package, Rule
from hexhub.sites.web.admin import mirror_cache, pipeline
from hexhub.sites.web.common import edit_forms, form_errors, pages
from hexhub.sites.web.common.form_pipelines import form_text

routes = Routes(pipeline.administration)

KINDS = (
    ("cooldown", "Cooldown: require a minimum release age"),
    ("advisory", "Advisory: block releases with a known vulnerability"),
    ("licence", "License: block or allow a license"),
    ("retired", "Retired: block releases that were retired for security"),
    ("deny", "Deny: block packages by name"),
    (DESPITE_COOLDOWN, "Allow despite the cooldown: for an urgent fix"),
    (DESPITE_DENY, "Allow despite deny rules: for an allowlist"),
    (DESPITE_ADVISORY, "Allow despite one advisory: until it has a fix"),
    ("allow", "Allow despite all rules, including later advisories"),
)
RULE_FIELDS = (
    "kind=Rule type, repository, pattern=Packages, requirement=Versions, value=Minimum age, "
    "severity, advisory, expires_on=Last day, action, licence=License, reason, sure="
)
PREFILLED = ("kind", "repository", "pattern", "requirement")
SEVERITIES = tuple(each for each in release_rules.SEVERITIES if each != "none")


@routes.get("/rules", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """List the rules and, if the query names a release, evaluate it."""
    name, version = (str(call.query.get(each, "")).strip() for each in ("name", "version"))
    if not (name and version):
        return _rules(call, name=name, version=version)
    try:
        where, package = split_package(name, _chosen(str(call.query.get("repository", ""))))
        verdict, match, _ = await rule_verdicts.explain(
            call.hub, viewers.UNRESTRICTED, where or PUBLIC, package, version
        )
    except (Invalid, NotFound) as error:
        problem = form_errors.format_error(error.errors) if isinstance(error, Invalid) else error
        match = Match(warnings=[f"The release was not tested: {problem}"])
        return _rules(call, status=422, name=name, version=version, match=match)
    return _rules(call, name=name, version=version, verdict=verdict, match=match)


def _chosen(repository: str) -> str | None:
    """The forms preselect the public repository, so that value does not contradict `ORG/NAME`."""
    return None if repository == PUBLIC else repository


def _rules(
    call: Call,
    *,
    status: int = 200,
    errors: Mapping[str, str] = form_errors.NONE,
    blocks: str = "",
    name: str = "",
    version: str = "",
    verdict: object = None,
    match: Match | None = None,
) -> Response:
    only = call.query.get("only", "")
    with call.hub.store.view() as view:
        found = [each for each in release_rules.list_all(view) if only in ("", each.repository)]
        repositories = [PUBLIC, *(row.name for row in view.scan(Organization))]
        repositories += [row.name for row in view.scan(NamedUpstream)]
    return pipeline.page(
        "rules.html",
        status=status,
        repositories=repositories,
        repository=str(call.query.get("repository", PUBLIC)),
        found=found,
        kinds=KINDS,
        errors=errors,
        blocks=blocks,
        only=only,
        severities=SEVERITIES,
        name=name,
        tested_version=version,
        match=match,
        prefilled={key: call.query[key] for key in PREFILLED if key in call.query},
        verdict=verdict,
        has_mirror=call.hub.mirror is not None,
    )


@routes.post("/rules/new", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Add rule", fields=RULE_FIELDS)
async def add_rule(call: Call) -> StreamResponse:
    """Add a rule. A rule that denies every package requires confirmation."""
    kind, value = form_text(call, "kind"), form_text(call, "value")
    if kind == "advisory":
        value = form_text(call, "severity") or value
    if kind == license_rules.KIND:
        value = f"{form_text(call, 'action') or 'deny'} {form_text(call, 'licence')}"
    if is_exemption := kind == DESPITE_ADVISORY:
        value = form_text(call, "advisory")
    try:
        rule: Rule = release_rules.build_rule(
            kind,
            form_text(call, "pattern") or "*",
            (form_text(call, "requirement") or None)
            if kind in NAMED
            else None,  # else it is hidden
            value or None,
            call.now,
            _chosen(form_text(call, "repository")),
            form_text(call, "reason"),
            form_text(call, "expires_on") if is_exemption else None,
        )
    except Invalid as error:
        return _rules(
            call, status=422, errors=form_errors.field_messages(error.errors, age="value")
        )
    if rule.kind == "deny" and not rule.pattern.strip("*") and "sure" not in call.body:
        return _rules(call, status=422, blocks=await _in_use(call, rule.repository))

    rule = _in_stored_spelling(call, rule)

    def create(tx: Transaction) -> None:
        if tx.get(Rule, rule.repository, rule.id) is not None:
            problem = f"{rule.repository} already has the rule “{rule.id}”."
            edit_forms.confirm_replacement(call, problem, f"/admin/rules?only={rule.repository}")
        release_rules.add(tx, call.origin, rule)

    try:
        await call.hub.store.transact(create)
    except NotFound as error:
        return _rules(call, status=422, errors={"pattern": f"cannot be used: {error}"})
    match, is_complete = await rule_effects.report(call.hub, rule)
    verb = "allows" if rule.kind in ALLOWING else "blocks"
    extent = "" if is_complete else "at least "
    effect = f" It {verb} {extent}{abbreviate(match.matched)}." if match.matched else ""
    return pages.redirect("/admin/rules", message=f"Rule added.{effect}")


def _in_stored_spelling(call: Call, rule: Rule) -> Rule:
    """`1.0.0` and `== 1.0.0` are the same requirement, so they must not create two rules."""
    typed = rule.requirement or ""
    other = typed.removeprefix("==").strip() if typed.startswith("==") else f"== {typed}"
    with call.hub.store.view() as view:
        stored = view.get(Rule, rule.repository, rule.id.removesuffix(typed) + other)
    return replace(rule, id=stored.id, requirement=stored.requirement) if stored else rule


async def _in_use(call: Call, repository: str) -> str:
    """Return the formatted number of packages that a deny-all rule would block."""
    if (vendor := call.hub.upstreams.get(repository)) is not None:
        return pluralize(len(await vendor.mirror.totals.requested(ENTRIES)), "package")
    if repository != PUBLIC:
        with call.hub.store.view() as view:
            return pluralize(view.count(Package, repository), "package")
    cached = await mirror_cache.totals_by_package(call.hub)
    return pluralize(len([name for name in cached if name != mirror_cache.REGISTRY]), "package")


@routes.post("/rules/remove", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Remove rule", "Rule removed.", "id=Rule, repository")
async def remove_rule(call: Call) -> StreamResponse:
    """Remove a rule."""
    where = form_text(call, "repository") or PUBLIC
    await call.hub.store.transact(
        release_rules.remove, call.origin, form_text(call, "id"), call.now, where
    )
    return pages.redirect("/admin/rules")
