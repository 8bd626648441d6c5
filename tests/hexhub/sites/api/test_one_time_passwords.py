"""One-time passwords on the API: byte-exact challenges, limits, no replay guard."""

from __future__ import annotations

import base64
from datetime import timedelta
from pathlib import Path

import pytest

from tests.hexhub import hubs
from tests.hexhub.grants import authorize_device, bearer, code, second_factor
from tests.hexhub.hubs import Person, Response, TestHub
from tests.hexhub.packages import docs, package

PASSWORD = "a good password"
REQUIRED = 'Bearer realm="hex", error="totp_required"'
INVALID = 'Bearer realm="hex", error="invalid_totp"'


async def _create_key(person: Person, otp: str | None = None) -> Response:
    headers = {} if otp is None else {"x-hex-otp": otp}
    return await person.post("/api/keys", {"name": "laptop"}, headers=headers)


async def test_a_write_by_a_token_needs_two_factor_on_the_account(
    hub: TestHub, mara: Person
) -> None:
    response = await _create_key(bearer(hub, "mara", await authorize_device(hub, "mara")))
    assert response.status == 403
    assert (
        response.value["message"]
        == "Two-factor authentication must be enabled for API write access"
    )


async def test_a_write_with_a_token_requires_an_otp(hub: TestHub, mara: Person) -> None:
    secret = await second_factor(hub, "mara")
    me = bearer(hub, "mara", await authorize_device(hub, "mara"))
    missing = await _create_key(me)
    assert missing.status == 401
    assert missing.headers["WWW-Authenticate"] == REQUIRED
    assert missing.value["message"] == (
        "Two-factor authentication required. Include X-Hex-OTP header with your TOTP code."
    )
    rejected = await _create_key(me, "000000")
    assert rejected.status == 401
    assert rejected.headers["WWW-Authenticate"] == INVALID
    assert rejected.value["message"] == "Invalid two-factor authentication code"
    assert (await _create_key(me, code(hub, secret))).status == 201
    assert (await me.get("/api/users/me")).status == 200


async def test_one_otp_covers_a_release_its_docs_and_a_transfer(hub: TestHub, mara: Person) -> None:
    secret = await second_factor(hub, "mara")
    me = bearer(hub, "mara", await authorize_device(hub, "mara"))
    await hub.organization("forest", mara)
    headers = {"x-hex-otp": code(hub, secret)}
    statuses = [
        (
            await me.post(
                "/api/packages/acorn/releases?replace=false",
                data=package("acorn", "1.0.0"),
                headers=headers,
            )
        ).status,
        (
            await me.post("/api/packages/acorn/releases/1.0.0/docs", data=docs(), headers=headers)
        ).status,
        (
            await me.put(
                "/api/packages/acorn/owners/forest",
                {"level": "full", "transfer": True},
                headers=headers,
            )
        ).status,
    ]
    assert statuses == [201, 201, 204]


async def test_the_publish_endpoint_requires_an_otp(hub: TestHub, mara: Person) -> None:
    secret = await second_factor(hub, "mara")
    me = bearer(hub, "mara", await authorize_device(hub, "mara"))
    tarball = package("acorn", "1.0.0")
    assert (await me.publish(tarball)).headers["WWW-Authenticate"] == REQUIRED
    response = await me.post("/api/publish", data=tarball, headers={"x-hex-otp": code(hub, secret)})
    assert response.status == 201


async def test_the_otp_challenge_precedes_the_upload(hub: TestHub, mara: Person) -> None:
    """With `Expect` the challenge comes before anything is uploaded."""
    await second_factor(hub, "mara")
    me = bearer(hub, "mara", await authorize_device(hub, "mara"))
    response = await me.post(
        "/api/packages/acorn/releases",
        data=package("acorn", "1.0.0"),
        headers={"Expect": "100-continue"},
    )
    assert response.status == 401


@pytest.mark.extended
@pytest.mark.parametrize(("steps", "status"), [(-2, 401), (-1, 201), (0, 201), (3, 201), (5, 401)])
async def test_an_otp_is_valid_from_one_step_back_to_three_ahead(
    hub: TestHub, mara: Person, steps: int, status: int
) -> None:
    secret = await second_factor(hub, "mara")
    me = bearer(hub, "mara", await authorize_device(hub, "mara"))
    assert (await _create_key(me, code(hub, secret, steps))).status == status


@pytest.mark.extended
@pytest.mark.parametrize(
    "invalid", ["", "1", "12345", "1234567", "abcdef", "１２３４５６", "0" * 5000]
)
async def test_a_malformed_otp_is_invalid(hub: TestHub, mara: Person, invalid: str) -> None:
    await second_factor(hub, "mara")
    me = bearer(hub, "mara", await authorize_device(hub, "mara"))
    assert (await _create_key(me, invalid)).headers["WWW-Authenticate"] == INVALID


async def test_otp_guesses_are_limited_to_five(hub: TestHub, mara: Person) -> None:
    secret = await second_factor(hub, "mara")
    me = bearer(hub, "mara", await authorize_device(hub, "mara"))
    assert [(await _create_key(me, "000000")).status for _ in range(5)] == [401] * 5
    response = await _create_key(me, code(hub, secret))
    assert response.status == 429
    assert response.value["message"] == (
        "Too many failed two-factor authentication attempts. Please try again later."
    )
    assert (await me.get("/api/users/me")).status == 200
    hub.clock.ahead = timedelta(minutes=10, seconds=1)
    assert (await _create_key(me, code(hub, secret))).status == 201


async def test_otp_guesses_are_limited_to_twenty_per_ip_address(hub: TestHub, mara: Person) -> None:
    people = []
    for name in ("mara", "nils", "olga", "piet", "quin"):
        if name != "mara":
            await hub.user(name)
        secret = await second_factor(hub, name)
        people.append((bearer(hub, name, await authorize_device(hub, name)), secret))
    for person, _ in people[:4]:
        assert [(await _create_key(person, "000000")).status for _ in range(5)] == [401] * 5
    person, secret = people[4]
    assert (await _create_key(person, code(hub, secret))).status == 429


async def test_api_keys_never_require_an_otp(hub: TestHub, mara: Person) -> None:
    await second_factor(hub, "mara")
    assert (await _create_key(mara)).status == 201


# Basic


async def test_basic_authentication_requires_an_otp_after_enrollment(hub: TestHub) -> None:
    await hub.user("mara", password=PASSWORD)
    basic = hub.basic("mara", PASSWORD)
    assert (await _create_key(basic)).status == 201
    secret = await second_factor(hub, "mara")
    for otp in (None, "000000"):
        response = await _create_key(basic, otp)
        assert response.status == 401
        assert response.headers["WWW-Authenticate"] == 'Bearer realm="hex"'
        assert response.value["message"] == (
            "Two-factor authentication is on for this account. Use an API key or mix hex.user auth."
        )
    assert (await _create_key(basic, code(hub, secret))).status == 201


async def test_a_wrong_password_does_not_reveal_two_factor_enrollment(hub: TestHub) -> None:
    await hub.user("mara", password=PASSWORD)
    await second_factor(hub, "mara")
    response = await _create_key(hub.basic("mara", "wrong"))
    assert response.value["message"] == "invalid username and password combination"
    assert response.headers["WWW-Authenticate"] == "Basic realm=hex"


async def test_otp_guesses_with_basic_authentication_are_limited(hub: TestHub) -> None:
    await hub.user("mara", password=PASSWORD)
    secret = await second_factor(hub, "mara")
    basic = hub.basic("mara", PASSWORD)
    for _ in range(5):
        assert (await _create_key(basic, "000000")).status == 401
    assert (await _create_key(basic, code(hub, secret))).status == 429


async def test_malformed_basic_credentials_are_401(hub: TestHub) -> None:
    for raw in (b"\xff\xfe:\xff", b"mara", b":", b"a\0b:c"):
        encoded = base64.b64encode(raw).decode()
        response = await Person(hub, None, f"Basic {encoded}").get("/api/users/me")
        assert response.status == 401
    assert hub.faults == []


# Required by the operator


async def test_required_two_factor_blocks_publishing_by_unenrolled_users(tmp_path: Path) -> None:
    async with hubs.running(tmp_path, hexhub_require_two_factor="true") as hub:
        mara = await hub.user("mara", password=PASSWORD)
        refused = await mara.publish(package("acorn", "1.0.0"))
        assert refused.status == 403
        assert refused.value["message"] == (
            "Two-factor authentication must be enabled for API write access"
        )
        assert (await hub.basic("mara", PASSWORD).get("/api/users/me")).status == 401
        assert (await mara.get("/api/users/me")).status == 200
        await second_factor(hub, "mara")
        assert (await mara.publish(package("acorn", "1.0.0"))).status == 201
        await hub.organization("forest", mara)
        forest = await hub.key("forest", "api", organization=True)
        response = await forest.publish(package("oak", "1.0.0"), repository="forest")
        assert response.status == 201, "an organization has no second factor"
