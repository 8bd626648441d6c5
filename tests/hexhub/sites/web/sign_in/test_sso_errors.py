"""SSO error messages for users and administrators."""

from __future__ import annotations

from datetime import timedelta

import pytest

from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.support import provider as providers

PASSWORD = "a good password"


@pytest.fixture
async def acme():
    async with providers.providing() as provider:
        provider.person["groups"] = ["staff"]
        yield provider


@pytest.fixture
async def hub(tmp_path, acme):
    settings = providers.settings(acme) | {"hexhub_oidc_required_group": "staff"}
    async with hubs.running(tmp_path, **settings) as running:
        acme.now = running.clock.now
        yield running
        assert not running.faults, running.faults[0]


async def visit(hub, acme, browser=None, change=str):
    """Sign in; `change` alters the address by which the browser comes back."""
    browser = browser or Browser(hub)
    page = await browser.get("/login/sso")
    if page.status != 303:
        return page
    return await browser.get(change(acme.visit(page.location).removeprefix(hub.hub.url)))


async def away(hub, acme):
    acme.away = True
    return await visit(hub, acme)


async def wrong_state(hub, acme):
    return await visit(hub, acme, change=lambda address: address.replace("state=", "state=x"))


async def wrong_nonce(hub, acme):
    acme.override = {"nonce": "x"}
    return await visit(hub, acme)


async def clock_off(hub, acme):
    acme.now = lambda: hub.clock.now() - timedelta(minutes=10)
    return await visit(hub, acme)


async def no_group(hub, acme):
    acme.person["groups"] = ["guests"]
    return await visit(hub, acme)


async def disabled(hub, acme):
    await visit(hub, acme)
    await hub.disable("mara")
    return await visit(hub, acme)


async def rotated(hub, acme):
    acme.secret = "another"
    return await visit(hub, acme)


async def linked_elsewhere(hub, acme):
    await visit(hub, acme)
    await hub.user("lena", password=PASSWORD)
    lena = Browser(hub)
    await lena.sign_in("lena", PASSWORD)
    return await visit(hub, acme, lena)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("meet", "status", "message", "cause"),
    [
        (away, 503, "Acme is unavailable", "returned 503"),
        (wrong_state, 400, "started in another browser", "state does not match"),
        (wrong_nonce, 401, "belongs to another sign-in", "(nonce)"),
        (clock_off, 401, "clocks of Acme and this hub differ", "clock skew"),
        (no_group, 403, "not in the required group", "HEXHUB_OIDC_REQUIRED_GROUP"),
        (disabled, 403, "account on this hub is disabled", "an administrator disabled"),
        (rotated, 401, "rejected this hub&#39;s client credentials", "HEXHUB_OIDC_CLIENT_SECRET"),
        (linked_elsewhere, 409, "is linked to mara.", "hexhub user unlink"),
    ],
)
async def test_each_sso_failure_is_explained_to_the_user_and_the_administrator(
    hub, acme, meet, status, message, cause
):
    page = await meet(hub, acme)
    assert page.status == status
    assert message in page.text
    acme.away = False
    await hub.user("root", password=PASSWORD, admin=True)
    root = Browser(hub)
    await root.sign_in("root", PASSWORD)
    shown = (await root.get("/admin/sso")).text.partition("Recent sign-in failures")[2]
    assert cause in shown
