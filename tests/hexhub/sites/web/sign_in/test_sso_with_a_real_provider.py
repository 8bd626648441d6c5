"""Signing in at the npm package `oidc-provider`."""

from __future__ import annotations

from datetime import timedelta
from functools import partial

import pytest
from aiohttp import ClientSession, CookieJar

from hexhub.actions.accounts import sso_status
from hexhub.domain.accounts import organizations
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import group_roles
from hexhub.schema import Identity, User
from hexhub.services.sso import sso_rechecks
from tests.hexhub import hubs
from tests.hexhub.browser import FORM, Browser, Page
from tests.hexhub.hubs import Response
from tests.support.real_provider import RealProvider, installed, sign_in_there

pytestmark = pytest.mark.release

CALLBACK = "http://localhost:4000/login/sso/callback"


@pytest.fixture
def acme(tmp_path_factory, tmp_path):
    with RealProvider(installed(tmp_path_factory), tmp_path).serve(CALLBACK) as provider:
        yield provider


@pytest.fixture
async def hub(tmp_path, acme):
    settings = {name.lower(): value for name, value in acme.settings().items()}
    settings |= {"hexhub_oidc_recheck": "10m", "hexhub_oidc_prompt_consent": "true"}
    (tmp_path / "strict").touch()
    async with hubs.running(tmp_path, **settings) as running:
        yield running
        assert not running.faults, running.faults[0]


@pytest.fixture
async def visit(hub):
    """Follows a link to the provider, signs in there as mara, and comes back."""
    browser = Browser(hub)
    async with ClientSession(cookie_jar=CookieJar(unsafe=True)) as session:

        async def visit(address):
            page = await browser.get(address)
            back = await sign_in_there(session, page.location, "mara", CALLBACK)
            return await browser.get(back.removeprefix(hub.hub.url))

        visit.browser, visit.session = browser, session
        yield visit


async def recheck(hub):
    """What the leader does from time to time. The provider's own clock stays where it is."""
    hub.clock.ahead += timedelta(minutes=10)
    ask = partial(sso_rechecks.check_due_users, hub.hub.store, hub.hub.auth.sso, hub.hub.keys.root)
    await ask(hub.hub.now())


async def test_a_user_signs_in_reauthenticates_and_is_deprovisioned(hub, acme, visit):
    browser = visit.browser
    assert (await visit("/login/sso?return=/orgs")).location == "/orgs"
    with hub.hub.store.view() as view:
        (user,), (identity,) = view.scan(User), view.scan(Identity)
    assert (user.username, user.full_name) == ("mara", "mara of Acme")
    assert user.primary.address == "mara@acme.example"
    assert (identity.issuer, identity.subject) == (acme.url, "mara")
    # They have just shown who they are, which counts for what matters, too.
    assert (await browser.get("/dashboard/delete")).status == 200
    # The second visit finds them signed in there; proving it again shows the form again.
    assert (await visit("/login/sso?return=/orgs")).location == "/orgs"
    again = await visit("/login/sso?again&return=/dashboard/delete")
    assert (again.status, again.location) == (303, "/dashboard/delete")
    assert (await browser.get("/dashboard/delete")).status == 200
    key = await hub.key("mara", "api")
    await recheck(hub)
    assert (await browser.get("/dashboard")).status == 200
    acme.leaves("mara")
    await recheck(hub)
    assert (await browser.get("/dashboard")).status == 303
    assert (await key.get("/api/users/me")).status == 200
    hub.clock.ahead += timedelta(days=3)
    await sso_rechecks.suspend_overdue(hub.hub.store, hub.hub.auth.sso, hub.hub.now())
    assert (await key.get("/api/users/me")).status == 401


async def test_groups_follow_the_provider(hub, acme, visit):
    await hub.organization("acme", await hub.user("boss"))
    now = hub.hub.now()
    await hub.hub.store.transact(group_roles.put, OPERATOR, "developers", "acme", "write", now)

    def role():
        with hub.hub.store.view() as view:
            return organizations.role_of(view, "acme", "mara")

    acme.put_into("mara", "developers", "everybody")
    await visit("/login/sso")
    assert role() == "write"
    acme.put_into("mara", "everybody")
    await recheck(hub)
    assert role() is None
    acme.put_into("mara", "developers")
    await recheck(hub)
    assert role() == "write"


async def test_a_provider_logout_revokes_the_hub_session(hub, acme, visit, tmp_path):
    await visit("/login/sso")
    assert (await visit.browser.get("/dashboard")).status == 200
    async with visit.session.get(f"{acme.url}/session/end") as found:
        page = Page(acme.url, Response(200, {}, (await found.text()).encode()))
    (form,) = [form for form in page.forms() if form.method == "post"]
    async with visit.session.post(form.action, data=form.fields | {"logout": "yes"}) as done:
        assert done.status == 200
    body, headers = (tmp_path / "logout").read_bytes(), {"Content-Type": FORM}
    ended = await hub.nobody.post("/login/sso/logout", data=body, headers=headers)
    assert ended.status == 200, ended.body
    assert (await visit.browser.get("/dashboard")).status == 303


async def test_without_consent_the_user_is_reported_as_unchecked(tmp_path, acme):
    (tmp_path / "strict").touch()
    settings = {name.lower(): value for name, value in acme.settings().items()}
    async with (
        hubs.running(tmp_path, **settings) as hub,
        ClientSession(cookie_jar=CookieJar(unsafe=True)) as session,
    ):
        browser = Browser(hub)
        page = await browser.get("/login/sso")
        assert "prompt" not in page.location
        back = await sign_in_there(session, page.location, "mara", CALLBACK)
        await browser.get(back.removeprefix(hub.hub.url))
        assert [entry.name for entry in (await sso_status.load(hub.hub)).unchecked_users] == [
            "mara"
        ]
