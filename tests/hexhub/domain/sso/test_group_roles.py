"""Roles from SSO groups, and their interaction with manually assigned roles."""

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
    await map_group(hub, "developers", "acme", "write")
    await map_group(hub, "leads", "acme", "admin")
    return hub


async def map_group(hub, group, organization, role):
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


async def test_a_mapped_group_grants_and_revokes_membership(acme):
    assert await apply(acme, "developers", "others") == []
    assert role(acme) == "write"
    await apply(acme, "developers", "leads")
    assert role(acme) == "admin"
    await apply(acme, "others")
    assert role(acme) is None
    records = [
        (row.action, row.params.get("role"), row.params.get("groups"))
        for row in rows(acme, AuditRecord)
        if row.action.startswith("organization.member.")
    ]
    assert records == [
        ("organization.member.add", "write", ["developers"]),
        ("organization.member.role", "admin", ["developers", "leads"]),
        ("organization.member.remove", None, []),
    ]


async def test_the_higher_of_the_manual_and_group_roles_applies(acme):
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


async def test_a_group_membership_cannot_be_edited_manually(acme):
    await apply(acme, "developers")
    with pytest.raises(InvalidAsText, match="comes from a group"):
        await change(acme, organizations.set_role, "acme", "nils", "admin")
    with pytest.raises(InvalidAsText, match=r"comes from a group.*`hexhub user suspend nils`"):
        await change(acme, organizations.remove_member, "acme", "nils")
    await change(acme, organizations.add_member, "acme", "nils", "admin")
    assert role(acme) == "admin"
    with pytest.raises(Invalid, match="already member"):
        await change(acme, organizations.add_member, "acme", "nils", "read")


async def test_oidc_and_scim_groups_grant_roles_independently(acme):
    await apply(acme, "developers")
    await apply(acme, "leads", source=SCIM)
    assert role(acme) == "admin"
    await apply(acme)
    assert role(acme) == "admin"
    await apply(acme, source=SCIM)
    assert role(acme) is None
    assert rows(acme, UserGroups) == []


async def test_keys_lose_access_with_the_group_and_regain_it_within_a_week(acme):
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


async def test_manually_removing_a_former_group_member_revokes_key_access_permanently(acme):
    await apply(acme, "developers")
    key = await acme.key("nils", "repository:acme")
    await apply(acme)
    await change(acme, organizations.remove_member, "acme", "nils")
    assert rows(acme, FormerMember) == []
    await apply(acme, "developers")
    assert (await key.get("/repos/acme/names")).status == 404


async def test_a_mapped_group_grants_the_hub_administrator_role(acme):
    def admin(name="nils"):
        with acme.hub.store.view() as view:
            return users.find(view, name).admin

    await map_group(acme, "operators", HUB, "admin")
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


async def test_removing_a_mapping_revokes_its_roles(acme):
    await apply(acme, "developers")
    await change(acme, group_roles.remove, "developers", None)
    with acme.hub.store.view() as view:
        assert group_roles.is_outdated(view, "nils")
        assert not group_roles.is_outdated(view, "mara")
    await acme.hub.store.revoke(group_roles.sync_roles, "nils", acme.hub.now())
    assert role(acme) is None
    with pytest.raises(NotFound):
        await change(acme, group_roles.remove, "developers", None)


async def test_the_seat_limit_applies_to_group_memberships(acme):
    await change(acme, organizations.set_seats, "acme", 1)
    assert await apply(acme, "developers") == ["acme"]
    assert role(acme) is None
    await change(acme, organizations.set_seats, "acme", 2)
    assert await apply(acme, "developers") == []
    assert role(acme) == "write"


async def test_a_role_written_by_an_older_node_counts_as_manual(acme):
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


@pytest.mark.extended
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
async def test_an_invalid_mapping_names_the_invalid_field(acme, group, organization, role, field):
    with pytest.raises(Invalid) as refused:
        await map_group(acme, group, organization, role)
    assert list(refused.value.errors) == [field]


async def test_invalid_group_names_are_ignored(acme):
    await apply(acme, " developers ", "", "\0", "\ud800", "x" * 5000, "Développeurs/équipe 1")
    assert role(acme) == "write"
    assert rows(acme, UserGroups)[0].groups == ("Développeurs/équipe 1", "developers")


async def test_group_rows_are_deleted_with_their_account_or_organization(acme):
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
