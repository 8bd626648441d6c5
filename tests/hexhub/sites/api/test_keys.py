"""Creating, listing, using and revoking API keys."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
import pytest_asyncio

from tests.hexhub.hubs import ERLANG, Person, Response, TestHub
from tests.hexhub.packages import package
from tests.hexhub.shared_hub import hub as hub, mara as mara, name as name

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def _create_key(person: Person, name: object, *permissions: Any, **more: object) -> Response:
    body = {"name": name, "permissions": list(permissions)} | more
    return await person.post("/api/keys", body)


async def test_a_new_key_works_and_its_secret_is_never_shown_again(
    hub: TestHub, mara: Person, name: str
) -> None:
    created = await _create_key(mara, name)
    key = Person(hub, None, created.value["secret"])
    shown = (await key.get(f"/api/keys/{name}")).value
    listed = (await mara.get("/api/keys")).value
    assert created.value["permissions"] == [{"domain": "api", "resource": None}]
    assert shown["authing_key"] is True
    assert shown["secret"] is None
    assert {entry["secret"] for entry in listed} == {None}
    assert [entry["name"] for entry in listed] == sorted(entry["name"] for entry in listed)
    assert [entry["name"] for entry in listed if entry["authing_key"]] == ["test"]


async def test_a_duplicate_key_name_gets_the_next_numeric_suffix(mara: Person, name: str) -> None:
    names = [(await _create_key(mara, name)).value["name"] for _ in range(3)]
    assert names == [name, f"{name}-2", f"{name}-3"]
    await mara.delete(f"/api/keys/{name}-2")
    assert (await _create_key(mara, name)).value["name"] == f"{name}-4"
    await mara.delete(f"/api/keys/{name}")
    assert (await _create_key(mara, name)).value["name"] == name
    await _create_key(mara, f"{name}-7")
    assert (await _create_key(mara, name)).value["name"] == f"{name}-8"


async def test_different_owners_can_use_the_same_key_name(
    hub: TestHub, mara: Person, name: str
) -> None:
    otto = await hub.user(name)
    await _create_key(mara, "shared")
    assert (await _create_key(otto, "shared")).value["name"] == "shared"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("sent", "stored"),
    [
        ([], [("api", None)]),
        (None, [("api", None)]),
        ([{"domain": "api"}], [("api", None)]),
        ([{"domain": "api", "resource": ""}], [("api", None)]),
        ([{"domain": "api", "resource": None}], [("api", None)]),
        ([{"domain": "api", "resource": "read"}], [("api", "read")]),
        ([{"domain": "api", "resource": "write"}], [("api", "write")]),
        ([{"domain": "repositories", "resource": ""}], [("repositories", None)]),
        ([{"domain": "repository", "resource": "forest"}], [("repository", "forest")]),
        ([{"domain": "docs", "resource": "forest"}], [("docs", "forest")]),
        ([{"domain": "package", "resource": "acorn"}], [("package", "hexpm/acorn")]),
        ([{"domain": "package", "resource": "hexpm/acorn"}], [("package", "hexpm/acorn")]),
        ([{"domain": "package", "resource": "forest/oak"}], [("package", "forest/oak")]),
        (
            [{"domain": "api", "resource": "read"}, {"domain": "repositories"}],
            [("api", "read"), ("repositories", None)],
        ),
    ],
)
async def test_valid_key_permissions_are_accepted(
    mara: Person, name: str, sent: object, stored: list[tuple[str, str | None]]
) -> None:
    for way in (
        {"json": {"name": name, "permissions": sent}},
        {"erlang": {"name": name, "permissions": sent}},
    ):
        created = await mara.request("POST", "/api/keys", **way)  # type: ignore[arg-type]
        assert created.status == 201
        assert created.value["permissions"] == [{"domain": d, "resource": r} for d, r in stored]


INVALID = "invalid resource for given domain"
NO_REPOSITORY = "you do not have access to this repository"
NO_PACKAGE = "you do not have access to this package"


@pytest.mark.parametrize(
    ("sent", "errors"),
    [
        ("api", "expected type list(map)"),
        ({"domain": "api"}, "expected type list(map)"),
        (["api"], "expected type list(map)"),
        ([{}], {"domain": "can't be blank"}),
        ([{"domain": "all"}], {"domain": "is invalid"}),
        ([{"domain": 1}], {"domain": "expected type string"}),
        ([{"domain": "api", "resource": "all"}], {"resource": INVALID}),
        ([{"domain": "api", "resource": 1}], {"resource": "expected type string"}),
        ([{"domain": "repositories", "resource": "forest"}], {"resource": INVALID}),
        ([{"domain": "repository"}], {"resource": INVALID}),
        ([{"domain": "package", "resource": ""}], {"resource": INVALID}),
        ([{"domain": "repository", "resource": "unknown"}], {"resource": NO_REPOSITORY}),
        ([{"domain": "repository", "resource": "birch"}], {"resource": NO_REPOSITORY}),
        ([{"domain": "docs", "resource": "birch"}], {"resource": NO_REPOSITORY}),
        ([{"domain": "repository", "resource": "x" * 5000}], {"resource": NO_REPOSITORY}),
        ([{"domain": "package", "resource": "unknown"}], {"resource": NO_PACKAGE}),
        ([{"domain": "package", "resource": "ottos"}], {"resource": NO_PACKAGE}),
        ([{"domain": "package", "resource": "a/b/c"}], {"resource": NO_PACKAGE}),
        ([{"domain": "package", "resource": "x" * 5000}], {"resource": NO_PACKAGE}),
        ([{"domain": "api"}] * 1000, "should have at most 100 item(s)"),
    ],
)
async def test_invalid_key_permissions_are_422(
    mara: Person, name: str, sent: object, errors: object
) -> None:
    response = await mara.post("/api/keys", {"name": name, "permissions": sent})
    assert (response.status, response.errors) == (422, {"permissions": errors})
    assert (await mara.get(f"/api/keys/{name}")).status == 404


@pytest_asyncio.fixture(scope="module", loop_scope="module", autouse=True)
async def others(hub: TestHub, mara: Person) -> Person:
    """Somebody else, with a package and an organization."""
    otto = await hub.user("otto")
    await hub.organization("forest", mara, otto="read")
    await hub.organization("birch", otto)
    await otto.publish(package("ottos"))
    await mara.publish(package("acorn"))
    await mara.publish(package("oak"), repository="forest")
    return otto


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        (None, "can't be blank"),
        ("", "can't be blank"),
        (1, "expected type string"),
        (["a"], "expected type string"),
        ("a\0b", "is invalid"),
        ("\x1b[2J", "must not contain control characters"),
        ("two\r\nlines", "must not contain control characters"),
        ("x" * 129, "should be at most 128 character(s)"),
        ("🌳" * 128, "should be at most 255 byte(s)"),
    ],
)
async def test_a_missing_or_invalid_key_name_is_422(
    mara: Person, given: object, problem: str
) -> None:
    response = await _create_key(mara, given)
    assert (response.status, response.errors) == (422, {"name": problem})


@pytest.mark.extended
@pytest.mark.parametrize("given", ["a b", "ü", "🌳" * 63, "a.b", "a%2Fb", "{}", "é-2"])
async def test_a_key_with_an_unusual_name_can_be_fetched_and_deleted(
    mara: Person, given: str
) -> None:
    created = await _create_key(mara, given)
    assert created.status == 201
    path = created.value["url"].removeprefix("http://localhost:4000")
    assert created.headers["Location"] == path
    assert (await mara.get(path)).value["name"] == created.value["name"]
    assert (await mara.delete(path)).status == 200


async def test_a_key_stays_revoked_when_the_clock_moves_back(
    hub: TestHub, mara: Person, name: str
) -> None:
    secret = (await _create_key(mara, name, {"domain": "api"})).value["secret"]
    holder = Person(hub, mara.name, secret)
    hub.clock.ahead += timedelta(days=2)
    try:
        assert (await mara.delete(f"/api/keys/{name}")).status == 200
    finally:
        hub.clock.ahead -= timedelta(days=2)
    assert (await holder.get("/api/users/me")).status == 401


async def test_revoking_a_key_returns_it_and_invalidates_it(
    hub: TestHub, mara: Person, name: str
) -> None:
    key = Person(hub, None, (await _create_key(mara, name)).value["secret"])
    assert (await key.get("/api/users/me")).status == 200
    response = await mara.delete(f"/api/keys/{name}")
    assert (response.status, response.value["name"]) == (200, name)
    assert response.value["authing_key"] is False
    assert response.value["revoke_at"] is not None
    refused = await key.get("/api/users/me")
    assert (refused.status, refused.value["message"]) == (401, "API key revoked")
    assert (await mara.get(f"/api/keys/{name}")).status == 404
    assert (await mara.delete(f"/api/keys/{name}")).status == 404
    assert name not in [entry["name"] for entry in (await mara.get("/api/keys")).value]


async def test_a_key_may_revoke_itself(hub: TestHub, mara: Person, name: str) -> None:
    key = Person(hub, None, (await _create_key(mara, name)).value["secret"])
    response = await key.delete(f"/api/keys/{name}")
    assert response.value["authing_key"] is True
    assert (await key.get("/api/keys")).status == 401


async def test_revoking_all_keys_returns_the_authenticating_key(hub: TestHub, name: str) -> None:
    person = await hub.user(name)
    second = Person(hub, None, (await _create_key(person, "second")).value["secret"])
    response = await second.request("DELETE", "/api/keys", headers={"Accept": ERLANG})
    assert (response.status, response.value["name"]) == (200, "second")
    assert response.value["authing_key"] is True
    assert response.value["revoke_at"] is not None
    for key in (person, second):
        assert (await key.get("/api/keys")).value["message"] == "API key revoked"


async def test_revoking_all_keys_with_a_password_returns_null(hub: TestHub, name: str) -> None:
    person = await hub.user(name, password="a good password")
    by_password = hub.basic(name, "a good password")
    response = await by_password.delete("/api/keys")
    assert (response.status, response.body) == (200, b"null")
    assert (await person.get("/api/keys")).status == 401
    assert (await by_password.get("/api/keys")).value == []


async def test_a_key_can_be_created_with_basic_authentication(hub: TestHub, name: str) -> None:
    await hub.user(name, password="a good password")
    for who in (name, name.upper(), f"{name}@example.org", f"{name}@EXAMPLE.org"):
        created = await _create_key(hub.basic(who, "a good password"), "laptop")
        assert created.status == 201
        assert (await Person(hub, None, created.value["secret"]).get("/api/users/me")).status == 200


@pytest.mark.parametrize("password", ["", "wrong", "a good password ", "A good password"])
async def test_a_wrong_password_cannot_create_a_key(
    hub: TestHub, mara: Person, password: str
) -> None:
    hub.clock.ahead += 30 * hub.minute  # so many wrong ones at once would be too many
    for who in ("otto", "nobody_here", "a\0b", "x" * 600):
        refused = await _create_key(hub.basic(who, password), "laptop")
        assert refused.status == 401
        assert refused.value["message"] == "invalid username and password combination"


async def test_an_expired_key_is_rejected(hub: TestHub, mara: Person, name: str) -> None:
    soon = (hub.hub.now() + hub.minute).isoformat()
    created = await _create_key(mara, name, revoke_at=soon)
    key = Person(hub, None, created.value["secret"])
    assert created.value["revoke_at"] == soon.replace("+00:00", "Z")
    assert (await key.get("/api/users/me")).status == 200
    hub.clock.ahead += 2 * hub.minute
    refused = await key.get("/api/users/me")
    assert refused.status == 401
    assert refused.value["message"].startswith("API key expired on 20")
    assert (await mara.get(f"/api/keys/{name}")).status == 404


@pytest.mark.parametrize(
    ("moment", "problem"),
    [
        ("2001-01-01T00:00:00Z", "must be in the future"),
        ("tomorrow", "is invalid"),
        ("9999-99-99T00:00:00Z", "is invalid"),
        (["2099-01-01"], "is invalid"),
        ({"at": 1}, "is invalid"),
        (True, "is invalid"),
        ("9999-12-31T23:59:59-23:00", "is invalid"),
    ],
)
async def test_a_key_expiry_must_be_a_future_timestamp(
    mara: Person, name: str, moment: object, problem: str
) -> None:
    response = await _create_key(mara, name, revoke_at=moment)
    assert (response.status, response.errors) == (422, {"revoke_at": problem})


async def test_keys_of_an_organization_are_its_own(
    hub: TestHub, mara: Person, others: Person
) -> None:
    created = await mara.post(
        "/api/orgs/forest/keys",
        {"name": "ci", "permissions": [{"domain": "repository", "resource": "forest"}]},
    )
    assert created.status == 201
    assert created.value["url"] == "http://localhost:4000/api/keys/ci"
    assert created.headers["Location"] == "/api/keys/ci"
    assert (await mara.get("/api/keys/ci")).status == 404
    assert (await mara.get("/api/orgs/forest/keys/ci")).value["name"] == "ci"
    assert (await others.get("/api/orgs/forest/keys")).status == 200
    assert (await others.delete("/api/orgs/forest/keys/ci")).status == 404
    key = Person(hub, None, created.value["secret"])
    assert (await key.get("/repos/forest/packages/oak")).status == 200
    elsewhere = await mara.post(
        "/api/orgs/forest/keys",
        {"name": "bad", "permissions": [{"domain": "repository", "resource": "birch"}]},
    )
    assert elsewhere.errors == {"permissions": {"resource": NO_REPOSITORY}}
    gone = await mara.delete("/api/orgs/forest/keys/ci")
    assert (gone.status, gone.value["name"]) == (200, "ci")
    assert (await key.get("/repos/forest/packages/oak")).status == 404


async def test_an_organization_admin_key_creates_keys_only_for_its_organization(
    hub: TestHub, mara: Person
) -> None:
    key = await hub.key("forest", "api", "organization", organization=True)
    created = await key.post("/api/orgs/forest/keys", {"name": "made-by-key"})
    assert created.status == 201
    assert (await key.post("/api/orgs/birch/keys", {"name": "no"})).status == 404
    response = await key.delete("/api/orgs/forest/keys")
    assert (response.status, response.value["authing_key"]) == (200, True)


async def test_a_use_is_noted_at_most_once_in_five_minutes(
    hub: TestHub, mara: Person, name: str
) -> None:
    created = await _create_key(mara, name)
    assert "last_use" not in created.value
    key = Person(hub, None, created.value["secret"])

    async def used_at() -> str:
        await key.get("/api/users/me")
        await hub.hub.counters.flush()
        return str((await mara.get(f"/api/keys/{name}")).value["last_use"]["used_at"])

    first = await used_at()
    hub.clock.ahead += 4 * hub.minute
    assert await used_at() == first
    hub.clock.ahead += 2 * hub.minute
    assert await used_at() > first


@pytest.mark.parametrize(
    ("domain", "resource", "personal", "organization"),
    [
        ("publish", None, "publish-only (", "publish-only ("),
        ("publish", "acme/core", "publish, limited", "publish, limited"),
        ("owners", "acme/core", "publish, limited", "org-admin ("),
        *(
            (each, None, "publish (", "org-admin (")
            for each in ("owners", "keys", "members", "administration")
        ),
    ],
)
async def test_a_permission_of_hexpm_is_refused_with_the_closest_preset(
    hub, mara, name, domain, resource, personal, organization
):
    await hub.organization(name, mara)
    key = {"name": name, "permissions": [{"domain": domain, "resource": resource}]}
    for path, preset in (("/api/keys", personal), (f"/api/orgs/{name}/keys", organization)):
        response = await mara.post(path, key)
        assert f"the closest preset is {preset}" in response.errors["permissions"]["domain"]
        assert (await mara.get(f"{path}/{name}")).status == 404
