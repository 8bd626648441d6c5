"""The vulnerability gate on a hub without an upstream: findings, acceptances and SARIF."""

from __future__ import annotations

import json
from datetime import timedelta

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from tests.hexhub.domain.catalog.stored_advisories import put
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.formats.dependencies.lock_mutations import mutations
from tests.hexhub.sites.api.example_projects import AFFECTED, FILE, LOCK, PROJECTS, mara
from tests.support.advisories import record
from tests.support.locks import mix_lock
from tests.support.packages import Requirement, tarball

__all__ = ["mara"]
FOR_SHOP = f"{PROJECTS}/shop/accepted-advisories/cve-2026-0001"
FOR_ALL = "/api/orgs/acme/accepted-advisories/EEF-CVE-2026-0001"


def terms(hub, days=1):
    return {"reason": "Not reachable", "expires_on": str(hub.hub.now().date() + timedelta(days))}


async def findings(who, lock):
    value = (await who.post("/api/check", data=lock)).value
    return [
        (one["kind"], one["id"], one["severity"])
        for each in value["findings"]
        for one in each["reasons"]
    ]


async def status(who, project):
    return (await who.put(f"{PROJECTS}/{project}/lock?fail=low", data=AFFECTED)).status


async def test_unknowable_dependencies_pass_only_if_declared_or_waived(hub):
    lock = mix_lock(
        {"acorn": "1.0.0"},
        '"paid": {:hex, :paid, "1.0.0", "", [:mix], [], "Some-Vendor.io"}',
        '"fork": {:git, "https://example.org/fork.git", "0123abc", []}',
    )
    path = "/api/check?fail=low"
    undeclared = await hub.nobody.post(f"{path}&allow_incomplete=true", data=lock)
    assert undeclared.status == 403
    assert "--third-party Some-Vendor.io" in undeclared.value["message"]
    path += "&third_party=Some-Vendor.io"
    unwaived = await hub.nobody.post(path, data=lock)
    assert (unwaived.status, "HEXHUB_UPSTREAM_ENABLED" in unwaived.value["message"]) == (503, True)
    response = await hub.nobody.post(f"{path}&allow_incomplete=true", data=lock)
    assert (response.status, response.value["outcome"]) == (200, "incomplete")
    reasons = {each["package"]: each["reason"] for each in response.value["not_checked"]}
    assert reasons == {"acorn": "no_upstream", "paid": "other_repository", "fork": "git"}
    await put(hub, advisory())
    response = await hub.nobody.post("/api/check?fail=high", data=lock)
    assert (response.status, response.value["outcome"]) == (422, "failed")


async def test_a_mistyped_parameter_never_disables_the_gate(hub):
    for query, expected in {
        "fail_on=high": 400,
        "fail=": 422,
        "fail=low&fail=critical": 400,
        "fail=high&allow_incomplete=maybe": 400,
        "fail=high&allow_incomplete=": 400,
        "project=acme/": 400,
    }.items():
        assert (await hub.nobody.post(f"/api/check?{query}", data=b"%{}")).status == expected, query


async def test_wrong_checksums_and_removed_releases_are_high(hub, mara):
    checksum = (await mara.get("/api/packages/acorn/releases/1.2.0")).value["checksum"]
    assert await findings(mara, mix_lock({"acorn": "1.2.0"}, checksum=checksum.upper())) == []
    assert await findings(mara, mix_lock({"acorn": "2.0.0"}, checksum=checksum)) == [
        ("checksum", "mismatch", "high")
    ]
    for release in (
        ("hexpm", "acorn", "1.2.0"),
        ("hexpm", "birch", "0.3.0"),
        ("acme", "core", "3.0.0"),
    ):
        await hub.hub.store.transact(
            removals.remove_release, OPERATOR, *release, "malware", hub.hub.now()
        )
    removed = [("removed", "administrator", "high")]
    lock = mix_lock({"acorn": "1.2.0", "birch": "0.3.0", "acme/core": "3.0.0"})
    assert await findings(mara, lock) == removed * 3
    assert await findings(mara, b'[{<<"core">>,{pkg,<<"core">>,<<"3.0.0">>},0}].') == removed


async def test_transitive_aliases_are_one_finding_with_the_highest_rating(hub, mara):
    critical = {"severity": [], "database_specific": {"severity": "CRITICAL"}}
    await put(
        hub,
        advisory(id="GHSA-aaaa"),
        advisory(id="ACME-1", aliases=["GHSA-aaaa"], **critical),
        advisory(id="ACME-2", aliases=[]),
    )
    assert await findings(mara, AFFECTED) == [
        ("advisory", "EEF-CVE-2026-0001", "critical"),
        ("advisory", "ACME-2", "high"),
    ]


async def test_a_locked_optional_dependency_constrains_the_update(hub, mara):
    needs = {"acorn": Requirement("~> 2.0", optional=True)}
    await mara.publish(tarball("birch", "0.4.0", FILE, requirements=needs))
    await mara.post(
        "/api/packages/birch/releases/0.3.0/retire", {"reason": "security", "message": "unsafe"}
    )
    for more, clean in (({}, "0.4.0"), ({"acorn": "1.2.0"}, None)):
        response = await mara.post("/api/check", data=mix_lock({"birch": "0.3.0"} | more))
        assert response.value["findings"][0]["clean_version"] == clean


async def test_an_acceptance_covers_one_project_until_it_expires(hub, mara):
    assert (await mara.put(FOR_SHOP, terms(hub))).status == 200
    assert (await status(mara, "shop"), await status(mara, "blog")) == (200, 422)
    for query, expected in {"": 422, "project=acme": 422, "project=acme/shop": 200}.items():
        assert (await mara.post(f"/api/check?fail=low&{query}", data=AFFECTED)).status == expected
    response = await mara.put(f"{LOCK}?format=sarif&file=./my%20apps/mix.lock", data=AFFECTED)
    (run,) = json.loads(response.body)["runs"]
    (result,) = run["results"]
    assert result["suppressions"][0]["justification"] == "Not reachable"
    assert (
        result["locations"][0]["physicalLocation"]["artifactLocation"]["uri"]
        == "my%20apps/mix.lock"
    )
    assert run["tool"]["driver"]["rules"][0]["shortDescription"]["text"] == "Acorns explode"
    hub.clock.ahead += timedelta(days=2)
    assert await status(mara, "shop") == 422
    assert (await mara.get("/api/orgs/acme/accepted-advisories")).value[0]["expired"]


async def test_acceptances_are_audited_and_can_be_revoked(hub, mara):
    assert (await mara.put(FOR_ALL, terms(hub))).status == 200
    assert await status(mara, "blog") == 200
    assert [(await mara.delete(FOR_ALL)).status for _ in range(2)] == [204, 404]
    assert await status(mara, "blog") == 422
    actions = {each["action"] for each in (await mara.get("/api/orgs/acme/audit-logs")).value}
    assert {"advisory.accept", "advisory.revoke"} <= actions


async def test_a_recreated_project_inherits_no_acceptance(hub, mara):
    await mara.put(FOR_SHOP, terms(hub))
    assert await status(mara, "shop") == 200
    await mara.delete(f"{PROJECTS}/shop")
    assert await status(mara, "shop") == 422


async def test_accepting_needs_permission_a_reason_and_a_date(hub, mara):
    build = await hub.key("acme", "project:acme/shop", organization=True)
    assert (await build.put(FOR_SHOP, terms(hub))).status == 401
    stranger = await hub.user("sam")
    assert (await stranger.post("/api/check?project=acme/shop", data=AFFECTED)).status == 404
    assert set((await mara.put(FOR_SHOP, {})).errors) == {"reason", "expires_on"}
    assert set((await mara.put(FOR_SHOP, terms(hub, -1))).errors) == {"expires_on"}


@pytest.mark.extended
async def test_mutated_lock_files_never_cause_a_server_error(hub, mara):
    statuses = set()
    for text in mutations(seed=2, count=120):
        response = await mara.put(f"{LOCK}?format=sarif", data=text.encode())
        statuses.add(response.status)
        if response.status == 200:
            assert (await mara.get(f"{PROJECTS}/shop/sbom?format=spdx")).status == 200, text
    assert statuses == {200, 400}


async def test_the_longest_names_can_be_stored(hub, mara):
    name = "a" * 128
    lock = mix_lock({f"{name}/{name}": ("1" * 128, ["b" * 20_000] * 50)})
    assert (await mara.put(f"{PROJECTS}/{name}/lock?ref={name}", data=lock)).status == 200


def lock_from(repository):
    return mix_lock({}, f'"core": {{:hex, :core, "3.0.0", "", [:mix], [], "{repository}"}}')


async def test_private_packages_never_pass_without_access(hub, mara):
    rebar = b'[{<<"core">>,{pkg,<<"core">>,<<"3.0.0">>},0}].'
    path = "/api/check?fail=high&allow_incomplete=true"
    for caller in (hub.nobody, await hub.user("sam")):
        for lock in (lock_from("acme"), lock_from("hub:acme"), rebar):
            assert (await mara.post(path, data=lock)).status == 200
            hidden = await caller.post(path, data=lock)
            assert (hidden.status, hidden.value["outcome"]) == (403, "incomplete")
            for name in (b"acme", b"core"):
                absent = await caller.post(path, data=lock.replace(name, b"nope"))
                assert absent.body == hidden.body.replace(name, b"nope")
    (run,) = json.loads((await hub.nobody.post(f"{path}&format=sarif", data=rebar)).body)["runs"]
    assert not run["invocations"][0]["executionSuccessful"]


async def test_third_party_lists_the_only_repositories_that_are_skipped(hub, mara):
    for caller, repository, query, expected in (
        (mara, "oban", "", 403),
        (mara, "oban", "third_party=oban", 200),
        (mara, "oban", "third_party=", 403),
        (mara, "oban", "thirdparty=", 400),
        (mara, "hexpm:beta", "", 403),
        (mara, "hexpm:beta", "third_party=hexpm:beta", 200),
        (hub.nobody, "oban", "third_party=other,oban", 200),
        (hub.nobody, "acme", "third_party=oban", 403),
    ):
        response = await caller.post(f"/api/check?fail=low&{query}", data=lock_from(repository))
        assert response.status == expected, (repository, query)


async def test_a_reference_becomes_a_valid_uri_in_sarif(hub):
    references = [{"type": "ADVISORY", "url": "https://example.org/a b|ü?c=%20#d"}]
    await put(hub, advisory(id="ACME-1", references=references))
    response = await hub.nobody.post("/api/check?format=sarif", data=AFFECTED)
    (rule,) = json.loads(response.body)["runs"][0]["tool"]["driver"]["rules"]
    assert rule["helpUri"] == "https://example.org/a%20b%7C%C3%BC?c=%20#d"


async def test_a_stored_lock_file_with_unreadable_packages_stays_incomplete(hub, mara):
    path = "/api/orgs/acme/projects/shop"
    uploaded = await mara.request("PUT", f"{path}/lock", data=lock_from("hexpm:beta"))
    assert uploaded.value["outcome"] == "incomplete"
    assert (await mara.get(path)).value["outcome"] == "incomplete"
    assert (await mara.get(PROJECTS)).value[0]["incomplete"]
    await mara.request("PUT", f"{path}/lock?third_party=hexpm:beta", data=lock_from("hexpm:beta"))
    assert (await mara.get(path)).value["outcome"] == "passed"
    assert not (await mara.get(PROJECTS)).value[0]["incomplete"]


async def test_third_party_requires_access_to_the_packages_of_a_rebar_lock(mara):
    path = "/api/orgs/acme/projects/shop"
    lock = b'[{<<"ledger">>,{pkg,<<"ledger">>,<<"1.0.0">>},0}].\n'
    for query, expected, outcome in (
        ("", 503, "incomplete"),
        ("third_party=", 403, "incomplete"),
        ("third_party=hexpm&allow_incomplete=true", 200, "incomplete"),
    ):
        assert (await mara.put(f"{path}/lock?fail=high&{query}", data=lock)).status == expected
        assert (await mara.get(path)).value["outcome"] == outcome


async def test_the_advice_names_the_lowest_release_that_passes_the_requested_level(hub, mara):
    versions = ("2.0.0", "2.1.0", "2.2.0")
    for version in versions:
        assert (await mara.publish(tarball("cowlib", version, {"a": b""}))).status == 201
    await put(
        hub,
        record("HIGH-1", "cowlib", rating="high", versions=versions[:1]),
        record("MEDIUM-1", "cowlib", rating="medium", versions=versions[:2]),
        record("LOW-1", "cowlib", rating="low", versions=versions),
    )

    async def advice(query):
        lock = mix_lock({"cowlib": "2.0.0"})
        text = (await mara.post(f"/api/check?format=text&{query}", data=lock)).body.decode()
        (found,) = (await mara.post(f"/api/check?{query}", data=lock)).value["findings"]
        return text.partition("-> ")[2].strip(), found["passing_version"]

    below = "update to {}, whose findings are below {}".format
    assert await advice("fail=high") == (below("2.1.0", "high"), "2.1.0")
    assert await advice("fail=medium") == (below("2.2.0", "medium"), "2.2.0")
    partial_fix = "no newer clean version is known; the findings of 2.1.0 are below high"
    assert await advice("fail=low") == (partial_fix, None)
    assert await advice("") == (below("2.1.0", "high"), None)

    await mara.publish(tarball("cowlib", "2.3.0", {"a": b""}))
    assert await advice("fail=high") == (below("2.1.0", "high") + "; 2.3.0 is clean", "2.1.0")
    assert await advice("") == ("update to 2.3.0", None)


async def test_a_requirement_that_the_lock_overrides_prevents_no_update(hub, mara):
    async def publish(name, version, **requirements):
        body = tarball(name, version, {"a": b""}, requirements=requirements)
        assert (await mara.publish(body)).status == 201

    await publish("low", "2.0.0")
    for version in ("2.0.0", "2.1.0"):
        await publish("cowlib", version, low=Requirement("~> 1.0"))
    await publish("gun", "1.0.0", cowlib=Requirement("~> 1.0"))
    await put(hub, record("HIGH-1", "cowlib", versions=["2.0.0"]))
    lock = mix_lock({"low": "2.0.0", "cowlib": "2.0.0", "gun": "1.0.0"})
    (found,) = (await mara.post("/api/check", data=lock)).value["findings"]
    assert (found["clean_version"], found["held_by"]) == ("2.1.0", [])
