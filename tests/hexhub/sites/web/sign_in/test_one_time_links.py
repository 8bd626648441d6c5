"""The forms of one-time links: the first administrator, and a new password."""

from __future__ import annotations

import re
from datetime import timedelta
from urllib.parse import urlencode

import pytest

from hexhub.domain.accounts import users
from hexhub.domain.core.audit import OPERATOR
from tests.hexhub.hubs import Response, TestHub

FORM = "application/x-www-form-urlencoded"


async def _send(hub: TestHub, path: str, **fields: str) -> Response:
    return await hub.nobody.post(
        path, data=urlencode(fields).encode(), headers={"Content-Type": FORM}
    )


def _first_run(hub: TestHub, **changed: str) -> dict[str, str]:
    fields = {
        "token": hub.hub.first_run_token or "",
        "username": "mara",
        "email": "mara@example.org",
        "password": "a good password",
    }
    return fields | changed


async def test_the_first_administrator_is_created_once(hub: TestHub) -> None:
    link = f"/first-run?token={hub.hub.first_run_token}"
    form = await hub.nobody.get(link)
    assert form.status == 200
    assert b'name="password"' in form.body
    done = await _send(hub, "/first-run", **_first_run(hub))
    assert (done.status, done.headers["Location"]) == (303, "/admin")
    assert "hexhub=" in done.headers["Set-Cookie"]
    with hub.hub.store.view() as view:
        assert users.find(view, "mara").admin
    assert (await hub.basic("mara", "a good password").get("/api/users/me")).status == 200
    assert (await hub.nobody.get(link)).status == 404
    again = await _send(
        hub, "/first-run", **_first_run(hub, username="otto", email="o@example.org")
    )
    assert again.status == 404
    assert (await hub.nobody.get("/api/users/otto")).status == 404


@pytest.mark.extended
@pytest.mark.parametrize(
    ("changed", "message"),
    [
        ({"username": "ab"}, "Use at least 3 characters."),
        ({"username": "hexpm"}, "This name is reserved."),
        ({"email": "nowhere"}, "Enter an email address such as"),
        ({"password": "short"}, "Use at least 8 characters."),
        ({"username": '"><script>alert(1)</script>'}, "Use lowercase letters"),
    ],
)
async def test_the_first_run_form_shows_validation_errors(
    hub: TestHub, changed: dict[str, str], message: str
) -> None:
    response = await _send(hub, "/first-run", **_first_run(hub, **changed))
    text = response.body.decode()
    assert response.status == 422
    assert message in text
    assert "<script>alert" not in text
    assert "a good password" not in text
    assert (await _send(hub, "/first-run", **_first_run(hub))).status == 303


@pytest.mark.extended
@pytest.mark.parametrize("token", ["", "wrong", "0" * 48, "ü", "x" * 5000])
async def test_the_first_run_form_is_404_without_its_token(hub: TestHub, token: str) -> None:
    assert (await hub.nobody.get(f"/first-run?{urlencode({'token': token})}")).status == 404
    assert (await _send(hub, "/first-run", **_first_run(hub, token=token))).status == 404
    assert (await hub.nobody.get("/first-run")).status == 404


async def test_the_first_run_link_is_invalid_once_an_administrator_exists(hub: TestHub) -> None:
    await hub.user("otto", admin=True)
    assert (await hub.nobody.get(f"/first-run?token={hub.hub.first_run_token}")).status == 404
    assert (await _send(hub, "/first-run", **_first_run(hub))).status == 404


async def test_a_regular_user_does_not_invalidate_the_first_run_link(hub: TestHub) -> None:
    await hub.user("otto")
    assert (await hub.nobody.get(f"/first-run?token={hub.hub.first_run_token}")).status == 200


async def test_the_first_run_link_expires_after_a_day(hub: TestHub) -> None:
    link = f"/first-run?token={hub.hub.first_run_token}"
    hub.clock.ahead += timedelta(hours=23, minutes=59)
    assert (await hub.nobody.get(link)).status == 200
    hub.clock.ahead += timedelta(minutes=2)
    assert (await hub.nobody.get(link)).status == 404
    assert (await _send(hub, "/first-run", **_first_run(hub))).status == 404


async def _link(hub: TestHub, name: str) -> str:
    """The secret of a link for a new password."""
    token = hub.hub.new_token()
    await hub.hub.store.transact(
        users.add_link,
        OPERATOR,
        hub.hub.secret_hash(token),
        "password",
        name,
        hub.hub.now() + timedelta(hours=24),
        hub.hub.now(),
    )
    return token


async def test_a_password_is_set_by_its_link_once(hub: TestHub) -> None:
    await hub.user("otto", password="the one before")
    key = await _link(hub, "otto")
    form = await hub.nobody.get(f"/password/new?username=otto&key={key}")
    assert form.status == 200
    assert b"otto" in form.body
    short = await _send(hub, "/password/new", key=key, password="short")
    assert short.status == 422
    assert b"Use at least 8 characters." in short.body
    assert (await _send(hub, "/password/new", key=key, password="the new one")).status == 200
    assert (await hub.basic("otto", "the new one").get("/api/users/me")).status == 200
    assert (await hub.basic("otto", "the one before").get("/api/users/me")).status == 401
    assert (await _send(hub, "/password/new", key=key, password="another one")).status == 404


async def test_a_password_link_expires_when_replaced_or_after_a_day(hub: TestHub) -> None:
    await hub.user("otto")
    first, second = await _link(hub, "otto"), await _link(hub, "otto")
    assert (await hub.nobody.get(f"/password/new?key={first}")).status == 404
    assert (await hub.nobody.get(f"/password/new?key={second}")).status == 200
    hub.clock.ahead += timedelta(hours=25)
    assert (await hub.nobody.get(f"/password/new?key={second}")).status == 404
    assert (await _send(hub, "/password/new", key=second, password="a good password")).status == 404


async def test_a_disabled_account_loses_its_link(hub: TestHub) -> None:
    await hub.user("otto")
    key = await _link(hub, "otto")
    await hub.disable("otto")
    assert (await hub.nobody.get(f"/password/new?key={key}")).status == 404


async def test_link_secrets_are_not_stored_in_the_tables(hub: TestHub) -> None:
    await hub.user("otto")
    key = await _link(hub, "otto")
    files = [path for path in (hub.folder / "data").rglob("*") if path.is_file()]
    assert files
    assert not any(key.encode() in path.read_bytes() for path in files)


async def test_link_pages_have_strict_content_and_referrer_policies(hub: TestHub) -> None:
    link = f"/first-run?token={hub.hub.first_run_token}"
    for path in ("/", link, "/first-run?token=wrong"):
        response = await hub.nobody.get(path)
        policy = response.headers["Content-Security-Policy"]
        assert "default-src 'none'" in policy
        assert "frame-ancestors 'none'" in policy
        assert "base-uri 'none'" in policy
        assert "unsafe" not in policy
        assert "*" not in policy
        assert response.headers["X-Content-Type-Options"] == "nosniff"
        assert (
            response.headers["Cache-Control"] == "no-store"
            or "private" in (response.headers["Cache-Control"])
        )
        text = response.body.decode()
        assert response.headers["Content-Type"].startswith("text/html")
        assert re.search(r"<html[^>]* lang=", text)
        assert not re.search(r"\son\w+=", text), "no script in attributes"
        for script in re.findall(r"<script[^>]*>", text):
            assert "nonce=" in script or "src=" in script
    assert (await hub.nobody.get(link)).headers["Referrer-Policy"] == "no-referrer"
