"""Packages that move between repositories."""

from __future__ import annotations

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import package_moves
from hexhub.domain.sso import group_roles
from hexhub.errors import Invalid, NotFound
from tests.hexhub.domain.lifecycle.moves import move
from tests.hexhub.hubs import Person, TestHub
from tests.support.packages import Requirement, tarball

FILES = {"src/a.erl": b"-module(a).\n"}


async def status(who: Person, path: str) -> int:
    return (await who.get(path)).status


async def test_a_move_to_a_private_repository_retains_owners_and_history(
    hub: TestHub, mara: Person
) -> None:
    await hub.user("olaf")
    await hub.user("vera")
    await hub.organization("forest", mara, olaf="read")
    await mara.publish(tarball("acorn", "1.0.0", FILES))
    for owner in ("olaf", "vera"):
        await mara.put(f"/api/packages/acorn/owners/{owner}")
    await hub.nobody.get("/tarballs/acorn-1.0.0.tar")
    await hub.hub.counters.flush()

    await move(hub, "acorn", "hexpm", "forest")

    for path in ("/packages/acorn", "/tarballs/acorn-1.0.0.tar", "/api/packages/acorn"):
        assert await status(hub.nobody, path) == 404
    for path in ("packages/acorn", "tarballs/acorn-1.0.0.tar"):
        assert await status(mara, f"/repos/forest/{path}") == 200
    owners = (await mara.get("/api/repos/forest/packages/acorn/owners")).value
    assert [owner["username"] for owner in owners] == ["mara", "olaf"]
    log = (await mara.get("/api/repos/forest/packages/acorn/audit-logs")).value
    assert log[0]["action"] == "package.move"
    assert log[-1]["action"] == "release.publish"


async def test_a_private_package_becomes_public_and_has_an_owner(
    hub: TestHub, mara: Person
) -> None:
    await hub.organization("forest", mara)
    await mara.publish(tarball("acorn", "1.0.0", FILES), repository="forest")

    await move(hub, "acorn", "forest", "hexpm")

    assert await status(hub.nobody, "/packages/acorn") == 200
    assert await status(mara, "/repos/forest/packages/acorn") == 404
    owners = (await hub.nobody.get("/api/packages/acorn/owners")).value
    assert [owner["username"] for owner in owners] == ["forest"]
    assert (await mara.publish(tarball("acorn", "1.1.0", FILES))).status == 201


async def test_a_move_that_would_break_dependencies_is_refused(hub: TestHub, mara: Person) -> None:
    await hub.organization("forest", mara)
    await mara.publish(tarball("acorn", "1.0.0", FILES), repository="forest")
    oak = tarball(
        "oak", "1.0.0", FILES, requirements={"acorn": Requirement("~> 1.0", repository="forest")}
    )
    assert (await mara.publish(oak, repository="forest")).status == 201

    with pytest.raises(Invalid, match="depend on it: forest/oak"):
        await move(hub, "acorn", "forest", "hexpm")
    with pytest.raises(Invalid, match="private packages: forest/acorn"):
        await move(hub, "oak", "forest", "hexpm")
    with pytest.raises(NotFound):
        await move(hub, "beech", "forest", "hexpm")
    with pytest.raises(NotFound):
        await move(hub, "oak", "forest", "coast")


async def test_a_move_to_a_taken_name_is_refused(hub: TestHub, mara: Person) -> None:
    await hub.organization("forest", mara)
    for repository in (None, "forest"):
        await mara.publish(tarball("acorn", "1.0.0", FILES), repository=repository)

    with pytest.raises(Invalid, match="taken"):
        await move(hub, "acorn", "forest", "hexpm")


async def test_a_former_members_ownership_does_not_follow(hub: TestHub, mara: Person) -> None:
    store, now, olaf = hub.hub.store, hub.hub.now(), await hub.user("olaf")
    await hub.organization("forest", mara)
    await store.transact(group_roles.put, OPERATOR, "developers", "forest", "write", now)
    await store.transact(group_roles.apply, "olaf", ["developers"], "oidc", now)
    await mara.publish(tarball("acorn", "1.0.0", FILES), repository="forest")
    assert (await mara.put("/api/repos/forest/packages/acorn/owners/olaf")).status == 204
    await store.transact(group_roles.apply, "olaf", [], "oidc", now)

    moved = await store.transact(package_moves.move, OPERATOR, "forest", "acorn", "hexpm", now)

    assert (moved.result["owners"], moved.result["dropped"]) == (["forest"], ["owner olaf"])
    assert (await olaf.publish(tarball("acorn", "1.1.0", FILES))).status == 403
    assert (await mara.publish(tarball("acorn", "1.1.0", FILES))).status == 201


async def test_a_disabled_members_publisher_does_not_follow(hub: TestHub, mara: Person) -> None:
    olaf = await hub.user("olaf")
    await hub.organization("forest", mara, olaf="write")
    await olaf.publish(tarball("acorn", "1.0.0", FILES))
    await olaf.put("/api/packages/acorn/owners/mara")
    for owner in (olaf, mara):
        body = {"issuer": "github", "claims": {"repository": f"{owner.name}/acorn"}}
        assert (await owner.post("/api/packages/acorn/publishers", body)).status == 201
    await hub.disable("olaf")

    moved = await hub.hub.store.transact(
        package_moves.move, OPERATOR, "hexpm", "acorn", "forest", hub.hub.now()
    )

    assert (moved.result["owners"], moved.result["publishers"]) == (["mara"], ["mara/acorn"])
    assert moved.result["dropped"] == ["publisher olaf/acorn", "owner olaf"]
