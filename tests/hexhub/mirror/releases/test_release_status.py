"""The gate, rules and pages agree on whether a release is present, absent or removed."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from unittest.mock import patch

import pytest

from cluster import Change, ClusterError
from hexhub.actions.rules import rule_verdicts
from hexhub.domain.operations import stored_facts
from hexhub.domain.rules.known_package import State
from hexhub.schema import UpstreamRemoval
from hexhub.services.security_checks.projects_checks import ProjectChecks
from hexhub.sites.operator.mirroring.mirror import statistics
from tests.hexhub.mirror.registry.upstream_staff import Staff
from tests.hexhub.packages import package
from tests.hexhub.sites.mcp.tool_calls import call_tool
from tests.support.locks import mix_lock

pytestmark = pytest.mark.extended


async def gate(pair, name, version):
    return await pair.hub.nobody.post("/api/check?fail=high", data=mix_lock({name: version}))


async def remove_checked_release(pair, version):
    for each in ("1.0.0", "1.1.0"):
        await pair.publish("pine", each)
    assert (await gate(pair, "pine", "1.1.0")).status == 200
    await Staff(pair).remove("pine", version)
    pair.hub.clock.ahead += timedelta(minutes=5)


@pytest.mark.parametrize("version", ["1.1.0", None], ids=["release", "package"])
async def test_removal_fails_the_first_check_and_outlasts_the_cache(pair, version):
    await remove_checked_release(pair, version)
    mirror = pair.hub.hub.mirror
    for fault in (None, "503"):
        pair.between.fault = fault
        response = await gate(pair, "pine", "1.1.0")
        assert response.status == 422
        assert [each["kind"] for each in response.value["findings"][0]["reasons"]] == ["removed"]
        assert await rule_verdicts.removed_upstream(pair.hub.hub, "hexpm", "pine", "1.1.0")
        mirror.eviction.evict(mirror.index.all())
    await mirror.facts.flush()
    with pair.hub.hub.store.view() as view:
        assert view.get(UpstreamRemoval, "hexpm", "pine", "1.1.0") is not None


async def test_removal_schedules_a_check_of_the_projects_that_lock_the_release(pair):
    hub = pair.hub.hub
    await pair.hub.organization("acme", pair.mara)
    for project, version in (("shop", "1.0.0"), ("blog", "1.1.0")):
        await pair.publish("pine", version)
        path = f"/api/orgs/acme/projects/{project}/lock"
        assert (await pair.mara.put(path, data=mix_lock({"pine": version}))).status in (200, 201)
    checks = ProjectChecks(hub.node, None, hub.clock)
    checks.changed(Change(0, ((UpstreamRemoval, ("hexpm", "pine", "1.1.0")),)))
    assert checks.affected_branches() == [("acme", "blog", "main")]


async def test_removal_applies_while_it_cannot_be_written(pair):
    await remove_checked_release(pair, "1.1.0")
    with patch.object(stored_facts, "write", side_effect=ClusterError("no quorum")):
        assert (await gate(pair, "pine", "1.1.0")).status == 422
    await pair.hub.hub.mirror.facts.flush()
    with pair.hub.hub.store.view() as view:
        assert [row.version for row in view.scan(UpstreamRemoval)] == ["1.1.0"]


async def test_reverted_release_is_present_once_it_is_published_again(pair):
    for each in ("1.0.0", "1.1.0"):
        await pair.publish("pine", each)
    assert (await gate(pair, "pine", "1.1.0")).status == 200
    assert (await pair.author.delete("/api/packages/pine/releases/1.1.0")).status == 204
    pair.hub.clock.ahead += timedelta(minutes=5)
    assert (await gate(pair, "pine", "1.1.0")).status == 422
    await pair.publish("pine", "1.1.0")
    pair.hub.clock.ahead += timedelta(minutes=5)
    assert (await gate(pair, "pine", "1.1.0")).status == 200


@pytest.mark.parametrize(
    ("fault", "only", "lists_cached"),
    [("403", "", True), ("403", "", False), ("404", "", True), ("403", "packages/", False)],
)
async def test_refusal_is_not_absence(pair, fault, only, lists_cached):
    await pair.publish("pine", "1.0.0")
    if lists_cached:
        assert (await pair.get("/names")).status == 200
    pair.between.fault, pair.between.only = fault, only
    pair.hub.clock.ahead += timedelta(minutes=5)
    response = await gate(pair, "pine", "1.0.0")
    assert (response.status, response.value["outcome"]) == (503, "incomplete")
    error = (await statistics(pair.hub.hub.mirror))["upstream"]["last_error"]
    assert (error is None) == bool(only)


async def test_refused_revalidation_is_reported_as_stale(pair):
    await pair.publish("pine", "1.0.0")
    releases = pair.hub.hub.mirror.releases
    first = await releases.lookup("pine", "1.0.0")
    pair.between.fault = "403"
    pair.hub.clock.ahead += timedelta(hours=8)
    again = await releases.lookup("pine", "1.0.0")
    assert (again.state, again.stale, again.as_of) == (State.PRESENT, True, first.as_of)
    assert (await releases.lookup("pine", "2.0.0")).state is State.UNDETERMINED
    assert (await gate(pair, "pine", "1.0.0")).value["stale"]


@pytest.mark.parametrize(
    ("fault", "only"), [(None, ""), ("403", "packages/nowhere"), ("404", "/names")]
)
async def test_absence_is_confirmed_by_the_list_if_there_is_one(pair, fault, only):
    await pair.publish("pine", "1.0.0")
    pair.between.fault, pair.between.only = fault, only
    for name in ("nowhere", "pine"):
        status = await pair.hub.hub.mirror.releases.lookup(name, "2.0.0")
        assert (status.state, status.as_of is None) == (State.ABSENT, False)


@pytest.mark.parametrize("query", ["", "&allow_incomplete=true"])
async def test_a_rebar_lock_without_a_key_is_no_access_while_offline(pair, query):
    await pair.publish("pine", "1.0.0")
    await pair.hub.organization("acme", pair.mara)
    assert (await pair.mara.publish(package("billing"), repository="acme")).status == 201
    upstream = pair.hub.hub.mirror.upstream
    upstream.adjust(replace(upstream.settings, offline=True))
    pair.hub.clock.ahead += timedelta(days=1)
    for name, status in (("billing", 403), ("nowhere", 403), ("pine", 200 if query else 503)):
        lock = f'[{{<<"{name}">>,{{pkg,<<"{name}">>,<<"1.0.0">>}},0}}].'.encode()
        response = await pair.hub.nobody.post(f"/api/check?fail=high{query}", data=lock)
        assert response.status == status, name


async def test_a_rebar_lock_may_have_packages_from_other_repositories(pair):
    await pair.publish("pine", "1.0.0")
    for name, version, query, status in (
        ("vendor", "1.0.0", "", 403),
        ("vendor", "1.0.0", "&third_party=hexpm", 200),
        ("pine", "2.0.0", "&third_party=hexpm", 422),
    ):
        lock = f'[{{<<"{name}">>,{{pkg,<<"{name}">>,<<"{version}">>}},0}}].'.encode()
        response = await pair.hub.nobody.post(f"/api/check?fail=high{query}", data=lock)
        assert response.status == status, (name, query)
    assert (await gate(pair, "vendor", "1.0.0")).status == 422


async def test_mcp_reports_a_removed_package(pair):
    await remove_checked_release(pair, None)
    assert (await gate(pair, "pine", "1.1.0")).status == 422
    text = await call_tool(pair.mara, "explain", package="pine", version="1.1.0")
    assert "The upstream removed pine" in text
