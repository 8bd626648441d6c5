"""Owners of packages: add, list, remove, levels, transfer."""

from __future__ import annotations

import pytest
import pytest_asyncio

from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import package
from tests.hexhub.shared_hub import hub as hub, mara as mara, name as name

pytestmark = pytest.mark.asyncio(loop_scope="module")


LAST_FULL = "cannot demote the last full owner of a package"


@pytest_asyncio.fixture(scope="module", loop_scope="module", autouse=True)
async def other_users(hub: TestHub, mara: Person) -> dict[str, Person]:
    """Others, and an organization of mara's with a member."""
    found = {name: await hub.user(name) for name in ("otto", "tina", "vera")}
    await hub.organization("forest", mara, tina="write")
    return found


def _path(name: str, who: str = "", repository: str | None = None) -> str:
    prefix = f"/api/repos/{repository}" if repository else "/api"
    return f"{prefix}/packages/{name}/owners" + (f"/{who}" if who else "")


async def _owners(mara: Person, name: str, repository: str | None = None) -> dict[str, str]:
    value = (await mara.get(_path(name, repository=repository))).value
    found = {owner["username"]: owner["level"] for owner in value}
    assert list(found) == sorted(found)
    return found


@pytest.mark.extended
@pytest.mark.parametrize(
    ("body", "level"),
    [
        (None, "full"),
        ({}, "full"),
        ({"level": "full"}, "full"),
        ({"level": "maintainer"}, "maintainer"),
        ({"level": "maintainer", "transfer": False}, "maintainer"),
    ],
)
async def test_an_owner_is_added_with_a_level(
    mara: Person, name: str, body: dict[str, object] | None, level: str
) -> None:
    await mara.publish(package(name))
    response = await mara.put(_path(name, "otto"), body)
    assert (response.status, response.body) == (204, b"")
    assert await _owners(mara, name) == {"mara": "full", "otto": level}


async def test_an_omitted_owner_level_is_unchanged(mara: Person, name: str) -> None:
    await mara.publish(package(name))
    await mara.put(_path(name, "otto"), {"level": "maintainer"})
    await mara.put(_path(name, "otto"), {})
    assert await _owners(mara, name) == {"mara": "full", "otto": "maintainer"}
    await mara.put(_path(name, "otto"), erlang={"level": "full"})
    assert await _owners(mara, name) == {"mara": "full", "otto": "full"}


async def test_a_maintainer_may_do_all_but_change_owners(
    mara: Person, other_users: dict[str, Person], name: str
) -> None:
    otto = other_users["otto"]
    await mara.publish(package(name))
    await mara.put(_path(name, "otto"), {"level": "maintainer"})
    assert (await otto.publish(package(name, "1.1.0"))).status == 201
    for response in (
        await otto.put(_path(name, "tina"), {}),
        await otto.put(_path(name, "otto"), {"level": "full"}),
        await otto.delete(_path(name, "mara")),
        await otto.delete(_path(name, "otto")),
    ):
        assert response.status == 403
    assert await _owners(mara, name) == {"mara": "full", "otto": "maintainer"}


async def test_a_transfer_leaves_one_owner(mara: Person, name: str) -> None:
    await mara.publish(package(name))
    await mara.put(_path(name, "tina"), {"level": "maintainer"})
    response = await mara.put(_path(name, "otto"), {"level": "full", "transfer": True})
    assert response.status == 204
    assert await _owners(mara, name) == {"otto": "full"}
    assert (await mara.put(_path(name, "tina"), {})).status == 403


@pytest.mark.parametrize("transfer", ["true", 1, [True]])
async def test_only_a_true_transfer_flag_transfers_ownership(
    mara: Person, name: str, transfer: object
) -> None:
    await mara.publish(package(name))
    await mara.put(_path(name, "otto"), {"transfer": transfer})
    assert await _owners(mara, name) == {"mara": "full", "otto": "full"}
    refused = await mara.put(_path(name, "forest"), {"transfer": transfer})
    assert refused.status == 422


async def test_the_last_full_owner_keeps_the_level(mara: Person, name: str) -> None:
    await mara.publish(package(name))
    for who in ("mara", "otto"):
        response = await mara.put(_path(name, who), {"level": "maintainer", "transfer": True})
        assert (response.status, response.errors) == (422, {"username": LAST_FULL})
    response = await mara.put(_path(name, "mara"), {"level": "maintainer"})
    assert response.errors == {"username": LAST_FULL}
    await mara.put(_path(name, "otto"), {"level": "full"})
    assert (await mara.put(_path(name, "mara"), {"level": "maintainer"})).status == 204


@pytest.mark.parametrize("level", ["owner", "", 1, ["full"], {"a": 1}, True])
async def test_an_invalid_owner_level_is_422(mara: Person, name: str, level: object) -> None:
    await mara.publish(package(name))
    response = await mara.put(_path(name, "otto"), {"level": level})
    assert (response.status, response.errors) == (422, {"level": "is invalid"})
    assert await _owners(mara, name) == {"mara": "full"}


async def test_an_owner_is_removed(mara: Person, name: str) -> None:
    await mara.publish(package(name))
    await mara.put(_path(name, "otto"), {})
    assert (await mara.delete(_path(name, "mara"))).status == 204
    assert await _owners(mara, name) == {"otto": "full"}


async def test_a_public_package_keeps_an_owner_and_a_full_one(mara: Person, name: str) -> None:
    await mara.publish(package(name))
    response = await mara.delete(_path(name, "mara"))
    assert (response.status, response.errors) == (
        422,
        {"username": "cannot remove last owner of package"},
    )
    await mara.put(_path(name, "otto"), {"level": "maintainer"})
    response = await mara.delete(_path(name, "mara"))
    assert response.errors == {"username": "cannot remove the last full owner of package"}
    response = await mara.delete(_path(name, "tina"))
    assert response.errors == {"username": "user is not an owner of package"}
    assert await _owners(mara, name) == {"mara": "full", "otto": "maintainer"}


async def test_unknown_users_and_packages_are_404(mara: Person, name: str) -> None:
    assert (await mara.put(_path(name, "otto"), {})).status == 404
    assert (await mara.get(_path(name))).status == 404
    await mara.publish(package(name))
    for who in ("nobody_here", "nobody@example.org", "x" * 600, "a%2500b"):
        assert (await mara.put(_path(name, who), {})).status == 404
        assert (await mara.get(_path(name, who))).status == 404
        assert (await mara.delete(_path(name, who))).status == 404


@pytest.mark.extended
@pytest.mark.parametrize(
    "who",
    [
        "otto",
        "OTTO",
        "otto@example.org",
        "otto%40example.org",
        "otto%2540example.org",
        "OTTO%40EXAMPLE.ORG",
    ],
)
async def test_an_owner_is_found_by_escaped_username_or_email(
    mara: Person, name: str, who: str
) -> None:
    await mara.publish(package(name))
    assert (await mara.put(_path(name, who), {})).status == 204
    assert (await mara.get(_path(name, who))).value["username"] == "otto"
    assert (await mara.delete(_path(name, who))).status == 204
    assert await _owners(mara, name) == {"mara": "full"}


async def test_an_owner_is_found_by_an_email_with_a_plus_sign(
    hub: TestHub, mara: Person, name: str
) -> None:
    await hub.user(name, address=f"{name}+hex@example.org")
    await mara.publish(package(name))
    for who in (
        f"{name}+hex@example.org",
        f"{name}%2Bhex%40example.org",
        f"{name}%252Bhex%2540example.org",
    ):
        assert (await mara.put(_path(name, who), {})).status == 204
    assert await _owners(mara, name) == {"mara": "full", name: "full"}


async def test_an_organization_becomes_owner_by_transfer_only(
    hub: TestHub, mara: Person, other_users: dict[str, Person], name: str
) -> None:
    await mara.publish(package(name))
    response = await mara.put(_path(name, "forest"), {})
    assert response.errors == {
        "username": "organization ownership can only be transferred, removing all existing owners"
    }
    response = await mara.put(_path(name, "forest"), {"level": "maintainer", "transfer": True})
    assert response.errors == {
        "level": 'ownership level is required to be "full" for organization ownership'
    }
    body = {"level": "full", "transfer": True}
    assert (await mara.put(_path(name, "forest"), erlang=body)).status == 204
    assert await _owners(mara, name) == {"forest": "full"}
    assert (await other_users["tina"].publish(package(name, "1.1.0"))).status == 201
    assert (await other_users["tina"].put(_path(name, "otto"), {})).status == 403
    assert (await other_users["otto"].publish(package(name, "1.2.0"))).status == 403
    key = await hub.key("forest", "api", organization=True)
    assert (await key.publish(package(name, "1.3.0"))).status == 201
    assert (await mara.put(_path(name, "mara"), {"transfer": True})).status == 204


async def test_owners_of_private_packages_must_be_members(
    mara: Person, other_users: dict[str, Person], name: str
) -> None:
    await mara.publish(package(name), repository="forest")
    response = await mara.put(_path(name, "otto", "forest"), {})
    assert response.errors == {
        "username": "cannot add owner to private package when the user is not a member "
        "of the organization"
    }
    assert (await mara.put(_path(name, "tina", "forest"), {"level": "maintainer"})).status == 204
    assert await _owners(mara, name, "forest") == {"tina": "maintainer"}
    assert (await mara.delete(_path(name, "tina", "forest"))).status == 204
    assert await _owners(mara, name, "forest") == {}


async def test_owner_routes_accept_the_hexpm_repository_prefix(mara: Person, name: str) -> None:
    """Hex does for the owner check and the transfer."""
    await mara.publish(package(name))
    assert (await mara.put(_path(name, "otto", "hexpm"), {})).status == 204
    assert await _owners(mara, name, "hexpm") == {"mara": "full", "otto": "full"}


async def test_a_private_email_is_neither_searchable_nor_shown(
    hub: TestHub, mara: Person, name: str
) -> None:
    await hub.user(name, public=False)
    await mara.publish(package(name))
    assert (await mara.put(_path(name, f"{name}@example.org"), {})).status == 404
    assert (await mara.get(f"/api/users/{name}@example.org")).status == 404
    await mara.put(_path(name, name), {})
    shown = (await mara.get(_path(name, name))).value
    assert "email" not in shown
    assert f"{name}@" not in (await mara.get(f"/api/packages/{name}")).body.decode()
    assert (await mara.delete(_path(name, f"{name}@example.org"))).status == 204
