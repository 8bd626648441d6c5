"""A private fork inherits the original's advisories in the gate."""

import html
import json
import re
from datetime import timedelta

import pytest
from msgspec.structs import replace

from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.repository.registry_values import Severity
from hexhub.schema import Package, Release, StagedRelease
from hexhub.services.repositories import fork_advisories
from tests.hexhub.browser import Browser
from tests.hexhub.mirror.release_checks import add_rules, gate, open_world
from tests.hexhub.mirror.releases.outages import unavailable
from tests.hexhub.packages import Requirement, package
from tests.support.advisories import record
from tests.support.locks import mix_lock
from tests.support.packages import tarball

PASSWORD = "a long enough password"


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        for version in ("1.0.0", "1.1.0", "1.2.0"):
            world.upstream.publish("jason", version)
        for version in ("1.0.0", "1.1.0"):
            world.upstream.set_advisories("jason", version, Severity.CRITICAL)
        world.upstream.retire("jason", "1.2.0")
        world.node = await world.start(
            "hub", upstream_retry_attempts="0", dependency_check="upstream"
        )
        world.user = await world.node.hub.user("mara", password=PASSWORD)
        await world.node.hub.organization("acme", world.user)
        yield world


async def publish(world, name, *versions):
    for version in versions:
        body = package(name, version, "patched", build_tools=["mix"])
        done = await world.user.publish(body, repository="acme")
        assert done.status == 201, done.body


async def fork(world, *versions):
    assert (await world.node("package", "allow", "acme/jason")).code == 0
    await publish(world, "jason", *versions)


async def check(world, version):
    lock = mix_lock({"acme/jason": version})
    return (await world.user.post("/api/check?project=acme", data=lock)).value


async def test_the_matching_version_fails_until_it_is_accepted(world):
    await fork(world, "1.0.0", "1.0.0-acme.1", "1.1.0", "1.2.0", "1.3.0")
    for version in ("1.0.0", "1.0.0-acme.1"):
        assert await gate(world.user, "acme/jason", version) == {"advisory"}
    for version in ("1.2.0", "1.3.0"):
        assert await gate(world.user, "acme/jason", version) == {"passed"}
    (finding,) = (await check(world, "1.0.0"))["findings"]
    (reason,) = finding["reasons"]
    assert "inherited from hexpm/jason 1.0.0" in json.dumps(reason)
    assert ("1.2.0" in json.dumps(finding), "1.1.0" in json.dumps(finding)) == (True, False)
    terms = ("--reason", "Patched", "--expires", f"{world.node.hub.clock.now():%Y-%m-%d}")
    assert (await world.node("advisory", "accept", "acme", reason["id"], *terms)).code == 0
    assert (await check(world, "1.0.0"))["outcome"] == "passed"


async def test_a_version_that_the_upstream_lacks_inherits_from_the_one_before(world):
    await fork(world, "0.9.0", "1.0.1", "1.1.1-acme.1", "1.1.2", "1.3.0")
    for version, base in (("1.0.1", "1.0.0"), ("1.1.1-acme.1", "1.1.0"), ("1.1.2", "1.1.0")):
        (finding,) = (await check(world, version))["findings"]
        assert f"inherited from hexpm/jason {base}" in json.dumps(finding["reasons"])
    suggested = json.dumps((await check(world, "1.0.1"))["findings"])
    assert ("1.3.0" in suggested, "1.1.2" in suggested) == (True, False)
    for version in ("0.9.0", "1.3.0"):
        assert await gate(world.user, "acme/jason", version) == {"passed"}


@pytest.mark.parametrize(
    ("affected", "failing"), [("1.2.0", {"1.2.0-acme.1", "1.3.0"}), ("1.3.0", {"1.3.0"})]
)
async def test_an_imported_advisory_is_inherited(world, affected, failing):
    versions = "0.9.0", "1.2.0-acme.1", "1.3.0"
    await fork(world, *versions)
    (file := world.folder / "osv.json").write_text(
        json.dumps(record("A-1", "jason", versions=[affected]))
    )
    assert (await world.node("advisory", "import", str(file))).code == 0
    for version in versions:
        expected = "advisory" if version in failing else "passed"
        assert await gate(world.user, "acme/jason", version) == {expected}


async def test_rules_do_not_block_the_fork(world):
    await fork(world, "1.0.0")
    await add_rules(world.node, "advisory low", "deny jason")
    await add_rules(world.node, "advisory low", repository="acme")
    assert await gate(world.user, "acme/jason", "1.0.0") == {"advisory"}
    assert (await world.user.get("/repos/acme/tarballs/jason-1.0.0.tar")).status == 200


async def store_without_marker(world, name):
    """Leave the row as 0.12.0 stores it."""
    await world.node.hub.hub.store.transact(
        lambda tx: tx.put(replace(tx.get(Package, "acme", name), forked=None))
    )


@pytest.mark.parametrize("has_marker", [True, False])
async def test_a_move_hides_no_advisory(world, has_marker):
    await world.node.hub.organization("beta", world.user)
    assert (await world.node("package", "allow", "acme/jason", "--wins", "own")).code == 0
    await publish(world, "jason", "1.0.0")
    if not has_marker:
        await store_without_marker(world, "jason")
    await world.advance(minutes=2)
    assert (await world.node("package", "allow", "beta/jason", "--wins", "own")).code == 0
    assert (await world.node("package", "move", "acme/jason", "beta")).code == 0
    assert await gate(world.user, "beta/jason", "1.0.0") == {"advisory"}


@pytest.mark.parametrize("has_marker", [True, False])
@pytest.mark.parametrize("change", ["allow acme/jason --wins own", "disallow acme/jason"])
async def test_a_changed_exception_hides_no_advisory(world, change, has_marker):
    await fork(world, "1.0.0")
    if not has_marker:
        await store_without_marker(world, "jason")
    await world.advance(minutes=2)
    assert (await world.node("package", *change.split())).code == 0
    assert await gate(world.user, "acme/jason", "1.0.0") == {"advisory"}


async def test_an_outage_makes_the_check_incomplete(world):
    await fork(world, "0.9.0", "1.0.0")
    assert await gate(world.user, "acme/jason", "0.9.0") == {"passed"}
    world.upstream.outage = unavailable
    assert await gate(world.user, "acme/jason", "1.0.0") == {"incomplete"}


@pytest.mark.parametrize("has_marker", [True, False])
async def test_a_later_upstream_namesake_is_no_original(world, has_marker):
    await publish(world, "ledger", "1.0.0")
    if not has_marker:
        await store_without_marker(world, "ledger")
    await world.advance(days=2)
    world.upstream.publish("ledger", "1.0.0", age=timedelta(0))
    world.upstream.set_advisories("ledger", "1.0.0", Severity.CRITICAL)
    await world.advance(days=2)
    await world.node.hub.hub.mirror.names.check_names()
    assert "acme" in (await world.node("package", "clashes")).out
    assert await gate(world.user, "acme/ledger", "1.0.0") == {"passed"}
    assert (await world.node("package", "allow", "acme/ledger")).code == 0
    assert await gate(world.user, "acme/ledger", "1.0.0") == {"passed"}


@pytest.mark.parametrize(
    ("version", "base"),
    [
        ("2.0.0-rc.1-acme.1", "2.0.0-rc.1"),
        ("2.0.0-rc.1.acme.1", "2.0.0-rc.1"),
        ("2.0.0-rc.10", "2.0.0"),
        ("2.0.0-acme.1", "2.0.0"),
        ("1.1.0", "1.1.0-rc.0 1.0.0"),
        ("1.1.0-rc.0", "1.1.0-rc.0"),
        ("3.0.0", "3.0.0"),
        ("10.0.0", "10.0.0"),
    ],
)
def test_the_base_of_a_pre_release_or_of_an_unrelated_namesake(version, base):
    listed = ["2.0.0", "2.0.0-rc.2", "2.0.0-rc.1", "1.1.0-rc.0", "1.0.0"]
    assert fork_advisories._find_bases(version, listed)[0] == base.split()


async def test_a_fork_after_a_pre_release_also_inherits_from_the_stable_release(world, tmp_path):
    world.upstream.publish("jason", "1.3.0-rc.1")
    world.upstream.set_advisories("jason", "1.3.0-rc.1", Severity.HIGH)
    await fork(world, "1.3.0-acme.1")
    (file := tmp_path / "osv.json").write_text(
        json.dumps(record("A-1", "jason", versions=["1.2.0"]))
    )
    assert (await world.node("advisory", "import", str(file))).code == 0
    found = json.dumps((await check(world, "1.3.0-acme.1"))["findings"])
    assert "inherited from hexpm/jason 1.3.0-rc.1" in found
    assert "inherited from hexpm/jason 1.2.0" in found


@pytest.mark.parametrize(
    ("forked", "needed", "repository"),
    [
        ("1.2.0-acme.1", "~> 1.0", "hexpm"),
        ("1.2.0-acme.1", "== 1.2.0-acme.1", "acme"),
        ("1.2.0", "~> 1.0", "acme"),
        ("1.2.0", "~> 2.0", "acme"),
    ],
)
async def test_rebar3_keeps_the_original_unless_it_requires_the_suffix(
    world, forked, needed, repository
):
    await fork(world, forked)
    library = package("ledger", requirements={"jason": Requirement(needed)})
    assert (await world.user.publish(library, repository="acme")).status == 201
    with world.node.hub.hub.store.view() as view:
        (stored,) = view.get(Release, "acme", "ledger", "1.0.0").requirements
    assert stored.repository == repository


async def test_a_plain_version_that_awaits_approval_keeps_a_dependency_private(world):
    hub = world.node.hub.hub
    await fork(world, "1.3.0-rc.1")
    rule = ("acme", "", {"approvals": 1}, hub.now())
    await hub.store.transact(publishing_rules.change, OPERATOR, *rule)
    library = package("ledger", requirements={"jason": Requirement("~> 1.3")})
    for body in (package("jason", "1.3.0", "patched"), library):
        await world.user.publish(body, repository="acme")
    with hub.store.view() as view:
        (stored,) = view.get(StagedRelease, "acme", "ledger", "1.0.0").release.requirements
    assert stored.repository == "acme"


async def publish_erlang(world, version):
    body = package("jason", version, "patched", build_tools=["rebar3"])
    return await world.user.publish(body, repository="acme")


async def test_a_fork_for_rebar3_cannot_take_a_version_of_its_original(world):
    await fork(world)
    for version in ("1.0.0", "1.1.0"):
        refused = await publish_erlang(world, version)
        assert refused.status == 422
        assert f"Add a suffix, as in {version}-acme.1" in refused.value["errors"]["version"]
        assert (await publish_erlang(world, f"{version}-acme.1")).status == 201


async def test_the_cached_lists_protect_the_original_during_an_outage(world):
    await fork(world)
    assert (await publish_erlang(world, "1.0.0-acme.1")).status == 201
    world.upstream.outage = unavailable
    await world.advance(minutes=5)
    assert (await publish_erlang(world, "1.1.0")).status == 422
    assert (await publish_erlang(world, "1.1.0-acme.1")).status == 201


async def test_a_plain_version_does_not_end_the_check(world):
    await fork(world)
    for version, status in (("0.1.0", 201), ("1.0.0", 422), ("1.0.1", 201)):
        assert (await publish_erlang(world, version)).status == status


@pytest.mark.parametrize(
    ("paths", "status"),
    [
        ("src/jason.erl", 422),
        ("src/jason.app.src lib/jason.ex", 422),
        ("src/jason_parser.erl lib/jason.ex", 201),
    ],
)
async def test_an_erlang_fork_is_recognized_if_mix_publishes_it(world, paths, status):
    await fork(world)
    body = tarball("jason", "1.0.0", dict.fromkeys(("mix.exs", *paths.split()), b"patched"))
    assert (await world.user.publish(body, repository="acme")).status == status


async def test_a_package_that_yields_its_name_is_checked_without_an_exception(world):
    world.upstream.outage = unavailable
    assert (await publish_erlang(world, "0.1.0")).status == 201
    world.upstream.outage = None
    await world.advance(minutes=10)
    await world.node.hub.hub.mirror.names.check_names()
    assert (await world.user.get("/repo/tarballs/jason-1.0.0.tar")).status == 200
    assert (await publish_erlang(world, "1.0.0")).status == 422


async def test_a_withheld_original_reserves_no_version(world):
    assert (await world.node("package", "allow", "acme/jason", "--wins", "own")).code == 0
    for version in ("1.0.0", "1.1.0"):  # the first one creates the package
        assert (await publish_erlang(world, version)).status == 201


async def test_a_later_upstream_namesake_reserves_no_version(world):
    await publish(world, "ledger", "1.0.0-rc.1")
    world.upstream.publish("ledger", "1.0.0", age=timedelta(0))
    await world.advance(days=2)
    await world.node.hub.hub.mirror.names.check_names()
    assert (await world.node("package", "allow", "acme/ledger")).code == 0
    body = package("ledger", "1.0.0", "ours", build_tools=["rebar3"])
    assert (await world.user.publish(body, repository="acme")).status == 201


@pytest.mark.parametrize("is_cached", [True, False])
async def test_an_identical_copy_keeps_its_version_but_cannot_be_modified(world, is_cached):
    copy = package("ranch", "1.0.0", build_tools=["rebar3"])
    world.upstream.publish("ranch", "1.0.0", body=copy)
    if is_cached:
        assert (await world.user.get("/repo/packages/ranch")).status == 200
    assert (await world.node("package", "allow", "acme/ranch")).code == 0
    assert (await world.user.publish(copy, repository="acme")).status == 201
    patched = package("ranch", "1.0.0", "patched", build_tools=["rebar3"])
    refused = await world.user.post("/api/repos/acme/publish?replace=true", data=patched)
    assert "Add a suffix" in refused.value["errors"]["version"]


async def read_page(world, path):
    browser = Browser(world.node.hub)
    await browser.sign_in("mara", PASSWORD)
    page = await browser.get(f"/packages/acme/{path}")
    assert page.status == 200
    return html.unescape(re.sub("<[^>]*>", "", page.text))


async def test_the_page_of_a_suffixed_fork_offers_an_override(world):
    await fork(world, "1.0.0-acme.1", "1.2.0")
    await publish(world, "ledger", "1.0.0-rc.1")
    text = await read_page(world, "jason/1.0.0-acme.1")
    for option in ("repo", "organization"):
        assert f'{{:jason, "== 1.0.0-acme.1", {option}: "acme", override: true}}' in text
    shown = await world.user.get("/api/repos/acme/packages/jason/releases/1.0.0-acme.1")
    assert shown.value["configs"]["mix.exs"] in text
    for path in ("jason/1.2.0", "ledger/1.0.0-rc.1"):
        assert "override" not in await read_page(world, path)


@pytest.mark.parametrize("has_marker", [True, False])
async def test_the_page_of_a_fork_never_reports_that_it_has_no_advisories(world, has_marker):
    await fork(world, "1.0.0")
    await publish(world, "ledger", "1.0.0")
    if not has_marker:
        await store_without_marker(world, "jason")
        assert (await world.node("package", "disallow", "acme/jason")).code == 0  # now undecided
    for name, is_fork in (("jason", True), ("ledger", False)):
        text = await read_page(world, f"{name}?show=advisories")
        assert ("inherits" in text, "No known security" in text) == (is_fork, not is_fork)
