"""Names stay withheld after their package is deleted, and exceptions survive their forks."""

from __future__ import annotations

from datetime import timedelta

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import organization_removal, package_moves, removals
from hexhub.domain.rules import upstream_names
from hexhub.domain.rules.upstream_names import Conflict
from hexhub.formats.repository import registry as wire
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.schema import FormerName, PublishingRules
from tests.hexhub.browser import Browser
from tests.hexhub.mirrors import Pair
from tests.hexhub.packages import package
from tests.hexhub.services.repositories.merged_registry import read


@pytest.fixture(autouse=True)
async def _organizations(pair: Pair) -> None:
    for name in ("acme", "zenith"):
        await pair.hub.organization(name, pair.mara)


async def operate(pair, function, *arguments):
    return await pair.hub.hub.store.transact(function, OPERATOR, *arguments, pair.hub.hub.now())


async def host(pair, repository, name):
    assert (await pair.mara.publish(package(name, "9.0.0"), repository=repository)).status == 201


async def delete(pair, how, repository, name):
    if how == "revert":
        path = f"/api/repos/{repository}/packages/{name}/releases/9.0.0"
        assert (await pair.mara.delete(path)).status == 204
    else:
        await operate(pair, removals.remove_package, repository, name, "a mistake")


async def is_served(pair, name):
    """Whether the upstream's package is served. Every route must agree."""
    pair.hub.clock.ahead += timedelta(minutes=5)
    paths = (f"/packages/{name}", f"/repo/tarballs/{name}-1.0.0.tar", f"/api/packages/{name}")
    found = {(await pair.get(path)).status == 200 for path in paths}
    listed = wire.decode_names(await read(pair, "/repo/names")).packages
    (served,) = found | {name in [each.name for each in listed]}
    return served


def conflicts(pair):
    with pair.hub.hub.store.view() as view:
        return upstream_names.list_conflicts(view)


@pytest.mark.extended
@pytest.mark.parametrize("how", ["remove", "revert"])
@pytest.mark.parametrize("repository", ["hexpm", "acme"])
async def test_deleted_name_is_withheld_until_it_is_allowed(pair, how, repository):
    await host(pair, repository, "vault")
    await delete(pair, how, repository, "vault")
    await pair.publish("vault", "1.0.0")
    assert not await is_served(pair, "vault")
    for text in ("vault", "vaul_"):
        assert (await pair.get(f"/api/packages?search={text}")).value == []
    assert [path for path in pair.between.requests if "vault" in path] == []
    await pair.hub.hub.mirror.names.check_names()
    assert conflicts(pair) == [Conflict(repository, "vault", "exists", "withheld")]
    await operate(pair, upstream_names.allow, repository, "vault", "upstream")
    assert (await is_served(pair, "vault"), conflicts(pair)) == (True, [])
    await operate(pair, upstream_names.disallow, repository, "vault")
    assert not await is_served(pair, "vault")


@pytest.mark.extended
@pytest.mark.parametrize("how", ["remove", "revert"])
@pytest.mark.parametrize("wins", ["own", "upstream"])
async def test_deleting_an_allowed_fork_serves_the_upstream_package(pair, how, wins):
    await pair.publish("pine", "1.0.0")
    await operate(pair, upstream_names.allow, "hexpm", "pine", wins)
    await host(pair, "hexpm", "pine")
    await delete(pair, how, "hexpm", "pine")
    mirror = pair.hub.hub.mirror
    await PrivateNames(mirror.upstream, mirror.index, mirror.cache, mirror.verified).backfill()
    assert (await is_served(pair, "pine"), conflicts(pair)) == (True, [])


async def test_removing_a_fork_that_awaits_approval_serves_the_upstream_package(pair):
    await pair.publish("pine", "1.0.0")
    await operate(pair, upstream_names.allow, "acme", "pine", "own")
    rules = PublishingRules(repository="acme", package="", approvals=1)
    await pair.hub.hub.store.transact(lambda tx: tx.put(rules))
    await host(pair, "acme", "pine")
    assert await is_served(pair, "pine")  # the fork is only staged
    await delete(pair, "remove", "acme", "pine")
    assert (await is_served(pair, "pine"), conflicts(pair)) == (True, [])


async def test_resolving_a_later_conflict_does_not_make_a_package_a_fork(pair):
    await host(pair, "hexpm", "vault")
    await pair.publish("vault", "1.0.0")
    pair.hub.clock.ahead += timedelta(minutes=5)
    await pair.hub.hub.mirror.names.check_names()
    await operate(pair, upstream_names.allow, "hexpm", "vault", "own")
    await delete(pair, "remove", "hexpm", "vault")
    assert not await is_served(pair, "vault")


async def test_exception_outlives_a_move_a_removal_and_its_organization(pair):
    await pair.publish("pine", "1.0.0")
    await operate(pair, upstream_names.reserve, "pi*")
    await operate(pair, upstream_names.allow, "acme", "pine", "upstream")
    await host(pair, "acme", "pine")
    for step in (
        (package_moves.move, "acme", "pine", "zenith"),
        (removals.remove_package, "zenith", "pine", "merged"),
        (organization_removal.remove, "zenith", "closed"),
    ):
        await operate(pair, *step)
        assert (await is_served(pair, "pine"), conflicts(pair)) == (True, []), step


async def test_upgrade_withholds_deleted_names_except_those_already_served(pair):
    hub = pair.hub.hub
    deleted = {"removed": "remove", "reverted": "revert", "served": "revert"}
    for name, how in (deleted | {"hosted": None}).items():
        await host(pair, "acme", name)
        if how:
            await delete(pair, how, "acme", name)
            await pair.publish(name, "1.0.0")
    await hub.store.transact(lambda tx: [tx.delete(row) for row in list(tx.scan(FormerName))])
    assert await is_served(pair, "served")  # as under 0.3.0
    await hub.mirror.index.wait_until_stored("packages/served")
    await hub.mirror.index.flush()
    await PrivateNames(
        hub.mirror.upstream, hub.mirror.index, hub.mirror.cache, hub.mirror.verified
    ).backfill()
    assert [name for name in deleted if await is_served(pair, name)] == ["served"]
    with hub.store.view() as view:
        assert {row.name for row in view.scan(FormerName)} == set(deleted)
    assert Conflict("acme", "served", "exists", "served") in conflicts(pair)

    await pair.hub.user("root", password="a good password", admin=True)
    root = Browser(pair.hub)
    await root.sign_in("root", "a good password")
    assert "Withhold upstream package" in (await root.get("/admin/names")).text
    await operate(pair, upstream_names.allow, "acme", "served", "own")
    assert not await is_served(pair, "served")
    assert "served" not in [each.name for each in conflicts(pair)]
