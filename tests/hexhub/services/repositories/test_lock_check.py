"""Lock files against the upstream's packages: its advisories and retirements, and rules here."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import release_rules
from hexhub.mirror.cache.file_cache import FileCache
from tests.hexhub.domain.catalog.stored_advisories import put
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.mirrors import Pair
from tests.support.locks import mix_lock
from tests.support.packages import tarball

pytestmark = pytest.mark.extended


async def findings_by_package(pair: Pair, lock: bytes) -> dict[str, list[str]]:
    """`kind id` of each finding, by package."""
    response = await pair.hub.nobody.post("/api/check", data=lock)
    assert response.status == 200, response.body
    return {
        each["package"]: [f"{one['kind']} {one['id']}" for one in each["reasons"]]
        for each in response.value["findings"]
    }


async def test_the_check_reports_findings_for_upstream_packages(pair: Pair) -> None:
    for version in ("1.0.0", "1.1.0"):
        await pair.publish("pine", version)
    lock = mix_lock({"pine": "1.0.0", "nowhere": "1.0.0"})
    assert await findings_by_package(pair, lock) == {"nowhere": ["unknown missing"]}

    rule = release_rules.build_rule("deny", "pine", "< 1.1.0", None, pair.hub.hub.now())
    await pair.hub.hub.store.transact(release_rules.add, OPERATOR, rule)
    response = await pair.hub.nobody.post("/api/check", data=lock)
    (pine,) = [each for each in response.value["findings"] if each["package"] == "pine"]
    assert pine["reasons"][0]["kind"] == "rule"
    assert pine["clean_version"] == "1.1.0"


async def gate(pair, releases, query="fail=low", **more):
    return await pair.hub.nobody.post(f"/api/check?{query}", data=mix_lock(releases, **more))


async def test_an_outage_makes_the_check_incomplete(pair):
    await pair.publish("pine", "1.0.0")
    pair.between.fault = "reset"
    lock = {"pine": "1.0.0"}
    for query, status in {
        "fail=low": 503,
        "fail=critical&allow_incomplete=false": 503,
        "fail=low&allow_incomplete=true": 200,
        "": 200,
    }.items():
        response = await gate(pair, lock, query)
        assert (response.status, response.value["outcome"]) == (status, "incomplete")
        assert [each["reason"] for each in response.value["not_checked"]] == [
            "upstream_unavailable"
        ]
    text = await gate(pair, lock, "fail=low&format=text")
    assert (text.status, text.body[:23]) == (503, b"The check is incomplete")
    assert b'"executionSuccessful":false' in (await gate(pair, lock, "format=sarif")).body


async def test_stored_advisories_and_deny_rules_apply_during_an_outage(pair):
    pair.between.fault = "reset"
    await put(pair.hub, advisory())
    for line in ("deny pine", "cooldown 7d"):
        rule = release_rules.parse_rule(line, pair.hub.hub.now())
        await pair.hub.hub.store.transact(release_rules.add, OPERATOR, rule)
    lock = {"acorn": "1.0.0", "pine": "1.0.0", "elm": "1.0.0"}
    assert await findings_by_package(pair, mix_lock(lock)) == {
        "acorn": ["advisory EEF-CVE-2026-0001"],
        "pine": ["rule deny pine"],
    }
    assert (await gate(pair, lock, "fail=high&allow_incomplete=true")).status == 422
    assert (await gate(pair, lock, "fail=critical")).status == 503


async def test_a_cached_entry_covers_only_the_releases_it_lists(pair):
    await pair.publish("pine", "1.0.0")
    assert (await gate(pair, {"pine": "1.0.0"})).value["stale"] == []
    pair.hub.clock.ahead += 5 * pair.hub.minute
    pair.between.fault = "reset"
    cached = await gate(pair, {"pine": "1.0.0"})
    assert (cached.status, cached.value["stale"]) == (200, ["pine 1.0.0"])
    assert (await gate(pair, {"pine": "1.1.0"})).status == 503


async def test_an_expired_entry_is_refreshed_before_the_check(pair):
    await pair.publish("acorn", "1.0.0")
    assert (await gate(pair, {"acorn": "1.0.0"})).status == 200
    assert (await gate(pair, {"acorn": "1.0.0"}, "fail=high", checksum="ab" * 32)).status == 422
    await put(pair.upstream, advisory())
    pair.hub.clock.ahead += 2 * pair.hub.minute
    assert (await gate(pair, {"acorn": "1.0.0"})).status == 422


async def test_packages_left_at_the_deadline_are_unchecked(pair):
    await pair.publish("pine", "1.0.0")
    pair.hub.timings.lock_check_s = 0
    assert (await gate(pair, {"pine": "1.0.0"})).status == 503


async def test_a_check_waits_longer_for_the_upstream_than_a_client(pair, monkeypatch):
    for name in ("elm", "pine"):
        await pair.publish(name, "1.0.0")
    assert (await gate(pair, {"elm": "1.0.0"})).status == 200
    fetch_on_miss = FileCache._fetch_on_miss

    def with_short_wait(cache, path, policy):
        return fetch_on_miss(cache, path, replace(policy, wait_s=0.01))

    monkeypatch.setattr(FileCache, "_fetch_on_miss", with_short_wait)
    pair.between.latency_s = 0.3
    assert (await pair.get("/repo/packages/pine")).status == 503
    assert (await gate(pair, {"pine": "1.0.0"})).status == 200


async def test_projects_show_upstream_licenses_and_incomplete_checks(pair):
    for version, license in (("1.0.0", "AGPL-3.0-only"), ("2.0.0", "MIT")):
        await pair.author.publish(tarball("pine", version, {"a": b"a"}, licenses=[license]))
    await pair.hub.organization("team", pair.mara)
    projects = "/api/orgs/team/projects"
    await pair.mara.put(f"{projects}/shop/lock", data=mix_lock({"pine": "1.0.0"}))
    (pine,) = (await pair.mara.get(f"{projects}/shop/sbom")).value["components"]
    assert pine["licenses"] == [{"license": {"id": "AGPL-3.0-only"}}]
    assert not (await pair.mara.get(projects)).value[0]["incomplete"]
    pair.between.fault = "reset"
    await pair.mara.put(f"{projects}/shop/lock", data=mix_lock({"elm": "1.0.0"}))
    assert (await pair.mara.get(projects)).value[0]["incomplete"]


@pytest.mark.parametrize("cause", ["404", "deadline"])
async def test_cached_advisories_fail_an_incomplete_check(pair, cause):
    await pair.publish("acorn", "1.0.0")
    await put(pair.upstream, advisory())
    assert (await gate(pair, {"acorn": "1.0.0"})).status == 422
    pair.hub.clock.ahead += 5 * pair.hub.minute
    if cause == "deadline":
        pair.hub.timings.lock_check_s = 0
    else:
        pair.between.fault = cause
    response = await gate(pair, {"acorn": "1.0.0"}, "fail=high&allow_incomplete=true")
    assert [each["reason"] for each in response.value["not_checked"]] == ["upstream_unavailable"]
    assert response.status == 422
