"""Passwords and access tokens have their owner's access, limited by their scopes."""

from __future__ import annotations

import pytest
import pytest_asyncio

from hexhub.domain.accounts import users
from hexhub.domain.accounts.permissions import READS_ONLY
from hexhub.domain.core.audit import OPERATOR
from tests.hexhub.grants import authorize_device, bearer, code, second_factor
from tests.hexhub.hubs import Person, Response, TestHub
from tests.hexhub.shared_hub import hub
from tests.hexhub.sites.api.access_table import TABLE, Row, callers, request_row

__all__ = ["callers", "hub"]

pytestmark = pytest.mark.asyncio(loop_scope="module")

PASSWORD = "a good password"
NO_SECOND_FACTOR = "Two-factor authentication must be enabled for API write access"
OPEN_TO_ALL = ("/api/short_url",)
"""Writes that ask for no permission, and so for no second factor."""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def credentials(hub: TestHub, callers: dict[str, Person]) -> dict[str, Person]:
    """The owner of everything in the table, by what they may show."""
    assert callers["owner"].name == "mara"
    hashed = await hub.hub.auth.passwords.hash(PASSWORD)
    await hub.hub.store.transact(users.set_password, OPERATOR, "mara", hashed, hub.hub.now())
    return {
        "password": hub.basic("mara", PASSWORD),
        "token": bearer(hub, "mara", await authorize_device(hub, "mara", "api repositories")),
        "reading token": bearer(hub, "mara", await authorize_device(hub, "mara", "api:read")),
        "fetching token": bearer(hub, "mara", await authorize_device(hub, "mara", "repositories")),
    }


def of_owner(row: Row) -> int:
    return row.named.get("owner", row.others)


def is_guarded_write(row: Row) -> bool:
    """Listing an organization's rules needs the permission to change them."""
    return (row.method != "GET" or row.path.endswith("/rules")) and row.path not in OPEN_TO_ALL


def needs_no_permission(row: Row) -> bool:
    """Whether the row is open to credentials of any kind."""
    return row.named.get("fetcher", row.others) == row.others


async def request_every_row(person: Person) -> list[tuple[Row, Response]]:
    return [(row, await request_row(person, row)) for row in TABLE]


async def test_a_password_has_its_owners_access_except_for_key_checks(
    credentials: dict[str, Person],
) -> None:
    for row, response in await request_every_row(credentials["password"]):
        expected = 401 if row.path.startswith("/api/auth") else of_owner(row)
        assert response.status == expected, row


async def test_a_read_token_can_read_but_not_write(credentials: dict[str, Person]) -> None:
    for row, response in await request_every_row(credentials["reading token"]):
        if row.path.startswith("/api/auth"):
            assert response.status == 204
        elif is_guarded_write(row):
            assert (response.status, response.value["message"]) == (401, READS_ONLY), row
        elif "forest" in row.path and row.path.endswith("/download"):
            assert response.status == 404, "private archives take the permission to fetch"
        else:
            assert response.status == of_owner(row), row


async def test_a_repository_token_has_no_api_permissions(credentials: dict[str, Person]) -> None:
    for row, response in await request_every_row(credentials["fetching token"]):
        assert response.status == (of_owner(row) if needs_no_permission(row) else 401), row


async def test_a_token_writes_only_with_a_second_factor(
    hub: TestHub, credentials: dict[str, Person]
) -> None:
    for row, response in await request_every_row(credentials["token"]):
        if is_guarded_write(row):
            assert (response.status, response.value["message"]) == (403, NO_SECOND_FACTOR), row
        elif not row.path.startswith("/api/auth"):
            assert response.status == of_owner(row), row

    secret = await second_factor(hub, "mara")
    token = credentials["token"].authorization
    for row in filter(is_guarded_write, TABLE):
        without = await request_row(Person(hub, "mara", token), row)
        assert without.status == 401, row
        assert without.headers["WWW-Authenticate"] == 'Bearer realm="hex", error="totp_required"'
        data = b"no archive" if row.path.endswith(("/releases", "/docs")) else None
        response = await credentials["token"].request(
            row.method, row.path, json=row.body, data=data, headers={"x-hex-otp": code(hub, secret)}
        )
        assert response.status == of_owner(row), row
