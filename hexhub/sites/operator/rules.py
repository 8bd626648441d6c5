"""Operator routes that manage and evaluate release rules."""

from __future__ import annotations

from collections.abc import Mapping

from aiohttp.web import StreamResponse

from hexhub.domain.rules import release_rules
from hexhub.errors import Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Organization, Rule
from hexhub.sites.operator.paging import list_response
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec
from hexhub.sites.shared import projects_locks, rule_verdicts

routes = Routes(operator_pipeline)


def _rule_json(rule: Rule) -> dict[str, object]:
    return {
        "repository": rule.repository,
        "id": rule.id,
        "kind": rule.kind,
        "pattern": rule.pattern,
        "requirement": rule.requirement,
        "value": rule.value,
        "created_at": rule.created_at,
    }


def _repository(values: Mapping[str, object]) -> str:
    return str(values.get("repository") or PUBLIC)


def _build_rule(call: Call, values: Mapping[str, object]) -> Rule:
    return release_rules.build_rule(
        str(values.get("kind")),
        values.get("pattern", "*"),
        values.get("requirement"),
        values.get("value"),
        call.now,
        _repository(values),
    )


@routes.get("/rules", allow=READ)
@Spec(paginated=True)
async def list_rules(call: Call) -> StreamResponse:
    """Every rule of every repository."""
    with call.hub.store.view() as view:
        return list_response(call, release_rules.list_all(view), _rule_json)


@routes.post("/rules", allow=WRITE)
@Spec(
    body={
        "kind": str,
        "pattern": str | None,
        "requirement": str | None,
        "value": str | int | float | None,
        "repository": str | None,
    },
    status=201,
)
async def add(call: Call) -> StreamResponse:
    """Add a rule."""
    rule = await call.hub.store.transact(
        release_rules.add, operator_origin(call), _build_rule(call, call.body)
    )
    return json_response(_rule_json(rule), 201)


@routes.post("/rules/remove", allow=WRITE)
@Spec(body={"id": str, "repository": str | None})
async def remove(call: Call) -> StreamResponse:
    """Remove a rule."""
    id, where = str(call.body.get("id")), _repository(call.body)
    await call.hub.store.transact(release_rules.remove, operator_origin(call), id, call.now, where)
    return json_response({"id": id, "repository": where})


@routes.post("/rules/lock", allow=READ)
@Spec(query={"file": str | None}, upload=True)
async def identify_releases(call: Call) -> StreamResponse:
    """List the releases of a lock file with their repositories, as the gate identifies them."""
    data, file = await projects_locks.receive(call), str(call.query.get("file", ""))
    with call.hub.store.view() as view:
        organizations = [row.name for row in view.scan(Organization)]
    lock = await projects_locks.identify(call.hub, data, file, organizations, lambda _: True)
    return json_response(
        [
            {"repository": each.repository, "name": each.name, "version": each.version}
            for each in lock.releases
        ]
    )


@routes.post("/rules/judge", allow=READ)
@Spec(
    body={
        "name": str,
        "version": str,
        "repository": str | None,
        "extra": list[dict[str, object]] | None,
    }
)
async def evaluate(call: Call) -> StreamResponse:
    """Evaluate a release against the stored rules and the simulated rules in `extra`."""
    body = call.body
    name, version, extra = body.get("name"), body.get("version"), body.get("extra", [])
    if not isinstance(name, str) or not isinstance(version, str) or not isinstance(extra, list):
        raise Invalid({"name": "name and version are required"})
    repository = _repository(body)
    more = [_build_rule(call, each) for each in extra if isinstance(each, dict)]
    verdict = await rule_verdicts.evaluate_release(call.hub, repository, name, version, more)
    return json_response(
        {
            "repository": repository,
            "name": name,
            "version": version,
            "refused": verdict.refused,
            "rule": verdict.rule.id if verdict.rule else None,
            "why": verdict.why,
            "until": verdict.until,
            "removed": await rule_verdicts.removed_upstream(call.hub, repository, name, version),
        }
    )
