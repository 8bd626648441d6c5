"""Every access path agrees with the manual's table on which package a name denotes.

The upstream has pine 1.0.0, and a hosted pine is 9.0.0.
"""

import re
from hashlib import sha256
from pathlib import Path

import pytest

from hexhub.actions.rules import name_changes
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from hexhub.domain.rules import upstream_names
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import registry as wire
from hexhub.mirror.operator_tasks import cache_export, prefetch
from tests.hexhub.browser import Browser
from tests.hexhub.packages import docs, package
from tests.hexhub.services.repositories.merged_registry import read
from tests.hexhub.sites.api.approvers import admin, approver, require_approvals
from tests.hexhub.sites.mcp.tool_calls import call_tool
from tests.support.locks import mix_lock

pytestmark = pytest.mark.extended

MANUAL = Path(__file__).parents[3] / "docs/reference/mirror.md"
VERSIONS = {"upstream": "1.0.0", "hosted": "9.0.0"}


def documented():
    section = MANUAL.read_text().partition("### Which package is served")[2].partition("\n#")[0]
    rows = [line.strip("| ").split(" | ") for line in section.splitlines() if line.startswith("| ")]
    return {state: cells for state, *cells in rows[1:]}


async def operate(pair, function, *arguments):
    await pair.hub.hub.store.transact(function, OPERATOR, *arguments, pair.hub.hub.now())


async def publish(user, version, repository="hexpm"):
    response = await user.publish(package("pine", version), repository=repository)
    assert response.status == 201, response.body
    path = f"/api/repos/{repository}/packages/pine/releases/{version}/docs"
    assert (await user.post(path, data=docs())).status == 201


async def upstream_publishes(pair):
    pair.upstream.clock.ahead = pair.hub.clock.ahead
    await publish(pair.author, "1.0.0")


async def a_build_uses_it(pair):
    assert (await pair.get("/tarballs/pine-1.0.0.tar")).status == 200


async def names_are_checked(pair):
    pair.between.fault = None
    pair.hub.clock.advance(300)
    await pair.hub.hub.mirror.names.check_names()


async def outage_begins(pair):
    pair.between.fault = "503"


async def is_reverted(pair):
    assert (await pair.mara.delete("/api/packages/pine/releases/9.0.0")).status == 204


async def is_removed(pair):
    await operate(pair, removals.remove_package, "hexpm", "pine", "a mistake")


def hosted_in(repository):
    return lambda pair: publish(pair.mara, "9.0.0", repository)


def allowed(repository, wins):
    return (
        *(upstream_publishes, a_build_uses_it),
        lambda pair: operate(pair, upstream_names.allow, repository, "pine", wins),
        hosted_in(repository),
    )


def unchecked(repository):
    return upstream_publishes, outage_begins, hosted_in(repository), names_are_checked


STATES = {
    "Unused": (upstream_publishes,),
    "Reserved": (
        *(upstream_publishes, a_build_uses_it),
        lambda pair: operate(pair, upstream_names.reserve, "pi*"),
    ),
    "Published before the upstream had it": (
        *(hosted_in("hexpm"), upstream_publishes, names_are_checked),
    ),
    "Published privately before the upstream had it": (
        *(hosted_in("acme"), upstream_publishes, names_are_checked),
    ),
    "Published before the upstream had it, then reverted": (
        hosted_in("hexpm"),
        is_reverted,
        *(upstream_publishes, names_are_checked),
    ),
    "Published before the upstream had it, then removed": (
        *(hosted_in("hexpm"), is_removed, upstream_publishes, names_are_checked),
    ),
    "Public, with `--wins own`": allowed("hexpm", "own"),
    "Public, with `--wins upstream`": allowed("hexpm", "upstream"),
    "Private, with `--wins own`": allowed("acme", "own"),
    "Private, with `--wins upstream`": allowed("acme", "upstream"),
    "Published unchecked after the upstream had it": unchecked("hexpm"),
    "Published privately and unchecked after the upstream had it": unchecked("acme"),
    "Published unchecked after the upstream had it, then reverted": (
        *(upstream_publishes, outage_begins, hosted_in("hexpm"), is_reverted, names_are_checked),
    ),
}


async def reach(pair, steps):
    await pair.hub.organization("acme", pair.mara)
    for step in steps:
        await step(pair)


def source_in(text):
    return "+".join(source for source, version in VERSIONS.items() if version in text) or "none"


async def by_status(pair, template):
    found = [v for v in VERSIONS.values() if (await pair.get(template.format(v))).status == 200]
    return source_in(found)


async def registry_entry(pair, path):
    response = await pair.get(path)
    if response.status != 200:
        return "none"
    # The transparent mirror keeps the upstream's signature on the upstream's packages.
    ours = path.startswith("/repo/") or "X-Cache" not in response.headers
    pem = (await pair.get("/public_key")).body if ours else pair.key_file.read_bytes()
    payload = wire.unseal(response.body, signing_key.load_public_key(pem), size_max=1 << 20)
    return source_in([each.version for each in wire.decode_package(payload).releases])


async def registry_paths(pair):
    listed = wire.decode_versions(await read(pair, "/repo/versions")).packages
    api = (await pair.get("/api/packages/pine")).value
    found = {
        "versions": source_in([version for each in listed for version in each.versions]),
        "API package": source_in([each["version"] for each in api.get("releases", ())]),
    }
    for base in ("", "/repo"):
        found[f"{base}/packages"] = await registry_entry(pair, f"{base}/packages/pine")
    for template in (
        *(f"{base}/tarballs/pine-{{}}.tar" for base in ("", "/repo")),
        *(f"{base}/docs/pine-{{}}.tar.gz" for base in ("", "/repo")),
        *(f"/api/packages/pine/releases/{{}}{end}" for end in ("", "/download", "/docs/download")),
    ):
        found[template] = await by_status(pair, template)
    return found


async def page_paths(pair):
    browser, copies = Browser(pair.hub), pair.hub.hub.mirror.index
    await copies.wait_until_stored("tarballs/pine-1.0.0.tar")
    await copies.flush()  # the search reads the tables
    page = await browser.get("/packages/pine")
    results = (await browser.get("/packages?search=pine")).text
    return {
        "page": source_in(page.text) if page.status == 200 else "none",
        "search": source_in(results) if re.search('href="/packages/pine[/"]', results) else "none",
        "MCP": source_in(await call_tool(pair.mara, "package", package="pine")),
    }


async def hosted_only_paths(pair):
    refs = await pair.get("/git/hexpm/pine/info/refs?service=git-upload-pack")
    badge = await pair.get("/packages/pine/badge.svg")
    return tuple(source_in(each.body.decode()) for each in (refs, badge))


async def is_transferred(pair):
    mirror = pair.hub.hub.mirror
    fetched = await prefetch.fetch_release(mirror, "pine", "1.0.0", None, docs=False)
    exported = await cache_export.refresh(mirror, "packages/pine")
    return {each.status for each in fetched}, exported.status


async def gate(pair, checksum=None):
    lock = mix_lock({"pine": "1.0.0"}, checksum=checksum)
    response = await pair.mara.post("/api/check?fail=critical", data=lock)
    kinds = [each["kind"] for found in response.value["findings"] for each in found["reasons"]]
    return response.status, kinds[:1]


def test_every_documented_state_is_tested():
    assert list(documented()) == list(STATES)


@pytest.mark.parametrize("state", STATES)
async def test_every_access_path_matches_the_manual(pair, state):
    registry, pages, verdict = documented()[state]
    await reach(pair, STATES[state])
    requested = pair.between.requests.copy()

    found = await registry_paths(pair)
    assert found == dict.fromkeys(found, registry)
    found = await page_paths(pair)
    assert found == dict.fromkeys(found, pages)
    git, badge = (each.replace("upstream", "none") for each in (registry, pages))
    assert await hosted_only_paths(pair) == (git, badge)
    is_mirrored = registry == "upstream"
    transferred = ({"had"}, "current") if is_mirrored else ({"missing"}, "obsolete")
    assert await is_transferred(pair) == transferred
    assert await gate(pair) == {"checked": (200, []), "`withheld`": (422, ["withheld"])}[verdict]
    if not is_mirrored:
        assert [path for path in pair.between.requests - requested if "pine" in path] == []
    if re.search("[pP]rivate", state):
        assert (await pair.mara.get("/repos/acme/tarballs/pine-9.0.0.tar")).status == 200


@pytest.mark.parametrize("evidence", ["/names", "/packages/pine"])
@pytest.mark.parametrize("fault", ["503", "hang"])
async def test_cached_files_protect_a_name_during_an_outage(pair, evidence, fault):
    await upstream_publishes(pair)
    assert (await pair.get(evidence)).status == 200
    pair.shorten_wait()
    pair.between.fault = fault
    pair.hub.clock.advance(3600)
    assert (await pair.mara.publish(package("pine", "9.0.0"))).status == 422
    assert (await pair.mara.publish(package("mine"))).status == 201


async def test_an_unchecked_package_never_yields_to_a_later_one(pair):
    async def upstream_publishes_later(pair):
        pair.hub.clock.advance(60)
        await upstream_publishes(pair)

    await reach(
        pair, (outage_begins, hosted_in("hexpm"), upstream_publishes_later, names_are_checked)
    )
    assert set((await registry_paths(pair)).values()) == {"hosted"}


async def test_a_staged_package_never_yields_to_one_that_appeared_before_its_approval(pair):
    await reach(pair, (outage_begins,))
    await require_approvals(pair.hub, 1)
    assert (await pair.mara.publish(package("pine", "9.0.0"), repository="acme")).status == 201
    for step in (names_are_checked, upstream_publishes, names_are_checked):
        await step(pair)
    rita = await approver(pair.hub, "rita")
    await admin(pair.hub, "rita")
    approved = await rita("/api/repos/acme/packages/pine/releases/9.0.0")
    assert approved.status == 200, approved.body
    await names_are_checked(pair)
    assert set((await registry_paths(pair)).values()) == {"none"}


async def test_the_gate_distinguishes_a_fork_from_the_upstream_release(pair):
    await reach(pair, allowed("hexpm", "own")[:-1])
    fork = package("pine", text="patched")
    assert (await pair.mara.publish(fork)).status == 201
    assert await gate(pair, sha256(fork).hexdigest()) == (200, [])
    assert await gate(pair, sha256(package("pine")).hexdigest()) == (422, ["withheld"])


async def test_an_exception_added_during_an_outage_keeps_a_private_name_protected(pair):
    await reach(pair, (outage_begins,))
    assert await name_changes.default_winner(pair.hub.hub, "acme", "pine") == "own"


async def test_a_stale_list_does_not_settle_an_unchecked_name(pair):
    await pair.get("/names")
    pair.hub.clock.advance(3600)
    await reach(pair, (upstream_publishes, outage_begins, hosted_in("hexpm")))
    await pair.hub.hub.mirror.names.check_names()
    await names_are_checked(pair)
    assert set((await registry_paths(pair)).values()) == {"upstream"}


async def test_an_exception_ends_the_yielding(pair):
    await reach(pair, unchecked("hexpm"))
    await operate(pair, upstream_names.allow, "hexpm", "pine", "own")
    assert set((await registry_paths(pair)).values()) == {"hosted"}


async def test_removing_a_package_that_yields_leaves_the_upstream_package_served(pair):
    await reach(pair, (*unchecked("hexpm"), is_removed))
    assert set((await registry_paths(pair)).values()) == {"upstream"}


@pytest.mark.parametrize("fault", [None, "503"])
async def test_the_gate_does_not_reveal_a_private_name(pair, fault):
    await reach(pair, (hosted_in("acme"),))
    pair.shorten_wait()
    pair.between.fault = fault
    pair.hub.clock.advance(3600)
    private, unknown = [
        await pair.hub.nobody.post("/api/check?fail=low", data=mix_lock({name: "9.0.0"}))
        for name in ("pine", "fern")
    ]
    assert (private.status, private.body.replace(b"pine", b"fern")) == (
        unknown.status,
        unknown.body,
    )
