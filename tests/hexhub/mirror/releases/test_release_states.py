"""Every access path agrees with the manual's table on whether a release is served.

Each state has its own package. Its release 1.1.0 has the state, and 1.0.0 has no findings.
"""

from datetime import timedelta

import pytest

from hexhub.actions.rules import rule_verdicts
from hexhub.formats.repository.registry_values import RetirementReason, Severity
from hexhub.mirror.operator_tasks import prefetch
from tests.hexhub.domain.catalog.stored_advisories import put
from tests.hexhub.mirror.release_checks import add_rules, gate, open_world, poll, releases
from tests.hexhub.mirror.releases.release_states import AGPL, MANUAL, VERSION, imported_advisory
from tests.hexhub.packages import docs, package
from tests.hexhub.sites.mcp.tool_calls import call_tool

pytestmark = pytest.mark.extended

RULES = ("cooldown 7d", "advisory high", "retired", "license deny AGPL-*", "deny denied == 1.1.0")
PACKAGES = {
    "Has no findings": "clean",
    "Is deprecated": "deprecated",
    "Matches a `deny` rule": "denied",
    "Is younger than the cooldown": "young",
    "Has a denied license": "was_agpl",
    "Has an allowed license, unlike the newest release": "was_mit",
    "Has an advisory": "vulnerable",
    "Has an imported advisory": "imported",
    "Is retired for security": "retired",
    "Had an advisory less than a day ago": "withdrawn",
    "Has an advisory only in the list": "listed_advisory",
    "Is retired only in the list": "listed_retirement",
    "Is missing only from the list": "unlisted",
    "Is missing only from the entry": "only_listed",
    "Was removed": "removed",
    "Was removed, but an old entry lists it": "replayed",
}
COLUMNS = ("transparent", "merged", "tarball", "pages", "docs", "gate")


def documented():
    section = MANUAL.read_text().partition("## Which releases are served")[2].partition("\n#")[0]
    rows = [line.strip("| ").split(" | ") for line in section.splitlines() if line.startswith("| ")]
    return {PACKAGES[state]: dict(zip(COLUMNS, cells, strict=True)) for state, *cells in rows[1:]}


async def reach_states(world, node, *, cached=True, branch=None):
    """Without `cached`, no hub sends a request until the upstream is in its final state."""
    nodes = [each for each in (node, branch) if each and cached]
    upstream = world.upstream
    for name in PACKAGES.values():
        upstream.publish(name, "1.0.0")
        if name == "only_listed":
            upstream.freeze("/packages/only_listed")
        age = timedelta(days=1 if name == "young" else 30)
        upstream.publish(name, VERSION, age=age, licenses=AGPL if name == "was_agpl" else ["MIT"])
    upstream.publish("was_agpl", "2.0.0")
    upstream.publish("was_mit", "2.0.0", licenses=AGPL)
    upstream.set_advisories("withdrawn", VERSION, Severity.HIGH)
    for each in nodes:
        for name in PACKAGES.values():
            for version in ("1.0.0", VERSION):
                await prefetch.fetch_release(each.hub.hub.mirror, name, version, None, docs=True)
        await prefetch.fetch_lists(each.hub.hub.mirror)
        await each.hub.nobody.get("/packages/clean")  # a download starts the polling
    old = {path: body for path, body in upstream.files.items() if "replayed" in path}

    upstream.freeze("/packages/listed_advisory", "/packages/listed_retirement")
    upstream.freeze("/packages/unlisted", f"/docs/unlisted-{VERSION}.tar.gz")
    upstream.freeze(f"/tarballs/unlisted-{VERSION}.tar")
    upstream.retire("deprecated", VERSION, RetirementReason.DEPRECATED)
    for name in ("retired", "listed_retirement"):
        upstream.retire(name, VERSION)
    for name in ("vulnerable", "listed_advisory"):
        upstream.set_advisories(name, VERSION, Severity.HIGH)
    upstream.set_advisories("withdrawn", VERSION)
    for name in ("unlisted", "removed", "replayed"):
        upstream.remove(name, VERSION)
    await put(node.hub, imported_advisory("pkg:hex/imported"))
    await world.advance(minutes=5)
    for each in nodes:
        await poll(each)

    upstream.stale |= old
    if cached:
        node.hub.hub.mirror.eviction.evict([node.hub.hub.mirror.index.get("packages/replayed")])
    await world.advance(minutes=5)


def agreed(*values):
    return values[0] if len(set(values)) == 1 else values


def listing(found):
    return "listed" if VERSION in found else "omitted"


async def tarball_paths(user, name, repository, *paths):
    statuses = [(await user.get(path)).status for path in paths]
    verdict = await rule_verdicts.evaluate_release(user.hub.hub, repository, name, VERSION)
    if set(statuses) == {404} and verdict.refused:
        return "none"
    statuses.append(403 if verdict.refused else 200)
    return agreed(*({200: "allowed", 403: "blocked"}.get(each, each) for each in statuses))


async def page_paths(user, name):
    text = await call_tool(user, "explain", package=name, version=VERSION)
    words = {
        "may be used here": "installable",
        "is refused": "blocked",
        "has no version": "none",
        "removed": "removed",
    }
    found = [next((state for word, state in words.items() if word in text), text)]
    if "/" not in name:  # private pages need a browser session
        page = await user.hub.nobody.get(f"/packages/{name}/{VERSION}", Accept="text/html")
        is_blocked = f"{VERSION} cannot be installed.".encode() in page.body
        is_removed = page.status == 404 and b"The upstream removed" in page.body
        otherwise = "none" if page.status == 404 else "installable"
        found.append("removed" if is_removed else "blocked" if is_blocked else otherwise)
    return agreed(*found)


async def gate_paths(user, name):
    kinds = await gate(user, name, VERSION)
    kind = agreed(*sorted(kinds if len(kinds) == 1 else kinds - {"rule"}))
    return kind if kind in ("passed", "contradicted") else f"`{kind}`"


async def upstream_paths(user, name):
    mirror, file = user.hub.hub.mirror, f"{name}-{VERSION}"
    verdict = await gate_paths(user, name)  # first, so that it must fill an empty cache itself
    transparent = listing(await releases(user, f"/packages/{name}"))
    selected = await prefetch.resolve(mirror, name, "~> 1.0")
    downloads = [f"{base}/tarballs/{file}.tar" for base in ("", "/repo")]
    downloads.append(f"/api/packages/{name}/releases/{VERSION}/download")
    return {
        "transparent": transparent,
        "merged": agreed(
            listing(await releases(user, f"/repo/packages/{name}")), listing([selected[name]])
        ),
        "tarball": await tarball_paths(user, name, "hexpm", *downloads),
        "pages": await page_paths(user, name),
        "docs": "served" if (await user.get(f"/docs/{file}.tar.gz")).status == 200 else "none",
        "gate": verdict,
    }


async def all_upstream_paths(node):
    user = await node.hub.user(f"user{node.hub.hub.store.applied}")
    return {name: await upstream_paths(user, name) for name in PACKAGES.values()}


async def test_every_access_path_matches_the_manual(tmp_path):
    expected = documented()
    assert list(expected) == list(PACKAGES.values())
    async with open_world(tmp_path) as world:
        outside = await world.start("outside")
        await reach_states(world, outside)

        unruled = await all_upstream_paths(outside)
        assert unruled.pop("only_listed")["gate"] == "contradicted"
        for name, found in unruled.items():
            is_removed = expected[name]["pages"] == "removed"
            served = ("omitted" if is_removed else "listed", "allowed")
            assert (found["merged"], found["tarball"]) == served, name

        await add_rules(outside, *RULES)
        assert await all_upstream_paths(outside) == expected

        # The results depend neither on memory nor on the cache rows of entries.
        outside = await world.start("outside")
        mirror = outside.hub.hub.mirror
        mirror.eviction.evict(row for row in mirror.index.all() if row.path.startswith("packages/"))
        assert await all_upstream_paths(outside) == expected

        inside = await world.start("inside", offline="true")
        await add_rules(inside, *RULES)
        await world.transfer(outside, inside)
        for name in ("removed", "replayed"):  # their tarballs are not imported
            expected[name]["tarball"] = "none"
        assert await all_upstream_paths(inside) == expected


def without_history():
    """The manual's exceptions for a hub that never had the earlier files."""
    expected = documented()
    expected |= dict.fromkeys(("withdrawn", "unlisted", "replayed"), expected["clean"])
    expected["removed"] = expected["only_listed"] | {"docs": "none", "gate": "`unknown`"}
    return expected


async def test_an_empty_cache_matches_the_manual(tmp_path):
    async with open_world(tmp_path) as world:
        node = await world.start("hub")
        await reach_states(world, node, cached=False)
        await add_rules(node, *RULES)
        assert not list(node.hub.hub.mirror.index.all())
        assert await all_upstream_paths(node) == without_history()


@pytest.mark.release
@pytest.mark.parametrize("cached", [False, True])
async def test_a_replica_matches_the_manual(tmp_path, cached):
    async with open_world(tmp_path) as world:
        voter = await world.start_member("voter")
        replica = await world.start_member("replica", "replica")
        await reach_states(world, voter, cached=cached)
        await add_rules(replica, *RULES)
        assert await all_upstream_paths(replica) == (documented() if cached else without_history())


async def test_a_branchs_own_rules_give_each_release_state_its_documented_verdict(tmp_path):
    async with open_world(tmp_path) as world:
        branch = await world.start_branch(await world.start("central"))
        await reach_states(world, branch, cached=False)
        await add_rules(branch, *RULES)
        assert await all_upstream_paths(branch) == without_history()


@pytest.mark.parametrize("cached", [False, pytest.param(True, marks=pytest.mark.release)])
async def test_the_rules_of_a_central_hub_reach_a_branch(tmp_path, cached):
    async with open_world(tmp_path) as world:
        central = await world.start("central")
        branch = await world.start_branch(central)
        await reach_states(world, central, branch=branch if cached else None)
        await add_rules(central, *RULES)
        await world.advance(minutes=5)
        user = branch.hub.nobody
        for name, row in documented().items():
            found = await gate(user, name, VERSION)
            status = (await user.get(f"/repo/tarballs/{name}-{VERSION}.tar")).status
            is_listed = name not in ("denied", "unlisted", "removed", "replayed")
            if row["tarball"] == "allowed":
                assert (found, status) == ({row["gate"].strip("`")}, 200), name
            elif cached and name != "only_listed":
                assert ("contradicted" if is_listed else "removed") in found, name
                assert status == 200, name
            else:
                expected = "contradicted" if is_listed else "incomplete"
                assert (found, status) == ({expected}, 404), name
            assert await gate(user, name, "1.0.0") == {"passed"}, name
            assert (await user.get(f"/repo/tarballs/{name}-1.0.0.tar")).status == 200, name


HOSTED = ("clean", "deprecated", "denied", "young", "was_agpl", "was_mit", "imported", "retired")


@pytest.fixture
async def acme(hub):
    mara = await hub.user("mara")
    await hub.organization("acme", mara)

    async def publish(name, version, licenses=("MIT",)):
        body = package(name, version, licenses=licenses, build_tools=["gleam"])
        assert (await mara.publish(body, repository="acme")).status == 201
        path = f"/api/repos/acme/packages/{name}/releases/{version}"
        assert (await mara.post(f"{path}/docs", data=docs())).status == 201
        return path

    for name in HOSTED:
        await publish(name, "1.0.0")
        if name != "young":
            path = await publish(name, VERSION, AGPL if name == "was_agpl" else ["MIT"])
        if reason := {"deprecated": "deprecated", "retired": "security"}.get(name):
            await mara.post(f"{path}/retire", {"reason": reason, "message": "do not use"})
    await publish("was_agpl", "2.0.0")
    await publish("was_mit", "2.0.0", AGPL)
    hub.clock.advance(timedelta(days=8).total_seconds())
    await publish("young", VERSION)
    await put(hub, imported_advisory("pkg:hex/acme/imported"))
    return mara


async def hosted_paths(user, name):
    refs = await user.get(f"/git/acme/{name}/info/refs?service=git-upload-pack")
    tags = [VERSION] if f"refs/tags/v{VERSION}".encode() in refs.body else []
    file = f"{name}-{VERSION}"
    downloads = [f"{base}/repos/acme/tarballs/{file}.tar" for base in ("", "/repo")]
    downloads.append(f"/api/repos/acme/packages/{name}/releases/{VERSION}/download")
    archive = await user.get(f"/repos/acme/docs/{file}.tar.gz")
    return {
        "transparent": "listed",
        "merged": agreed(
            listing(await releases(user, f"/repos/acme/packages/{name}")), listing(tags)
        ),
        "tarball": await tarball_paths(user, name, "acme", *downloads),
        "pages": await page_paths(user, f"acme/{name}"),
        "docs": "served" if archive.status == 200 else "none",
        "gate": await gate_paths(user, f"acme/{name}"),
    }


async def test_an_organization_has_the_same_results(acme):
    await add_rules(acme, *RULES, repository="acme")
    found = {name: await hosted_paths(acme, name) for name in HOSTED}
    assert found == {name: documented()[name] for name in HOSTED}
