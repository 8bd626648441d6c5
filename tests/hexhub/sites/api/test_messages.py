"""Notices and warnings that the API sends to Hex clients."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import announcements
from hexhub.errors import Invalid
from tests.hexhub import hubs
from tests.hexhub.hubs import Person, Response, TestHub
from tests.support import packages


async def test_a_key_that_expires_within_a_week_gets_a_warning(hub: TestHub, mara: Person) -> None:
    at = hub.hub.now() + timedelta(days=8)
    soon = await hub.key("mara", "api", revoke_at=at)
    assert "X-Hex-Message" not in (await soon.get("/api/users/me")).headers

    hub.clock.ahead += timedelta(days=2)

    message = (await soon.get("/api/users/me")).headers["X-Hex-Message"]
    assert message == f'"the API key test-2 expires on {at:%Y-%m-%d at %H:%M} UTC";level=warn'
    assert "X-Hex-Message" not in (await mara.get("/api/users/me")).headers


async def test_every_response_has_the_notice_until_it_is_cleared(hub: TestHub) -> None:
    store, now = hub.hub.store, hub.hub.now()
    await store.transact(announcements.put, OPERATOR, "down at 18:00", "fatal", now)

    for path in ("/api", "/api/packages", "/api/packages/nothing", "/api/users/me"):
        response = await hub.nobody.get(path)
        assert response.headers["X-Hex-Message"] == '"down at 18:00";level=fatal', path

    await store.transact(announcements.clear, OPERATOR, now)
    assert "X-Hex-Message" not in (await hub.nobody.get("/api")).headers


@pytest.mark.extended
@pytest.mark.parametrize("text", ["", None, 'say "x"', "two\nlines", "x" * 301, "käse", "a\\b"])
async def test_a_notice_that_a_terminal_cannot_show_is_refused(hub: TestHub, text: object) -> None:
    with pytest.raises(Invalid):
        await hub.hub.store.transact(announcements.put, OPERATOR, text, "warn", hub.hub.now())


PASSWORD = "a good password"


def advised(response: Response, words: str) -> bool:
    """Whether a client prints, as a warning, to use this instead."""
    text, _, level = response.headers["X-Hex-Message"].rpartition(";")
    assert level == "level=warn"
    assert (text[0], text[-1], text.count('"')) == ('"', '"', 2)
    return "is retired; " in text and words in text


@pytest.mark.parametrize("prefix", ["/api", ""])
async def test_a_deprecated_account_endpoint_names_its_replacement(
    hub: TestHub, mara: Person, prefix: str
) -> None:
    new = {"username": "oak", "email": "oak@example.org", "password": PASSWORD}

    reset = await hub.nobody.post(f"{prefix}/users/mara/reset")
    tried = await mara.get(f"{prefix}/users/mara/test")
    registered = await hub.nobody.post(f"{prefix}/users", new)

    assert (reset.status, tried.status, registered.status) == (204, 200, 403)
    assert advised(reset, f"go to {hub.hub.url}/password/reset")
    assert advised(tried, "mix hex.user whoami")
    assert advised(registered, "ask an administrator")


async def test_creating_a_key_with_a_password_gets_a_deprecation_warning(hub: TestHub) -> None:
    oak = await hub.user("oak", password=PASSWORD)
    await hub.organization("forest", oak)
    basic = hub.basic("oak", PASSWORD)

    for path in ("/api/keys", "/api/orgs/forest/keys"):
        created = await basic.post(path, {"name": "laptop"})
        assert created.status == 201, path
        assert advised(created, "mix hex.user auth"), path
        by_key = await oak.post(path, {"name": "laptop"})
        assert by_key.status == 201, path
        assert "X-Hex-Message" not in by_key.headers, path
    assert "X-Hex-Message" not in (await basic.get("/api/keys")).headers


async def test_open_registration_has_no_deprecation_warning(tmp_path: Path) -> None:
    async with hubs.running(tmp_path, registration="open") as hub:
        new = {"username": "oak", "email": "oak@example.org", "password": PASSWORD}
        response = await hub.nobody.post("/api/users", new)
    assert response.status == 201
    assert "X-Hex-Message" not in response.headers


async def test_notices_and_expiry_warnings_override_deprecation_warnings(
    hub: TestHub, mara: Person
) -> None:
    soon = await hub.key("mara", "api", revoke_at=hub.hub.now() + timedelta(days=1))
    expiring = await soon.get("/api/users/mara/test")
    assert "expires on" in expiring.headers["X-Hex-Message"]

    await hub.hub.store.transact(announcements.put, OPERATOR, "down", "fatal", hub.hub.now())
    noticed = await mara.get("/api/users/mara/test")
    assert noticed.headers["X-Hex-Message"] == '"down";level=fatal'


@pytest.mark.extended
@pytest.mark.parametrize(
    ("client", "has_header"),
    [
        ("Hex/2.0.6 (Elixir/1.14.0) (OTP/25.2.3)", True),
        ("Hex/2.1.0 (Elixir/1.14.0) (OTP/25.2.3)", False),
        ("Hex/2.2.2 (Elixir/1.14.0) (OTP/25.2.3) (CI)", False),
        ("hex_core/0.15.0 hex/2.4.2 (elixir/1.14.0) (OTP/25) (erts/13.1)", False),
        ("hex_core/0.15.0 hex/2.5.0-dev (elixir/1.14.0)", False),
        ("hex_core/0.15.0 hex/2.5.0 (elixir/1.14.0)", True),
        ("hex_core/0.15.0 hex/2.10.0 (elixir/1.14.0)", True),
    ],
)
async def test_clients_that_crash_on_the_message_header_get_it_in_the_body(
    hub: TestHub, client: str, has_header: bool
) -> None:
    await hub.user("oak", password=PASSWORD)
    basic = hub.basic("oak", PASSWORD)
    agent = {"User-Agent": client}

    created = await basic.post("/api/keys", {"name": "laptop"}, headers=agent)
    refused = await hub.nobody.post("/api/users", {"username": "elm"}, headers=agent)

    assert (created.status, refused.status) == (201, 403)
    assert ("X-Hex-Message" in created.headers, "X-Hex-Message" in refused.headers) == (
        has_header,
        has_header,
    )
    assert ("then run mix hex.user auth" in refused.value["message"]) is not has_header


async def test_old_clients_get_the_revoked_key_message_in_the_body(
    hub: TestHub, mara: Person
) -> None:
    await hub.organization("forest", mara)
    key = await hub.key("mara", "repositories")
    assert (await mara.delete("/api/keys/test-2")).status == 200

    response = await key.get("/repos/forest/names", **{"User-Agent": "hex_core/0.15.0 hex/2.4.2"})

    assert (response.status, response.body) == (404, b"Page not found\nAPI key revoked\n")
    assert "X-Hex-Message" not in response.headers


async def test_a_publish_response_includes_tarball_warnings(mara: Person) -> None:
    for name in ("odd", "plain"):  # a first release has its own message
        await mara.publish(packages.tarball(name, "0.1.0", {"lib/a.ex": b""}))
    odd = {f"lib/{name}.ex": b"" for name in ("a", "A", "b", "B", "c", "C", "d", "D")}
    response = await mara.publish(packages.tarball("odd", "1.0.0", odd))
    assert response.status == 201
    assert response.headers["X-Hex-Message"] == (
        '"lib/A.ex and lib/a.ex differ only in case; lib/B.ex and lib/b.ex differ only in case; '
        'lib/C.ex and lib/c.ex differ only in case; and 1 more";level=warn'
    )
    plain = await mara.publish(packages.tarball("plain", "1.0.0", {"lib/a.ex": b""}))
    assert (plain.status, "X-Hex-Message" in plain.headers) == (201, False)


async def test_tarball_warnings_are_omitted_for_old_clients(mara: Person) -> None:
    odd = packages.tarball("odd", "1.0.0", {"lib/a.ex": b"", "lib/A.ex": b""})
    old = {"User-Agent": "Hex/2.2.2 (Elixir/1.18.0) (OTP/27)"}
    response = await mara.post("/api/publish", data=odd, headers=old)
    assert (response.status, "X-Hex-Message" in response.headers) == (201, False)
