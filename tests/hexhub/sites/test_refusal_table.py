"""The response to each kind of blocked release, by route, client and state of the upstream.

Each case has its own package, and concerns its release 1.1.0. A cell has the result for the entry,
and then for the tarball. `*` means that the client with a cached copy (mix for an entry, rebar3 for
a tarball) receives a replacement with status 200. `+` marks a served entry with a message.
"""

from datetime import timedelta

import pytest

from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.registry_values import Severity
from tests.hexhub.mirror.release_checks import add_rules, open_world, poll, settle
from tests.hexhub.mirror.releases.outages import unavailable
from tests.hexhub.mirror.releases.release_states import AGPL, VERSION
from tests.hexhub.packages import package
from tests.support import hex_upstream
from tests.support.hex_upstream import payload_of

pytestmark = pytest.mark.extended

MIX = "hex_core/0.19.0 hex/2.6.0"
REBAR3 = "hex_core/0.12.0 (rebar3/3.28.0) (httpc)"
GLEAM = "Gleam v1.14.0"
DENY = ("deny denied == 1.1.0", "deny all_denied", "deny absent_denied", "deny pattern_* > 1.0.0")
AUTOMATIC = ("cooldown 7d", "advisory high", "retired", "license deny AGPL-*")
PUBLISHED = (
    *("clean", "denied", "all_denied", "pattern_denied", "young", "vulnerable", "retired"),
    *("agpl", "removed", "all_removed", "withheld", "urgent"),
)
CASES = (*PUBLISHED[:-1], "absent", "absent_denied")
STATES = ("cached", "uncached", "cached, outage", "uncached, outage")

PUBLIC = """
case                 | cached        | uncached      | cached, outage | uncached, outage
/repo clean          | listed 200    | listed 200    | listed 200     | 503 503
/repo denied         | omitted+ 403* | omitted+ 403* | omitted+ 403*  | 503* 403*
/repo all_denied     | 403* 403*     | 403* 403*     | 403* 403*      | 503* 403*
/repo pattern_denied | omitted 403*  | omitted 403*  | omitted 403*   | 503* 403*
/repo young          | omitted 403*  | omitted 403*  | omitted 403*   | 503 503
/repo vulnerable     | omitted+ 403* | omitted+ 403* | omitted+ 403*  | 503 503
/repo retired        | omitted 403*  | omitted 403*  | omitted 403*   | 503 503
/repo agpl           | omitted 403*  | 403* 403*     | omitted 403*   | 503 503
/repo removed        | omitted 403*  | omitted 404   | omitted 403*   | 503 503
/repo all_removed    | 404* 403*     | 404 404       | 503* 403*      | 503 503
/repo withheld       | 404* 404*     | 404 404       | 404* 404*      | 404 404
/repo absent         | 404 404       | 404 404       | 503 503        | 503 503
/repo absent_denied  | 404* 404*     | 404* 404*     | 503* 403*      | 503* 403*
/ clean              | listed 200    | listed 200    | listed 200     | 503 503
/ denied             | listed+ 403*  | listed+ 403*  | listed+ 403*   | 503 403*
/ all_denied         | listed+ 403*  | listed+ 403*  | listed+ 403*   | 503 403*
/ pattern_denied     | listed 403*   | listed 403*   | listed 403*    | 503 403*
/ young              | listed 403*   | listed 403*   | listed 403*    | 503 503
/ vulnerable         | listed 403*   | listed 403*   | listed 403*    | 503 503
/ retired            | listed 403*   | listed 403*   | listed 403*    | 503 503
/ agpl               | listed 403*   | listed 403*   | listed 403*    | 503 503
/ removed            | omitted 403*  | omitted 404   | omitted 403*   | 503 503
/ all_removed        | 404 403*      | 404 404       | 503 403*       | 503 503
/ withheld           | 404 404*      | 404 404       | 404 404*       | 404 404
/ absent             | 404 404       | 404 404       | 503 503        | 503 503
/ absent_denied      | 404 404*      | 404 404*      | 503 403*       | 503 403*
"""
ALLOWLIST = """
case             | cached       | uncached     | cached, outage | uncached, outage
/repo clean      | 403* 403*    | 403* 403*    | 403* 403*      | 503* 403*
/repo vulnerable | listed 200   | listed 200   | listed 200     | 503 503
/repo young      | omitted 403* | omitted 403* | omitted 403*   | 503* 403*
/repo absent     | 404 404*     | 404 404*     | 503* 403*      | 503* 403*
/repo retired    | omitted 403* | omitted 403* | omitted 403*   | 503 503
/repo urgent     | listed 200   | listed 200   | listed 200     | 503 503
/ clean          | listed 403*  | listed 403*  | listed 403*    | 503 403*
/ vulnerable     | listed 200   | listed 200   | listed 200     | 503 503
/ young          | listed 403*  | listed 403*  | listed 403*    | 503 403*
/ absent         | 404 404*     | 404 404*     | 503 403*       | 503 403*
/ retired        | listed 403*  | listed 403*  | listed 403*    | 503 503
/ urgent         | listed 200   | listed 200   | listed 200     | 503 503
"""
VENDOR = """
case                           | cached        | uncached      | cached, outage | uncached, outage
/repo/repos/oban clean         | listed 200    | listed 200    | listed 200     | 503 503
/repo/repos/oban denied        | omitted+ 403* | omitted+ 403* | omitted+ 403*  | 503* 403*
/repo/repos/oban all_denied    | 403* 403*     | 403* 403*     | 403* 403*      | 503* 403*
/repo/repos/oban absent        | 404 404       | 404 404       | 503 503        | 503 503
/repo/repos/oban absent_denied | 404* 404*     | 404* 404*     | 503* 403*      | 503* 403*
/upstreams/oban clean          | listed 200    | listed 200    | listed 200     | 503 503
/upstreams/oban denied         | listed+ 403*  | listed+ 403*  | listed+ 403*   | 503 403*
/upstreams/oban all_denied     | listed+ 403*  | listed+ 403*  | listed+ 403*   | 503 403*
/upstreams/oban absent         | 404 404       | 404 404       | 503 503        | 503 503
/upstreams/oban absent_denied  | 404 404*      | 404 404*      | 503 403*       | 503 403*
"""
HOSTED = """
case                      | hosted
/repos/acme clean         | listed 200
/repos/acme denied        | omitted+ 403*
/repos/acme all_denied    | 403* 403*
/repos/acme young         | 403* 403*
/repos/acme agpl          | omitted 403*
/repos/acme removed       | omitted 404*
/repos/acme all_removed   | 404* 404*
/repos/acme absent        | 404 404
/repos/acme absent_denied | 404* 404*
"""


def column(table, title):
    head, *rows = ([cell.strip() for cell in line.split("|")] for line in table.strip().split("\n"))
    return {tuple(row[0].split()): row[head.index(title)] for row in rows}


def describe(response, is_entry):
    if response.status != 200:
        return str(response.status)
    if not is_entry:
        return "replaced" if b"BLOCKED BY THE HUB" in response.body else "200"
    entry = wire.decode_package(payload_of(response.body))
    if not entry.releases:
        return "replaced"
    is_listed = any(each.version == VERSION for each in entry.releases)
    return ("listed" if is_listed else "omitted") + "+" * ("X-Hex-Message" in response.headers)


async def observe_file(user, path):
    is_entry, found = "/packages/" in path, {}
    for agent in (MIX, REBAR3, GLEAM):
        response = await user.get(path, User_Agent=agent)
        found[agent] = describe(response, is_entry)
        if found[agent] == "replaced":
            assert response.headers["Cache-Control"] == "no-store"
    caching, other = (MIX, REBAR3) if is_entry else (REBAR3, MIX)
    assert found[other] == found[GLEAM], path
    assert found[caching] in (found[other], "replaced"), path
    return found[other] + "*" * (found[caching] == "replaced")


async def observe(user, routes, cases):
    found = {}
    for route in routes:
        for name in cases:
            files = (f"packages/{name}", f"tarballs/{name}-{VERSION}.tar")
            results = [await observe_file(user, f"{route.rstrip('/')}/{each}") for each in files]
            found[route, name] = " ".join(results)
    return found


async def start(world):
    node = await world.start("hub", serving_mode="hot", upstream_retry_attempts="0")
    user = await node.hub.user("mara")
    await node.hub.organization("acme", user)
    return node, user


def publish(upstream):
    for name in PUBLISHED:
        upstream.publish(name, "1.0.0")
        age = timedelta(days=1 if name in ("young", "urgent") else 30)
        upstream.publish(name, VERSION, age=age, licenses=AGPL if name == "agpl" else ["MIT"])
    upstream.set_advisories("vulnerable", VERSION, Severity.HIGH)
    upstream.retire("retired", VERSION)


async def reach(world, upstream, node, user, route, state):
    is_cached = state.startswith("cached")
    for name in PUBLISHED if is_cached else ():
        for version in ("1.0.0", VERSION):
            assert (await user.get(f"{route}/tarballs/{name}-{version}.tar")).status == 200
    await poll(node)
    for release in (("removed", VERSION), ("all_removed", VERSION), ("all_removed", "1.0.0")):
        upstream.remove(*release)
    await world.advance(minutes=5)
    await poll(node)
    assert (await node("package", "reserve", "withheld")).code == 0
    if state.endswith("outage"):
        upstream.outage = unavailable
        await world.advance(minutes=5)
    await settle(node)


@pytest.mark.parametrize("state", STATES)
async def test_responses_for_public_packages(tmp_path, state):
    async with open_world(tmp_path) as world:
        publish(world.upstream)
        node, user = await start(world)
        await reach(world, world.upstream, node, user, "/repo", state)
        await add_rules(node, *DENY, *AUTOMATIC)
        assert await observe(user, ("/repo", "/"), CASES) == column(PUBLIC, state)

        await add_rules(node, "deny *", "allow vulnerable", "allow young == 1.0.0")
        await add_rules(node, "allow-despite-deny retired", "allow-despite-cooldown clean")
        await add_rules(node, "allow-despite-deny urgent", "allow-despite-cooldown urgent")
        cases = ("clean", "vulnerable", "young", "absent", "retired", "urgent")
        assert await observe(user, ("/repo", "/"), cases) == column(ALLOWLIST, state)


@pytest.mark.parametrize("state", STATES)
async def test_responses_for_a_vendors_packages(tmp_path, state):
    async with open_world(tmp_path) as world, hex_upstream.serving("oban", vendor=True) as vendor:
        publish(vendor)
        node, user = await start(world)
        key = ("--public-key", str(tmp_path / "upstream.pem"))
        assert (await node("upstream", "add", "oban", vendor.url, "--org", "acme", *key)).code == 0
        await reach(world, vendor, node, user, "/upstreams/oban", state)
        await add_rules(node, *DENY, repository="oban")
        routes = ("/repo/repos/oban", "/upstreams/oban")
        cases = ("clean", "denied", "all_denied", "absent", "absent_denied")
        assert await observe(user, routes, cases) == column(VENDOR, state)


async def test_responses_for_an_organizations_packages(tmp_path):
    async with open_world(tmp_path) as world:
        node, user = await start(world)
        cases = ("clean", "denied", "all_denied", "young", "agpl", "removed", "all_removed")
        for name in cases:
            for version in ("1.0.0", VERSION):
                licenses = AGPL if (name, version) == ("agpl", VERSION) else ["MIT"]
                body = package(name, version, licenses=licenses)
                assert (await user.publish(body, repository="acme")).status == 201
        for target in (("acme/removed", VERSION), ("acme/all_removed",)):
            done = await node("package", "remove", *target, "--reason", "Malware", "--yes")
            assert done.code == 0, done
        await add_rules(node, *DENY, "cooldown 7d young", "license deny AGPL-*", repository="acme")
        cases += ("absent", "absent_denied")
        assert await observe(user, ("/repos/acme",), cases) == column(HOSTED, "hosted")
