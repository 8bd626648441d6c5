"""Statuses by endpoint and caller, from docs/contributing/protocol/api.md#access-by-endpoint."""

from __future__ import annotations

import re

import pytest

from hexhub.domain.accounts import organization_keys
from hexhub.domain.accounts.permissions import role_required
from hexhub.node import app
from hexhub.sites.api import testing
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import package
from tests.hexhub.shared_hub import hub as hub
from tests.hexhub.sites.api.access_table import (
    CALLERS,
    NO_WRITE,
    TABLE,
    Row,
    callers as callers,
    request_row,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")


NOT_AUTHORIZED = "key not authorized for this action"
NOT_ALLOWED = "account not authorized for this action"
MISSING = "missing authentication information"
UNVERIFIED = "email not verified"
NO_PAGE = "Page not found"
EXPIRED = "API key expired on "
MISSING_WORD = re.compile(r"There is no |\S+ has no (version|rule) |\S+ \S+ has no documentation")
"""What is said in its place where a word of the address is wrong; test_missing.py looks at it."""


ELSEWHERE = {
    ("POST", "/api/publish"): "below: a publish is read before it is judged",
    ("POST", "/api/repos/{repository}/publish"): "below",
    ("DELETE", "/api/keys"): "test_keys: it ends the keys of the callers here",
    ("DELETE", "/api/orgs/{organization}/keys"): "test_keys",
    ("POST", "/api/users"): "test_users: closed by default",
    ("POST", "/api/users/{who}/reset"): "test_users: limited by address",
    ("POST", "/api/oauth/token"): "test_oauth: its errors have another shape",
    ("POST", "/api/oauth/device_authorization"): "test_oauth",
    ("POST", "/api/oauth/revoke"): "test_oauth",
    ("POST", "/api/oauth/revoke_by_hash"): "test_oauth",
}
"""Routes of the API that other tests walk, and why."""

IN_THE_MATRIX = (
    *("/hooks", "/invitations", "/publishers", "/trusted-publishing/", "/oidc/", "/provenance"),
    *("/projects", "/accepted-advisories", "/check", "/admin/configuration"),
    *("/publishing", "/secrets", "/staged", "/approve", "/reject", "/retention", "/restore"),
)
"""Parts of paths whose callers tests/hexhub/permission_matrix walks."""

NOT_THE_API = ("/api/cluster/", "/api/admin/")


def _matches_route(pattern: str, path: str) -> bool:
    parts, wanted = path.partition("?")[0].split("/"), pattern.split("/")
    return len(parts) == len(wanted) and all(
        one == two or two.startswith("{") for one, two in zip(parts, wanted, strict=True)
    )


async def test_every_route_has_a_row() -> None:
    of_test_mode = {(route.method, f"/api{route.pattern}") for route in testing.routes.under("")}
    routes = {
        (route.method, route.pattern)
        for route in app.router().routes
        if route.pattern.startswith("/api") and not route.pattern.startswith(NOT_THE_API)
    } - of_test_mode
    rowless = {
        (method, pattern)
        for method, pattern in routes
        if not any(row.method == method and _matches_route(pattern, row.path) for row in TABLE)
        and not any(part in pattern for part in IN_THE_MATRIX)
    }
    assert rowless == set(ELSEWHERE)


def _message(status: int, caller: str, row: Row) -> str | None:
    """What a refusal says."""
    changes_package = row.method != "GET" and row.path.startswith("/api/repos/forest/packages/")
    if changes_package and status in (403, 404):
        level = "full" if "/owners/" in row.path else "maintainer"
        if caller == "member" or (caller, level) == ("writer", "full"):
            return role_required("forest", level)
    if status == 404:
        return NO_PAGE
    if status == 403 and caller == "organization" and "forest" in row.path:
        return organization_keys.NO_ADMINISTRATOR
    if status == 403:
        return UNVERIFIED if caller == "unverified" else NOT_ALLOWED
    if status == 401:
        return {
            "nobody": MISSING,
            "wrong_key": "invalid API key",
            "revoked_key": "API key revoked",
            "expired_key": EXPIRED,
        }.get(caller, NOT_AUTHORIZED)
    return None


@pytest.mark.extended
@pytest.mark.parametrize("row", TABLE, ids=lambda row: f"{row.method} {row.path}")
async def test_each_caller_gets_the_status_of_the_table(
    callers: dict[str, Person], row: Row
) -> None:
    got, expected = {}, {}
    for name in CALLERS:
        response = await request_row(callers[name], row)
        status = row.named.get(name, row.others)
        message = response.value["message"] if response.status in (401, 403, 404) else None
        if message is not None and MISSING_WORD.match(message):
            message = NO_PAGE
        if message is not None and message.startswith(EXPIRED):
            message = EXPIRED
        got[name] = (response.status, message)
        expected[name] = (status, _message(status, name, row))
    assert got == expected


@pytest.mark.extended
@pytest.mark.parametrize("row", TABLE, ids=lambda row: f"{row.method} {row.path}")
async def test_every_401_has_a_challenge_and_nothing_else_has(
    callers: dict[str, Person], row: Row
) -> None:
    for name in CALLERS:
        response = await request_row(callers[name], row)
        challenge = response.headers.get("WWW-Authenticate")
        assert challenge == ("Basic realm=hex" if response.status == 401 else None)


PUBLISH = NO_WRITE | {"organization": 201}


@pytest.mark.extended
@pytest.mark.parametrize("name", CALLERS)
async def test_publishing_a_new_package_enforces_each_callers_permissions(
    callers: dict[str, Person], name: str
) -> None:
    response = await callers[name].publish(package(f"new_{name}"))
    assert response.status == PUBLISH.get(name, 201)


@pytest.mark.parametrize(
    ("name", "status"),
    [
        ("nobody", 422),
        ("wrong_key", 401),
        ("reader", 422),
        ("unverified", 422),
        ("owner", 422),
    ],
)
async def test_publish_validates_the_tarball_before_package_permissions(
    callers: dict[str, Person], name: str, status: int
) -> None:
    response = await callers[name].publish(b"no tarball")
    assert response.status == status


@pytest.mark.parametrize(
    ("name", "status"),
    [
        ("nobody", 401),
        ("stranger", 403),
        ("of_package", 200),
        ("of_other_package", 401),
        ("maintainer", 200),
        ("organization", 403),
        ("reader", 401),
    ],
)
async def test_replacing_a_release_enforces_each_callers_permissions(
    callers: dict[str, Person], name: str, status: int
) -> None:
    assert (await callers[name].publish(package("acorn"))).status == status


@pytest.mark.parametrize(
    ("name", "status"),
    [("member", 403), ("stranger", 404), ("writer", 201), ("organization", 201), ("nobody", 401)],
)
async def test_private_publishing_enforces_each_callers_permissions(
    callers: dict[str, Person], name: str, status: int
) -> None:
    response = await callers[name].publish(package(f"own_{name}"), repository="forest")
    assert response.status == status


async def test_a_package_key_cannot_recreate_its_deleted_package(hub: TestHub) -> None:
    """Not even when it was there: what comes back may be someone else's."""
    mara = await hub.key("mara", "api")
    await mara.publish(package("gone"))
    of_gone = await hub.key("mara", "package:gone")
    assert (await of_gone.delete("/api/packages/gone/releases/1.0.0")).status == 204
    for response in (
        await of_gone.publish(package("gone")),
        await of_gone.post("/api/packages/gone/releases", data=package("gone")),
    ):
        assert (response.status, response.value["message"]) == (401, NOT_AUTHORIZED)


async def test_a_disabled_account_is_rejected_immediately(hub: TestHub) -> None:
    otto = await hub.user("gone_otto", password="a good password")
    assert (await otto.get("/api/users/me")).status == 200
    by_password = hub.basic("gone_otto", "a good password")
    assert (await by_password.get("/api/users/me")).status == 200
    await hub.disable("gone_otto")
    assert (await otto.get("/api/users/me")).status == 401
    refused = await by_password.get("/api/users/me")
    assert (refused.status, refused.value["message"]) == (400, "account is disabled")
