"""Memberships and rights that come from groups, beside those that were given by hand."""

from __future__ import annotations

from datetime import timedelta

import pytest

from hexhub.domain.accounts import memberships, organizations, users
from hexhub.domain.accounts.memberships import HUB
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import accounts, organization_removal
from hexhub.domain.sso import group_roles
from hexhub.domain.sso.group_roles import OIDC, SCIM
from hexhub.errors import Invalid, InvalidAsText, NotFound
from hexhub.schema import (
    AuditRecord,
    FormerMember,
    GroupMapping,
    GroupRole,
    Membership,
    Organization,
    User,
    UserGroups,
)


@pytest.fixture
async def acme(hub, mara):
    """Mara's organization, and Nils, who is in no group yet."""
    await hub.user("nils")
    await hub.organization("acme", mara)
    await given(hub, "developers", "acme", "write")
    await given(hub, "leads", "acme", "admin")
    return hub


async def given(hub, group, organization, role):
    await hub.hub.store.transact(
        group_roles.put, OPERATOR, group, organization, role, hub.hub.now()
    )


async def apply(hub, *groups, source=OIDC, name="nils"):
    return await hub.hub.store.revoke(group_roles.apply, name, groups, source, hub.hub.now())


async def change(hub, work, *args):
    return await hub.hub.store.transact(work, OPERATOR, *args, hub.hub.now())


def role(hub, name="nils", organization="acme"):
    with hub.hub.store.view() as view:
        return organizations.role_of(view, organization, name)


def rows(hub, record):
    with hub.hub.store.view() as view:
        return list(view.scan(record))


async def test_a_group_gives_a_membership_and_takes_it_away(acme):
    assert await apply(acme, "developers", "others") == []
    assert role(acme) == "write"
    await apply(acme, "developers", "leads")
    assert role(acme) == "admin"
    await apply(acme, "others")
    assert role(acme) is None
    said = [
        (row.action, row.params.get("role"), row.params.get("groups"))
        for row in rows(acme, AuditRecord)
        if row.action.startswith("organization.member.")
    ]
    assert said == [
        ("organization.member.add", "write", ["developers"]),
        ("organization.member.role", "admin", ["developers", "leads"]),
        ("organization.member.remove", None, []),
    ]


async def test_the_higher_role_counts_and_each_ends_alone(acme):
    await change(acme, organizations.add_member, "acme", "nils", "read")
    await apply(acme, "developers")
    assert role(acme) == "write"
    await change(acme, organizations.set_role, "acme", "nils", "admin")
    assert role(acme) == "admin"
    await apply(acme)
    assert role(acme) == "admin"
    await apply(acme, "developers")
    await change(acme, organizations.remove_member, "acme", "nils")
    assert role(acme) == "write"
    await apply(acme)
    assert role(acme) is None


async def test_a_membership_by_a_group_cannot_be_edited_by_hand(acme):
    await apply(acme, "developers")
    with pytest.raises(InvalidAsText, match="comes from a group"):
        await change(acme, organizations.set_role, "acme", "nils", "admin")
    with pytest.raises(InvalidAsText, match=r"comes from a group.*`hexhub user suspend nils`"):
        await change(acme, organizations.remove_member, "acme", "nils")
    await change(acme, organizations.add_member, "acme", "nils", "admin")
    assert role(acme) == "admin"
    with pytest.raises(Invalid, match="already member"):
        await change(acme, organizations.add_member, "acme", "nils", "read")


async def test_what_one_source_lacks_another_may_still_say(acme):
    await apply(acme, "developers")
    await apply(acme, "leads", source=SCIM)
    assert role(acme) == "admin"
    await apply(acme)
    assert role(acme) == "admin"
    await apply(acme, source=SCIM)
    assert role(acme) is None
    assert rows(acme, UserGroups) == []


async def test_keys_are_refused_at_once_and_work_again_within_a_week(acme):
    await apply(acme, "developers")
    key = await acme.key("nils", "repository:acme")
    assert (await key.get("/repos/acme/names")).status == 200
    await apply(acme)
    assert (await key.get("/repos/acme/names")).status == 404
    acme.clock.ahead = timedelta(days=6)
    assert await acme.hub.store.transact(group_roles.purge_former_members, acme.hub.now()) == 0
    await apply(acme, "developers")
    assert (await key.get("/repos/acme/names")).status == 200

    await apply(acme)
    acme.clock.ahead = timedelta(days=13, minutes=1)
    assert await acme.hub.store.transact(group_roles.purge_former_members, acme.hub.now()) == 1
    await apply(acme, "developers")
    assert (await key.get("/repos/acme/names")).status == 404
    assert (await key.get("/api/users/me")).value["message"] == "API key revoked"


async def test_who_is_removed_by_hand_after_the_group_ended_loses_the_keys(acme):
    await apply(acme, "developers")
    key = await acme.key("nils", "repository:acme")
    await apply(acme)
    await change(acme, organizations.remove_member, "acme", "nils")
    assert rows(acme, FormerMember) == []
    await apply(acme, "developers")
    assert (await key.get("/repos/acme/names")).status == 404


async def test_a_group_makes_administrators_of_the_hub(acme):
    def admin(name="nils"):
        with acme.hub.store.view() as view:
            return users.find(view, name).admin

    await given(acme, "operators", HUB, "admin")
    await apply(acme, "operators")
    assert admin()
    with pytest.raises(Invalid, match="comes from a group"):
        await change(acme, users.set_admin, "nils", False)
    await change(acme, users.set_admin, "nils", True)
    await apply(acme)
    assert admin()
    await change(acme, users.set_admin, "mara", True)
    await apply(acme, "operators")
    await change(acme, users.set_admin, "nils", False)
    assert admin()
    await apply(acme)
    assert not admin()


async def test_a_mapping_that_ends_takes_what_it_gave(acme):
    await apply(acme, "developers")
    await change(acme, group_roles.remove, "developers", None)
    with acme.hub.store.view() as view:
        assert group_roles.is_outdated(view, "nils")
        assert not group_roles.is_outdated(view, "mara")
    await acme.hub.store.revoke(group_roles.sync_roles, "nils", acme.hub.now())
    assert role(acme) is None
    with pytest.raises(NotFound):
        await change(acme, group_roles.remove, "developers", None)


async def test_seats_bound_groups_too(acme):
    await change(acme, organizations.set_seats, "acme", 1)
    assert await apply(acme, "developers") == ["acme"]
    assert role(acme) is None
    await change(acme, organizations.set_seats, "acme", 2)
    assert await apply(acme, "developers") == []
    assert role(acme) == "write"


async def test_a_node_that_knows_no_groups_changes_a_role_by_hand(acme):
    def write(tx, role):
        tx.put(Membership(organization="acme", username="nils", role=role))

    def delete(tx):
        tx.delete(tx.get(Membership, "acme", "nils"))

    await apply(acme, "developers")
    await acme.hub.store.transact(write, "admin")
    with acme.hub.store.view() as view:
        assert memberships.manual_role(view, "acme", "nils") == "admin"
        assert group_roles.would_change(view, "nils", ["developers"], OIDC)
    await apply(acme, "developers")
    assert role(acme) == "admin"
    await acme.hub.store.transact(delete)
    await apply(acme, "developers")
    assert role(acme) == "write"
    with acme.hub.store.view() as view:
        assert not group_roles.would_change(view, "nils", ["developers"], OIDC)


@pytest.mark.parametrize(
    ("group", "organization", "role", "field"),
    [
        ("", "acme", "read", "group"),
        (" \t", "acme", "read", "group"),
        ("a\0b", "acme", "read", "group"),
        ("\ud800", "acme", "read", "group"),
        ("é" * 128, "acme", "read", "group"),
        (7, "acme", "read", "group"),
        ("a", "nowhere", "read", "organization"),
        ("a", "acme", "owner", "role"),
        ("a", HUB, "read", "role"),
    ],
)
async def test_a_mapping_says_what_is_wrong_with_it(acme, group, organization, role, field):
    with pytest.raises(Invalid) as refused:
        await given(acme, group, organization, role)
    assert list(refused.value.errors) == [field]


async def test_odd_names_of_groups_are_no_obstacle(acme):
    await apply(acme, " developers ", "", "\0", "\ud800", "x" * 5000, "Développeurs/équipe 1")
    assert role(acme) == "write"
    assert rows(acme, UserGroups)[0].groups == ("Développeurs/équipe 1", "developers")


async def test_nothing_of_groups_outlives_account_and_organization(acme):
    await acme.user("olga")
    await apply(acme, "developers")
    await apply(acme, "developers", name="olga")
    await apply(acme, name="olga")
    await change(acme, accounts.delete, "nils")
    assert rows(acme, GroupRole) == rows(acme, UserGroups) == []
    await change(acme, organization_removal.remove, "acme", "closed")
    for record in (GroupRole, FormerMember, GroupMapping, Membership, Organization):
        assert rows(acme, record) == []
    await apply(acme, "developers", name="olga")
    assert [row.username for row in rows(acme, User)] == ["mara", "olga"]
