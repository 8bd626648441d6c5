"""The SSO administration page."""

from __future__ import annotations

import pytest
import structlog

from hexhub.domain.accounts import organizations
from hexhub.schema import GroupMapping, Identity, Session, User
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.support import provider as providers

PASSWORD = "a good password"
GROUPS, REMOVE = "/admin/sso/groups", "/admin/sso/groups/remove"


@pytest.fixture
async def acme():
    async with providers.providing() as provider:
        provider.person["groups"] = ["developers", "<b>everybody</b>"]
        yield provider


@pytest.fixture
async def hub(tmp_path, acme):
    async with hubs.running(tmp_path, **providers.settings(acme)) as running:
        acme.now = running.clock.now
        await running.organization("acme", await running.user("boss"))
        yield running
        assert not running.faults, running.faults[0]


@pytest.fixture
async def root(hub):
    await hub.user("root", password=PASSWORD, admin=True)
    browser = Browser(hub)
    await browser.sign_in("root", PASSWORD)
    return browser


async def visit(browser, acme, address="/login/sso"):
    page = await browser.get(address)
    return await browser.get(acme.visit(page.location).removeprefix(browser.hub.hub.url))


def rows(hub, record):
    with hub.hub.store.view() as view:
        return list(view.scan(record))


async def test_the_sso_page_shows_settings_without_the_client_secret(hub, acme, root):
    page = await root.get("/admin/sso")
    assert page.status == 200
    for shown in (
        acme.url,
        "Acme",
        "HEXHUB_OIDC_GRACE",
        "3 days",
        "every hour",
        "/login/sso/callback",
    ):
        assert shown in page.text
    assert providers.SECRET not in page.text


async def test_a_group_is_mapped_and_removed(hub, acme, root):
    await visit(Browser(hub), acme)

    def role():
        with hub.hub.store.view() as view:
            return organizations.role_of(view, "acme", "mara")

    typed = {"group": "developers", "organization": "acme", "role": "write"}
    page = await root.send("/admin/sso", GROUPS, **typed)
    assert (page.status, page.location) == (303, "/admin/sso")
    assert role() == "write"
    page = await root.send("/admin/sso", GROUPS, **(typed | {"organization": ""}))
    assert page.status == 422
    assert "Must be admin for a mapping without an organization." in page.text
    page = await root.send("/admin/sso", GROUPS, **(typed | {"group": " "}))
    assert "Fill in this field." in page.text
    await root.send("/admin/sso", REMOVE)
    assert role() is None
    assert rows(hub, GroupMapping) == []


async def test_a_trial_sign_in_shows_claims_and_roles_without_changing_data(hub, acme, root):
    typed = {"group": "developers", "organization": "acme", "role": "write"}
    await root.send("/admin/sso", GROUPS, **typed)
    sessions = len(rows(hub, Session))
    with structlog.testing.capture_logs() as lines:
        page = await visit(root, acme, "/login/sso?trial")
    assert page.status == 200
    assert acme.asked_for["prompt"] == "login"
    for shown in (
        "This user can sign in",
        "mara (new account)",
        "<code>acme:write</code> from developers",
    ):
        assert shown in page.text, shown
    assert "mara@acme.example" in page.text
    assert "&lt;b&gt;everybody&lt;/b&gt;" in page.text
    assert "<b>everybody" not in page.text
    assert lines == []
    assert rows(hub, Identity) == []
    assert [row.username for row in rows(hub, User)] == ["boss", "root"]
    assert len(rows(hub, Session)) == sessions


@pytest.mark.parametrize(
    ("missing", "message"),
    [("keep", "remain unchanged: the provider sends"), ("none", "claim is missing")],
)
async def test_a_trial_sign_in_reports_a_missing_groups_claim(tmp_path, acme, missing, message):
    del acme.person["groups"]
    settings = providers.settings(acme) | {"hexhub_oidc_missing_groups": missing}
    async with hubs.running(tmp_path, **settings) as hub:
        acme.now = hub.clock.now
        await hub.user("root", password=PASSWORD, admin=True)
        browser = Browser(hub)
        await browser.sign_in("root", PASSWORD)
        assert message in (await visit(browser, acme, "/login/sso?trial")).text


async def test_a_test_that_fails_names_the_cause(hub, acme, root):
    acme.secret = "rotated"
    page = await visit(root, acme, "/login/sso?trial")
    assert page.status == 401
    assert "Acme rejected this hub&#39;s client credentials" in page.text
    assert page.text.count("HEXHUB_OIDC_CLIENT_SECRET") >= 3
    page = await root.get("/admin/sso")
    assert "the provider rejected HEXHUB_OIDC_CLIENT_ID" in page.text


async def test_only_administrators_see_claims(hub, acme):
    page = await visit(Browser(hub), acme, "/login/sso?trial")
    assert (page.status, page.location) == (303, "/login")
    await hub.user("lena", password=PASSWORD)
    lena = Browser(hub)
    await lena.sign_in("lena", PASSWORD)
    assert (await visit(lena, acme, "/login/sso?trial")).status == 303
    assert rows(hub, Identity) == []


async def test_without_a_provider_groups_of_scim_can_be_mapped(tmp_path):
    async with hubs.running(tmp_path) as hub:
        await hub.user("root", password=PASSWORD, admin=True)
        browser = Browser(hub)
        await browser.sign_in("root", PASSWORD)
        page = await browser.get("/admin/sso")
        assert "SSO is not configured" in page.text
        assert "/login/sso/callback" in page.text
        page = await browser.submit(page, GROUPS, group="ops", role="admin")
        assert page.status == 303
        assert [row.group for row in rows(hub, GroupMapping)] == ["ops"]
