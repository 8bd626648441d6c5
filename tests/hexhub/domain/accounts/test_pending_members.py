"""Pending members receive their role only after their identity is verified."""

from __future__ import annotations

from typing import Any

import pytest

from hexhub.actions.hub_config.hub_config import apply
from hexhub.domain.accounts import emails, invitations, organizations, pending_members, users
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.sso import identities
from hexhub.errors import Invalid
from hexhub.formats.configuration import hub_config_file
from tests.hexhub.hubs import TestHub

FILE = "organizations: {acme: {seats: 3, members: {joan: admin, sam@example.org: write}}}"
SOMEBODY = Origin()


@pytest.fixture
async def hub_with_pending_members(hub: TestHub) -> TestHub:
    """A hub with an organization whose members have no accounts yet."""
    await apply(hub.hub, OPERATOR, [hub_config_file.read(FILE)], hub.hub.now())
    assert members(hub) == {}
    return hub


def members(hub: TestHub) -> dict[str, str]:
    with hub.hub.store.view() as view:
        return organizations.members(view, "acme")


async def create_user(hub: TestHub, name: str, address: str, **more: Any) -> None:
    given = {"origin": SOMEBODY, "verified": True} | more
    origin = given.pop("origin")
    await hub.hub.store.transact(users.create, origin, name, address, None, hub.hub.now(), **given)


async def test_a_verified_sso_account_receives_its_pending_membership(
    hub_with_pending_members: TestHub,
) -> None:
    store, now = hub_with_pending_members.hub.store, hub_with_pending_members.hub.now()
    who = (
        "https://login.example.org",
        "1",
        "Joan@example.org",
        "joan",
        "joan@example.org",
        None,
        now,
    )
    await store.transact(identities.create_account, SOMEBODY, *who, verified=True)
    assert members(hub_with_pending_members) == {"joan": "admin"}


async def test_an_operator_created_account_receives_its_pending_membership(
    hub_with_pending_members: TestHub,
) -> None:
    await create_user(hub_with_pending_members, "samuel", "sam@example.org", origin=OPERATOR)
    assert members(hub_with_pending_members) == {"samuel": "write"}
    assert await plan(hub_with_pending_members, FILE) == []


async def plan(hub: TestHub, text: str) -> list[str]:
    changes, _ = await apply(
        hub.hub, OPERATOR, [hub_config_file.read(text)], hub.hub.now(), plan=True
    )
    return [f"{each.sign} {' '.join(each.name)}" for each in changes]


async def test_the_username_and_email_of_a_pending_member_are_reserved(
    hub_with_pending_members: TestHub,
) -> None:
    with pytest.raises(Invalid, match="is reserved for a pending member"):
        await create_user(hub_with_pending_members, "joan", "me@example.org")
    with pytest.raises(Invalid, match="is reserved for a pending member"):
        await create_user(hub_with_pending_members, "myself", "sam@example.org")
    await create_user(hub_with_pending_members, "myself", "me@example.org")
    store, now = hub_with_pending_members.hub.store, hub_with_pending_members.hub.now()
    with pytest.raises(Invalid, match="is reserved for a pending member"):
        await store.transact(emails.add, SOMEBODY, "myself", "sam@example.org", now, verified=True)
    assert members(hub_with_pending_members) == {}


async def test_email_verification_grants_a_pending_membership(
    hub_with_pending_members: TestHub,
) -> None:
    store, now = hub_with_pending_members.hub.store, hub_with_pending_members.hub.now()
    await create_user(hub_with_pending_members, "samuel", "sam@example.org", verified=False)
    assert members(hub_with_pending_members) == {}
    await store.transact(
        emails.send_verification, SOMEBODY, "samuel", "sam@example.org", "a hash", "a link", now
    )
    await store.transact(emails.verify, SOMEBODY, "a hash", now)
    assert members(hub_with_pending_members) == {"samuel": "write"}


@pytest.mark.parametrize(("role", "joins"), [("admin", True), ("read", False)])
async def test_an_invitation_cannot_claim_a_higher_pending_role(
    hub_with_pending_members: TestHub, role: str, joins: bool
) -> None:
    store, now = hub_with_pending_members.hub.store, hub_with_pending_members.hub.now()
    invited = ("acme", "any@example.org", role, "a hash", "a link", now)
    await store.transact(invitations.invite, OPERATOR, *invited)
    person = ("a hash", "joan", "any@example.org", "a password", now)
    if joins:
        await store.transact(invitations.join, SOMEBODY, *person)
    else:
        with pytest.raises(Invalid, match="is reserved for a pending member"):
            await store.transact(invitations.join, SOMEBODY, *person)
    assert members(hub_with_pending_members) == ({"joan": "admin"} if joins else {})


async def test_a_member_stays_pending_until_a_seat_is_free(
    hub_with_pending_members: TestHub,
) -> None:
    for name in ("ann", "bob", "cat"):
        await create_user(hub_with_pending_members, name, f"{name}@example.org")
        await hub_with_pending_members.hub.store.transact(
            organizations.add_member,
            OPERATOR,
            "acme",
            name,
            "read",
            hub_with_pending_members.hub.now(),
        )
    await create_user(hub_with_pending_members, "joan", "joan@example.org", origin=OPERATOR)
    assert "joan" not in members(hub_with_pending_members)
    with hub_with_pending_members.hub.store.view() as view:
        assert [row.who for row in pending_members.all_of(view, "acme")] == [
            "joan",
            "sam@example.org",
        ]
    more = FILE.replace("seats: 3", "seats: 4")
    assert await plan(hub_with_pending_members, more) == ["~ acme", "+ acme joan"]
