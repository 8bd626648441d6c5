"""The endpoints that only a node in test mode has."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.hexhub import hubs
from tests.hexhub.grants import MIX, bearer, device, poll
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import package

ROUTES = [
    ("POST", "/api/user"),
    ("POST", "/api/key"),
    ("POST", "/api/repo"),
    ("POST", "/api/oauth_client"),
    ("POST", "/api/oauth_token"),
    ("POST", "/api/oauth_device_authorize"),
    ("GET", "/api/oauth_device_pending"),
]


@pytest.fixture
async def testing(tmp_path: Path) -> AsyncIterator[TestHub]:
    """A hub in test mode."""
    async with hubs.running(tmp_path, hex_test_mode="true") as hub:
        yield hub


@pytest.mark.extended
@pytest.mark.parametrize(("method", "path"), ROUTES)
async def test_testing_endpoints_are_404_outside_test_mode(
    hub: TestHub, mara: Person, method: str, path: str
) -> None:
    for person in (hub.nobody, mara):
        response = await person.request(method, path, json={"name": "forest", "username": "mara"})
        assert response.status == 404
        assert response.value == {"status": 404, "message": "Page not found"}


async def test_private_packages_stay_private_outside_test_mode(hub: TestHub, mara: Person) -> None:
    await hub.organization("forest", mara)
    assert (await hub.nobody.get("/repo/repos/forest/names")).status == 404


async def test_test_mode_registers_users_and_creates_organizations(testing: TestHub) -> None:
    created = await testing.nobody.post(
        "/api/users", erlang={"username": "user", "email": "user@mail.com", "password": "hunter42"}
    )
    assert created.status == 201
    basic = testing.basic("user", "hunter42")
    key = await basic.post(
        "/api/keys", erlang={"name": "my_key", "permissions": [{"domain": "api"}]}
    )
    user = Person(testing, "user", key.value["secret"])
    assert (await user.post("/api/repo", erlang={"name": "testorg"})).status == 204
    assert (await user.get("/api/orgs")).value[0]["name"] == "testorg"
    await user.publish(package("oak", "1.0.0"), repository="testorg")
    assert (await testing.nobody.get("/repo/repos/testorg/packages/oak")).status == 200
    assert (await testing.nobody.get("/repos/testorg/packages/oak")).status == 404
    assert (await testing.nobody.post("/api/repo", {"name": "other"})).status == 401


async def test_test_mode_creates_keys_and_users_with_a_second_factor(testing: TestHub) -> None:
    account = {"username": "user", "email": "user@mail.com", "password": "hunter42"}
    created = await testing.nobody.post("/api/user", account | {"tfa": {"secret": "A" * 16}})
    assert created.status == 201
    assert (await testing.basic("user", "hunter42").get("/api/keys")).status == 401

    key = await testing.nobody.post("/api/key", {"username": "user", "name": "my_key"})
    user = Person(testing, "user", key.value["secret"])
    await user.post("/api/repo", {"name": "testorg"})
    for repository in ("testorg", None):  # refused outside test mode
        assert (await user.publish(package("oak"), repository=repository)).status == 201
    assert (await testing.nobody.post("/api/key", {"username": "other"})).status == 400


async def test_test_mode_creates_oauth_clients_and_tokens(testing: TestHub) -> None:
    await testing.user("mara")
    client = "00000000-0000-4000-8000-000000000001"
    for _ in range(2):
        response = await testing.nobody.post(
            "/api/oauth_client",
            {"client_id": client, "name": "Hex CLI", "client_type": "public"},
        )
        assert (response.status, response.body) == (201, b"")
    for fields in ({"username": "mara"}, {"username": "mara", "client_id": client, "scope": "api"}):
        created = await testing.nobody.post("/api/oauth_token", fields)
        assert created.value["refresh_token"]
        assert (await bearer(testing, "mara", created.value).get("/api/users/me")).status == 200
    unknown = await testing.nobody.post("/api/oauth_token", {"username": "nobody"})
    assert (unknown.status, unknown.value) == (400, {"error": "User not found"})


async def test_test_mode_authorizes_a_device_without_a_browser(testing: TestHub) -> None:
    await testing.user("mara")
    none = await testing.nobody.get("/api/oauth_device_pending")
    assert (none.status, none.value) == (404, {"error": "No pending device codes"})
    await device(testing)
    authorization = await device(testing)
    pending = await testing.nobody.get("/api/oauth_device_pending")
    assert pending.value == {
        "user_code": authorization["user_code"],
        "device_code": authorization["device_code"],
        "status": "pending",
    }
    fields = {"user_code": authorization["user_code"], "username": "mara"}
    done = await testing.nobody.post("/api/oauth_device_authorize", fields)
    assert (done.status, done.value) == (200, {"status": "authorized"})
    assert (await poll(testing, authorization["device_code"], MIX)).status == 200
    again = await testing.nobody.post("/api/oauth_device_authorize", fields)
    assert again.status == 400
    assert "error" in again.value


@pytest.mark.extended
@pytest.mark.parametrize("invalid", [None, 5, "", ["x"], {"a": 1}, "a\0b"])
async def test_wrong_types_are_a_4xx(testing: TestHub, invalid: object) -> None:
    mara = await testing.user("mara")
    for method, path in ROUTES:
        fields = dict.fromkeys(
            ("name", "client_id", "username", "scope", "user_code", "redirect_uris"), invalid
        )
        response = await mara.request(method, path, json=fields)
        assert 400 <= response.status < 500, path
    assert testing.faults == []
