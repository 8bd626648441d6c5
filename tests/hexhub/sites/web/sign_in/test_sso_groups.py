"""Synchronization of SSO group roles at sign-in and at each recheck."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

import pytest
import structlog

from hexhub.actions.accounts import sso_status
from hexhub.domain.accounts import organizations, users
from hexhub.domain.accounts.memberships import HUB
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import group_roles, identities
from hexhub.domain.sso.group_roles import SCIM
from hexhub.schema import Identity
from hexhub.services.sso import sso_group_roles, sso_rechecks
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.support import provider as providers

pytestmark = pytest.mark.extended

HOUR, DAY = timedelta(hours=1), timedelta(days=1)
PASSWORD = "a good password"


@pytest.fixture
async def acme():
    async with providers.providing() as provider:
        provider.person["groups"] = ["developers", "everybody"]
        yield provider


@pytest.fixture
async def hub(tmp_path, acme, request):
    settings = providers.settings(acme) | getattr(request, "param", {})
    async with hubs.running(tmp_path, **settings) as running:
        acme.now = running.clock.now
        await running.user("root", password=PASSWORD, admin=True)
        await running.organization("acme", await running.user("boss"))
        await map_group(running, "developers", "acme", "write")
        yield running
        assert not running.faults, running.faults[0]


async def map_group(hub, group, organization, role):
    now = hub.hub.now()
    await hub.hub.store.transact(group_roles.put, OPERATOR, group, organization, role, now)


async def sign_in(hub, acme, browser=None):
    browser = browser or Browser(hub)
    page = await browser.get("/login/sso")
    return await browser.get(acme.visit(page.location).removeprefix(hub.hub.url))


async def recheck(hub):
    """What the leader does every hour."""
    hub.clock.ahead += HOUR
    await sso_rechecks.check_due_users(
        hub.hub.store, hub.hub.auth.sso, hub.hub.keys.root, hub.hub.now()
    )


def role(hub, name="mara"):
    with hub.hub.store.view() as view:
        return organizations.role_of(view, "acme", name)


def failures(hub):
    with hub.hub.store.view() as view:
        return hub.hub.auth.sso.failures.latest(view, hub.hub.now())


async def test_each_sign_in_synchronizes_group_roles(hub, acme):
    assert (await sign_in(hub, acme)).status == 303
    assert role(hub) == "write"
    acme.person["groups"] = ["everybody"]
    await sign_in(hub, acme)
    assert role(hub) is None
    assert not failures(hub)


@pytest.mark.parametrize("elsewhere", [False, True])
async def test_each_recheck_synchronizes_group_roles(hub, acme, elsewhere):
    """The new id_token has them, or the userinfo endpoint alone."""
    await sign_in(hub, acme)
    key = await hub.key("mara", "repository:acme")
    assert (await key.get("/repos/acme/names")).status == 200
    acme.renews_id_token = not elsewhere
    acme.person["groups"] = []
    await recheck(hub)
    assert role(hub) is None
    assert (await key.get("/repos/acme/names")).status == 404
    acme.person["groups"] = ["developers"]
    await recheck(hub)
    assert role(hub) == "write"
    assert (await key.get("/repos/acme/names")).status == 200


async def test_groups_are_read_from_userinfo(hub, acme):
    acme.in_userinfo = ("groups",)
    await sign_in(hub, acme)
    assert role(hub) == "write"


@pytest.mark.parametrize("hub", [{"hexhub_oidc_missing_groups": "keep"}], indirect=True)
async def test_a_missing_groups_claim_can_be_configured_to_change_no_role(hub, acme):
    await sign_in(hub, acme)
    del acme.person["groups"]
    await sign_in(hub, acme)
    await recheck(hub)
    assert role(hub) == "write"
    (failure,) = failures(hub)
    assert "sends no claim groups" in failure.cause
    assert (failure.username, failure.times) == ("mara", 2)
    acme.person["_claim_names"] = {"groups": "src1"}
    await sign_in(hub, acme)
    assert "too many groups" in failures(hub)[0].cause


async def test_a_missing_claim_means_no_groups_once_the_provider_has_sent_it(hub, acme):
    groups = acme.person.pop("groups")
    await sign_in(hub, acme)
    assert "sends no claim groups" in failures(hub)[0].cause
    acme.person["groups"] = groups
    await sign_in(hub, acme)
    assert role(hub) == "write"
    del acme.person["groups"]
    await sign_in(hub, acme)
    assert role(hub) is None


@pytest.mark.parametrize("refresh_has_claim", [False, True])
async def test_a_recheck_removes_roles_only_if_refreshes_carry_the_claim(
    hub, acme, refresh_has_claim
):
    await sign_in(hub, acme)
    if refresh_has_claim:
        await recheck(hub)
    del acme.person["groups"]
    await recheck(hub)
    assert role(hub) == (None if refresh_has_claim else "write")


@pytest.mark.parametrize("hub", [{"hexhub_oidc_required_group": "everybody"}], indirect=True)
@pytest.mark.parametrize("is_last_administrator", [False, True])
async def test_a_deleted_mapper_locks_out_no_one_at_once(hub, acme, is_last_administrator):
    await map_group(hub, "everybody", HUB, "admin")
    await sign_in(hub, acme)
    await recheck(hub)
    if is_last_administrator:
        await hub.disable("root")
    key = await hub.key("mara", "api")
    del acme.person["groups"]
    await recheck(hub)
    assert (await key.get("/api/users/me")).status == 200
    reasons = [each.reason for each in (await sso_status.load(hub.hub)).unchecked_users]
    assert any("omitted the groups claim" in each for each in reasons) != is_last_administrator
    hub.clock.ahead += 4 * DAY
    await sso_rechecks.run_once(hub.hub.store, hub.hub.auth.sso, hub.hub.keys.root, hub.hub.now())
    assert (await key.get("/api/users/me")).status == (200 if is_last_administrator else 401)
    with hub.hub.store.view() as view:
        assert users.find(view, "mara").admin == is_last_administrator


async def test_a_missing_groups_claim_is_not_a_failure_with_scim_groups(hub, acme):
    del acme.person["groups"]
    await sign_in(hub, acme)
    await sso_group_roles.apply(hub.hub.store, "mara", ["developers"], SCIM, hub.hub.now())
    known = failures(hub)
    await sign_in(hub, acme)
    assert failures(hub) == known
    assert role(hub) == "write"


@pytest.mark.parametrize("hub", [{"hexhub_oidc_missing_groups": "none"}], indirect=True)
async def test_a_missing_claim_can_be_configured_to_mean_no_groups(hub, acme):
    await sign_in(hub, acme)
    assert role(hub) == "write"
    del acme.person["groups"]
    acme.person["_claim_names"] = {"groups": "src1"}
    await sign_in(hub, acme)
    assert role(hub) == "write"
    del acme.person["_claim_names"]
    await recheck(hub)
    assert role(hub) is None


@pytest.mark.parametrize("hub", [{"hexhub_oidc_missing_groups": "none"}], indirect=True)
async def test_a_recheck_without_claims_retains_group_roles(hub, acme):
    acme.has_userinfo = acme.renews_id_token = False
    await sign_in(hub, acme)
    acme.person["groups"] = []
    await recheck(hub)
    assert role(hub) == "write"
    assert "has no claim groups" in failures(hub)[0].cause


async def test_a_user_with_1500_groups_receives_their_role(hub, acme):
    acme.person["groups"] = [f"{n:08}-1b2c-4d5e-8f90-a1b2c3d4e5f6" for n in range(1500)]
    acme.person["groups"].append("developers")
    await sign_in(hub, acme)
    assert role(hub) == "write"


async def test_linking_grants_group_roles_and_unlinking_revokes_them(hub, acme):
    acme.person["groups"] = [*(f"group {n}" for n in range(500)), "developers"]
    await hub.user("mara", password=PASSWORD)
    browser = Browser(hub)
    assert (await sign_in(hub, acme, browser)).location == "/login/sso/account"
    page = await browser.get("/login?return=/login/sso/link")
    await browser.submit(page, "/login", username="mara", password=PASSWORD)
    assert role(hub) is None
    await browser.send("/login/sso/link", "/login/sso/link")
    assert role(hub) == "write"
    await browser.send("/dashboard/sso", "/dashboard/sso/unlink")
    assert role(hub) is None


async def test_a_group_role_without_a_free_seat_is_reported(hub, acme):
    now = hub.hub.now()
    await hub.hub.store.transact(organizations.set_seats, OPERATOR, "acme", 1, now)
    await sign_in(hub, acme)
    assert role(hub) is None
    assert "acme has no seat left" in failures(hub)[0].cause


async def test_a_mapped_group_grants_the_hub_administrator_role(hub, acme):
    await map_group(hub, "everybody", HUB, "admin")
    await sign_in(hub, acme)
    with hub.hub.store.view() as view:
        assert users.find(view, "mara").admin


@pytest.mark.parametrize("hub", [{"hexhub_oidc_required_group": "everybody"}], indirect=True)
async def test_sign_in_is_refused_without_the_required_group(hub, acme):
    browser = Browser(hub)
    assert (await sign_in(hub, acme, browser)).status == 303
    key = await hub.key("mara", "api")
    acme.person["groups"] = ["developers"]
    page = await sign_in(hub, acme)
    assert page.status == 403
    assert "not in the required group" in page.text
    assert failures(hub)[0].cause == sso_rechecks.NOT_IN_GROUP
    # The provider has said so: sessions and keys end at once.
    assert (await browser.get("/dashboard")).status == 303
    assert (await key.get("/api/users/me")).status == 401
    acme.person["groups"] = ["everybody"]
    assert (await sign_in(hub, acme)).status == 303
    assert (await key.get("/api/users/me")).status == 200


@pytest.mark.parametrize(
    "hub",
    [{"hexhub_oidc_required_group": "everybody", "hexhub_oidc_missing_groups": "keep"}],
    indirect=True,
)
async def test_a_recheck_revokes_access_after_the_required_group_is_lost(hub, acme):
    browser = Browser(hub)
    await sign_in(hub, acme, browser)
    key = await hub.key("mara", "api")
    await recheck(hub)
    assert (await browser.get("/dashboard")).status == 200
    acme.person["groups"] = []
    await recheck(hub)
    assert (await browser.get("/dashboard")).status == 303
    assert (await key.get("/api/users/me")).status == 401
    # With `keep`, a missing claim admits no one, and revokes nothing.
    acme.person["groups"] = ["everybody"]
    await sign_in(hub, acme, browser)
    del acme.person["groups"]
    await recheck(hub)
    assert (await browser.get("/dashboard")).status == 200
    page = await sign_in(hub, acme)
    assert page.status == 403
    assert "did not provide your groups" in page.text
    assert (await browser.get("/dashboard")).status == 200


async def test_a_new_required_group_has_a_grace_period(hub, acme):
    """The setting is new, or misspelt: then it is about everybody."""
    await sign_in(hub, acme)
    key = await hub.key("mara", "api")
    provider = hub.hub.auth.sso
    provider.settings = replace(provider.settings, required_group="evrybody")
    await recheck(hub)
    assert (await key.get("/api/users/me")).status == 200
    hub.clock.ahead += 3 * DAY
    await sso_rechecks.suspend_overdue(hub.hub.store, provider, hub.hub.now())
    assert (await key.get("/api/users/me")).status == 401


@pytest.mark.parametrize("hub", [{"hexhub_oidc_required_group": "staff"}], indirect=True)
async def test_scim_can_supply_the_required_group(hub, acme):
    """As with Google, which sends no groups."""
    del acme.person["groups"]
    assert (await sign_in(hub, acme)).status == 403
    await hub.user("lena")
    now = hub.hub.now()
    await hub.hub.store.transact(
        identities.link, OPERATOR, "lena", acme.url, acme.person["sub"], "lena", now
    )
    await sso_group_roles.apply(hub.hub.store, "lena", ["staff"], SCIM, now)
    assert (await sign_in(hub, acme)).status == 303
    acme.person["groups"] = []
    await recheck(hub)
    with hub.hub.store.view() as view:
        assert [row.lapsed_at for row in view.scan(Identity)] == [None]


async def test_token_claims_are_not_logged(hub, acme):
    acme.person["groups"] = 7
    with structlog.testing.capture_logs() as lines:
        await sign_in(hub, acme)
    assert [line["event"] for line in lines] == [
        "SSO groups are unavailable; memberships are unchanged"
    ]
    assert "mara" not in str(lines)


async def test_sso_failures_are_stored_counted_and_expired(hub, acme):
    del acme.person["groups"]
    await sign_in(hub, acme)
    before = failures(hub)
    await hub.hub.auth.sso.failures.write(hub.hub.node)
    assert failures(hub) == before
    await sign_in(hub, acme)
    assert [each.times for each in failures(hub)] == [2]
    hub.clock.ahead += 15 * DAY
    assert failures(hub) == []


async def test_a_refreshed_token_for_another_subject_is_ignored(hub, acme):
    await sign_in(hub, acme)
    acme.person = acme.person | {"sub": "2", "groups": []}
    acme.owners.clear()
    await recheck(hub)
    assert role(hub) == "write"
    assert "a different user" in failures(hub)[0].cause
    with hub.hub.store.view() as view:
        assert [row.lapsed_at for row in view.scan(Identity)] == [None]


async def test_a_group_membership_is_labeled_and_cannot_be_edited(hub, acme):
    await sign_in(hub, acme)
    await hub.user("lead", password=PASSWORD)
    now = hub.hub.now()
    await hub.hub.store.transact(organizations.add_member, OPERATOR, "acme", "lead", "admin", now)
    browser = Browser(hub)
    await browser.sign_in("lead", PASSWORD)
    page = await browser.get("/orgs/acme?show=members")
    assert "write from group developers" in page.text
    actions = [form.action for form in page.forms()]
    assert "/orgs/acme/members/boss" in actions
    assert "/orgs/acme/members/mara" not in actions
    refused = await browser.submit(page, "/orgs/acme/members/boss", role="read")
    assert refused.status == 303
    token = page.form("/orgs/acme/members/boss").fields["csrf"]
    refused = await browser.post("/orgs/acme/members/mara", {"csrf": token, "role": "admin"})
    assert refused.status == 422
    assert "comes from a group" in refused.text
    assert role(hub) == "write"
