"""Operator routes that manage and evaluate release rules."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict

from hexhub.actions.rules import rule_effects, rule_verdicts
from hexhub.derived import table_scans
from hexhub.domain.accounts import viewers
from hexhub.domain.core.typed_names import Match, split_package
from hexhub.domain.rules import release_rules
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, Organization, Rule
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.shapes import MATCH
from hexhub.sites.operator.framework.specs import Query, Spec
from hexhub.sites.shared.projects import projects_locks

routes = Routes(operator_pipeline)

RULE = """{repository: str, id: str, kind: str, pattern: str, requirement: str|null,
    value: str|null, reason: str|null, expires_on: str|null, added_by: str, created_at: time}"""


def _build_rule(call: Call, values: Mapping[str, object]) -> Rule:
    return release_rules.build_rule(
        str(values.get("kind")),
        values.get("pattern", "*"),
        values.get("requirement"),
        values.get("value"),
        call.now,
        str(values.get("repository") or ""),
        values.get("reason"),
        values.get("expires_on"),
    )


@routes.get("/rules", allow=READ)
@Spec(returns=[RULE], paginated=True)
async def list_rules(call: Call) -> object:
    """Every rule of every repository."""
    with call.hub.store.view() as view:
        return list_page(call, release_rules.list_all(view), release_rules.serialize)


@routes.post("/rules", allow=WRITE)
@Spec(
    returns=(RULE, MATCH, "{matched_all: bool}"),
    body={
        "kind": str,
        "pattern": str | None,
        "requirement": str | None,
        "value": str | int | float | None,
        "repository": str | None,
        "reason": str | None,
        "expires_on": str | None,
    },
    status=201,
)
async def add(call: Call) -> object:
    """Add a rule. `matched` has up to 100 known releases that it blocks or allows.

    The kinds `allow-despite-cooldown` and `allow-despite-deny` lift only that kind of rule.
    `allow-despite-advisory` exempts the advisory in `value`, and requires `reason` and `expires_on`.
    `matched_all` is false if the rule may affect other known releases.
    """
    rule = await call.hub.store.transact(
        release_rules.add, operator_origin(call), _build_rule(call, call.body)
    )
    match, is_complete = await rule_effects.report(call.hub, rule)
    return release_rules.serialize(rule) | asdict(match) | {"matched_all": is_complete}


@routes.get("/rules/review", allow=READ)
@Spec(returns=[(RULE, "{suggestions: [str], warnings: [str]}")], paginated=True)
async def review(hub: Hub) -> object:
    """List the rules that miss a likely target."""
    rules = await table_scans.read_in_thread(hub.store, release_rules.list_all)
    found = zip(rules, await rule_effects.review(hub, rules), strict=True)
    return [
        release_rules.serialize(rule)
        | {"suggestions": match.suggestions, "warnings": match.warnings}
        for rule, match in found
        if rule_effects.is_probable_mistake(hub, rule, match)
    ]


@routes.post("/rules/remove", allow=WRITE)
@Spec(returns="{id: str, repository: str}")
async def remove(call: Call, *, id: str, repository: str | None) -> object:
    """Remove a rule."""
    where, id = release_rules.split_id(id, repository)
    await call.hub.store.transact(release_rules.remove, operator_origin(call), id, call.now, where)
    return {"id": id, "repository": where}


@routes.post("/rules/lock", allow=READ)
@Spec(returns="[{repository: str, name: str, version: str}]", upload=True)
async def identify_releases(call: Call, *, file: Query[str | None]) -> object:
    """List the releases of a lock file with their repositories, as the gate identifies them."""
    data, file = await projects_locks.receive(call), file or ""
    with call.hub.store.view() as view:
        organizations = [row.name for row in view.scan(Organization)]
    lock = await projects_locks.identify(call.hub, viewers.UNRESTRICTED, data, file, organizations)
    return [
        {"repository": each.repository, "name": each.name, "version": each.version}
        for each in lock.releases
    ]


@routes.post("/rules/judge", allow=READ)
@Spec(
    returns=(
        """{repository: str, name: str, version: str, refused: bool, rule: str|null,
    reason: str, until: time|null, removed: bool, signature_failure: str|null,
    lookup: str|null}""",
        MATCH,
    ),
    may_be_empty=("repository",),
)
async def evaluate(
    call: Call,
    *,
    name: str,
    version: str,
    repository: str | None,
    extra: list[dict[str, object]] | None,
) -> object:
    """Evaluate a release against the stored rules and the simulated rules in `extra`.

    Without `extra`, `matched` names the release, or `warnings` state that it is unknown.
    `lookup` is then `found`, `not_found`, `not_cached` or `unavailable`.
    """
    repository, name = split_package(name, repository)
    hub, repository = call.hub, repository or PUBLIC
    if extra is None:
        verdict, match, lookup = await rule_verdicts.explain(
            hub, viewers.UNRESTRICTED, repository, name, version
        )
    else:  # the names come from a lock file
        more, match, lookup = [_build_rule(call, each) for each in extra], Match(), None
        verdict = await rule_verdicts.evaluate_release(hub, repository, name, version, more)
    failure = None
    if (mirror := call.hub.upstreams.mirror(repository)) is not None:
        status = await mirror.releases.cached(name, version)
        failure = mirror.releases.signature_failure(status) if status.known.entry else None
    return {
        "repository": repository,
        "name": name,
        "version": version,
        "refused": verdict.refused,
        "rule": verdict.rule.id if verdict.rule else None,
        "reason": verdict.why,
        "until": verdict.until,
        "removed": await rule_verdicts.removed_upstream(call.hub, repository, name, version),
        "signature_failure": failure,
        "lookup": lookup,
    } | asdict(match)
