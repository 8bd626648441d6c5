"""Creating, accepting and withdrawing invitations in the web UI."""

from __future__ import annotations

from datetime import timedelta

import pytest

from hexhub.domain.accounts import invitations, organizations
from hexhub.domain.core.audit import OPERATOR
from hexhub.schema import AuditRecord, Invitation, Mail, User
from hexhub.sites.web.orgs.invitations import _split_addresses
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.sites.web.orgs.invitation_links import NEW, PASSWORD, link_for


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    mara = await hub.user("mara", password=PASSWORD)
    await hub.user("tomas", password=PASSWORD)
    await hub.organization("acme", mara)
    return mara


def pending(hub: TestHub) -> list[Invitation]:
    with hub.hub.store.view() as view:
        return invitations.pending(view, "acme", hub.hub.now())


def role(hub: TestHub, who: str) -> str | None:
    with hub.hub.store.view() as view:
        return organizations.role_of(view, "acme", who)


async def test_an_invited_user_creates_an_account_and_becomes_a_member(
    hub: TestHub, mara: Person
) -> None:
    link = await link_for(hub)
    browser = Browser(hub)
    joined = await browser.submit(await browser.open(link), "/invitation", **NEW)
    assert joined.status == 303, joined.text
    assert role(hub, "nia") == "write"
    assert (await browser.get("/orgs/acme")).status == 200
    with hub.hub.store.view() as view:
        user = view.get(User, "nia")
    assert user is not None
    assert user.verified  # a hub without SMTP accepts the address, as it does at sign-up
    assert (await Browser(hub).get(link)).status == 404
    assert pending(hub) == []


async def test_an_existing_user_accepts_an_invitation(hub: TestHub, mara: Person) -> None:
    link = await link_for(hub)
    browser = Browser(hub)
    await browser.sign_in("tomas", PASSWORD)
    assert (await browser.send(link, "/invitation")).location == "/orgs/acme"
    assert role(hub, "tomas") == "write"


async def test_an_existing_member_does_not_consume_an_invitation(
    hub: TestHub, mara: Person
) -> None:
    link = await link_for(hub)
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    page = await browser.get(link)
    assert "You are already a member" in page.text
    assert "/invitation" not in [form.action for form in page.forms()]
    assert (len(pending(hub)), role(hub, "mara")) == (1, "admin")


async def test_a_member_gets_the_higher_role_of_an_invitation(hub: TestHub, mara: Person) -> None:
    browser = Browser(hub)
    await browser.sign_in("tomas", PASSWORD)
    for invited in ("read", "write"):
        sent = await browser.send(await link_for(hub, role=invited), "/invitation")
        assert sent.location == "/orgs/acme"
        assert role(hub, "tomas") == invited


async def test_a_replaced_withdrawn_or_expired_invitation_is_404(
    hub: TestHub, mara: Person
) -> None:
    first = await link_for(hub)
    second = await link_for(hub, role="read")
    assert (await Browser(hub).get(first)).status == 404
    assert [row.role for row in pending(hub)] == ["read"]
    withdraw, of = invitations.withdraw, hub.hub
    await of.store.transact(withdraw, OPERATOR, "acme", "nia@example.org", of.now())
    assert (await Browser(hub).get(second)).status == 404

    third = await link_for(hub)
    hub.clock.ahead += timedelta(days=8)
    assert (await Browser(hub).get(third)).status == 404


async def test_a_taken_username_does_not_consume_the_invitation(hub: TestHub, mara: Person) -> None:
    browser = Browser(hub)
    page = await browser.open(await link_for(hub))
    again = await browser.submit(page, "/invitation", **NEW | {"username": "mara"})
    assert (again.status, role(hub, "nia"), len(pending(hub))) == (422, None, 1)


async def test_an_emailed_invitation_verifies_the_email_address(hub: TestHub, mara: Person) -> None:
    browser = Browser(hub)
    page = await browser.open(await link_for(hub, link="https://hub.example/invitation"))
    await browser.submit(page, "/invitation", **NEW)
    with hub.hub.store.view() as view:
        user = view.get(User, "nia")
        mails = [mail.to for mail in view.scan(Mail) if mail.template == "invitation"]
    assert user is not None
    assert (user.verified, mails) == (True, ["nia@example.org"])


async def test_administrators_invite_on_a_page(hub: TestHub, mara: Person) -> None:
    browser, page = Browser(hub), "/orgs/acme/invitations"
    await browser.sign_in("mara", PASSWORD)
    sent = await browser.send(page, page, email="nia@example.org", role="read")
    assert "/invitation?key=" in sent.text
    assert "nia@example.org" in (await browser.get(page)).text
    assert (await browser.send(page, page, act="withdraw")).location == page
    assert "No pending invitations" in (await browser.get(page)).text


async def test_the_audit_log_names_the_user_who_joined(hub, mara):
    await Browser(hub).send(await link_for(hub), "/invitation", **NEW)
    with hub.hub.store.view() as view:
        added = [row for row in view.scan(AuditRecord) if row.action == "organization.member.add"]
    assert added[-1].by == "user:nia"


async def test_several_addresses_are_invited_and_a_refused_one_remains_in_the_form(hub, mara):
    browser, path = Browser(hub), "/orgs/acme/invitations"
    await browser.sign_in("mara", PASSWORD)
    assert f'href="{path}"' in (await browser.get("/orgs/acme")).text
    typed = 'A Lee <a@example.org>, B@example.org;a@example.org typo, "Lee, C" <c@example.org>'
    page = await browser.send(path, path, email=typed, role="write")
    assert [row.address for row in pending(hub)] == [f"{each}@example.org" for each in "abc"]
    assert (page.status, page.text.count("/invitation?key=")) == (422, 3)
    assert [each for each in page.forms() if each.action == path][-1].fields["email"] == "typo"

    for typed in (" , ", " ".join(f"u{number}@example.org" for number in range(51))):
        page = await browser.send(path, path, email=typed, role="write")
        assert ("Enter 1 to 50 email addresses" in page.text, len(pending(hub))) == (True, 3)


@pytest.mark.parametrize(
    "text",
    [
        "'nora@example.org'; 'o'neil@example.org'",
        '"nora@example.org","o\'neil@example.org"',
        "\ufeffnora\u200b@example.org\r\n\r\n\u201co'neil@example.org\u201d\xa0",
        'Lee, Nora <nora@example.org>, "Neil; O" <O\'Neil@example.org>',
    ],
)
def test_a_pasted_list_equals_a_clean_one(text):
    assert _split_addresses(text) == ["nora@example.org", "o'neil@example.org"]
