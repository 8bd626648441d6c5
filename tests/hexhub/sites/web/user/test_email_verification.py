"""Email verification without SMTP, and by an administrator."""

from __future__ import annotations

import pytest

from hexhub.domain.accounts import organizations, pending_members
from hexhub.domain.core.audit import OPERATOR
from hexhub.schema import Mail, User
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package
from tests.hexhub.sites.web.orgs.invitation_links import NEW, PASSWORD, link_for

EMAIL = NEW["email"]


@pytest.fixture
async def admin(hub):
    user = await hub.user("mara", password=PASSWORD, admin=True)
    for name in ("acme", "vault"):
        await hub.organization(name, user)
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


def state(hub):
    """Whether the invited user is verified, and their role in the other organization."""
    with hub.hub.store.view() as view:
        return view.get(User, "nia").verified, organizations.role_of(view, "vault", "nia")


async def test_only_an_administrator_verifies_the_email_of_a_pending_member(hub, admin):
    pending = ("vault", EMAIL, "admin", hub.hub.now())
    await hub.hub.store.transact(pending_members.add_pending, OPERATOR, *pending)
    browser = Browser(hub)
    await browser.send(await link_for(hub), "/invitation", **NEW)
    assert (await browser.send("/dashboard/emails", "/dashboard/emails/resend")).status == 422
    assert state(hub) == (False, None)

    assert (await admin.send("/admin/users", "/admin/users/nia/verify-email")).status == 303
    assert state(hub) == (True, "admin")


async def test_without_smtp_an_unverified_user_can_verify_their_email(hub):
    user = await hub.user("nia", password=PASSWORD, verified=False)
    browser = Browser(hub)
    await browser.sign_in("nia", PASSWORD)
    response = await browser.send("/dashboard/emails", "/dashboard/emails/resend")
    assert response.location == "/dashboard/emails"  # without the notice of a sent email
    assert (await user.publish(package("ledger"))).status == 201


async def test_with_smtp_an_unproven_email_needs_the_link(hub, admin, monkeypatch):
    monkeypatch.setattr(type(hub.hub), "confirm_addresses", property(lambda _: True))
    browser = Browser(hub)
    await browser.send(await link_for(hub), "/invitation", **NEW)
    with hub.hub.store.view() as view:
        assert (EMAIL, "email_verification") in {(m.to, m.template) for m in view.scan(Mail)}
    await browser.send("/dashboard/emails", "/dashboard/emails/resend")
    assert state(hub) == (False, None)


async def test_the_cli_verifies_an_email_for_one_account_only(tmp_path):
    async with operated(tmp_path) as node:
        user = await node.hub.user("nia", verified=False)
        await node.hub.user("twin", verified=False, address=EMAIL)
        assert (await user.publish(package("ledger"))).status == 403

        assert (await node("user", "verify-email", "nia")).out == f"Verified {EMAIL} for nia\n"

        assert (await user.publish(package("ledger"))).status == 201
        assert (await node("user", "verify-email", "nia", "--email", EMAIL.upper())).code == 0
        assert (await node("user", "verify-email", "nia", "--email", "x@example.org")).code == 3
        assert (await node("user", "verify-email", "twin")).code == 5
