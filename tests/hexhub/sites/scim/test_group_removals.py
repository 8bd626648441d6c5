"""A removal through SCIM overrides the groups in ID tokens."""

from datetime import timedelta

import pytest

from hexhub.domain.accounts import organizations
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import group_roles
from hexhub.schema import AuditRecord, Identity, User
from hexhub.services.sso import sso_rechecks
from tests.hexhub.sites.scim.directory import running_directory

CLAIMED = ["staff", "platform", "unpushed"]


class Vera:
    """A user whose ID tokens always list all groups, of which SCIM knows two."""

    def __init__(self, scim):
        self.scim, self.hub = scim, scim.hub.hub

    async def provision(self):
        await self.scim.hub.organization("acme", await self.scim.hub.user("mara", admin=True))
        for mapping in (("platform", "", "admin"), ("unpushed", "acme", "read")):
            await self.hub.store.transact(group_roles.put, OPERATOR, *mapping, self.hub.now())
        self.id = await self.scim.add("vera", "1")
        self.groups = {name: await self.scim.group(name, self.id) for name in CLAIMED[:2]}
        await self.sign_in()

    async def sign_in(self):
        return (await self.scim.sign_in("vera", "1", groups=CLAIMED))[1].status

    async def recheck(self, after):
        self.scim.hub.clock.ahead += after
        hub, now = self.hub, self.hub.now()
        await sso_rechecks.check_due_users(hub.store, hub.auth.sso, hub.keys.root, now)
        with hub.store.view() as view:
            assert [row.checked_at for row in view.scan(Identity)] == [now]

    async def change(self, op, group):
        operation = {"op": op, "path": "members", "value": [{"value": self.id}]}
        assert (await self.scim.change(f"/Groups/{self.groups[group]}", operation)).status == 204

    def access(self):
        with self.hub.store.view() as view:
            user = view.get(User, "vera")
            return not user.disabled, user.admin, organizations.role_of(view, "acme", "vera")


@pytest.fixture
async def vera(tmp_path):
    async with running_directory(tmp_path, hexhub_oidc_required_group="staff") as scim:
        user = Vera(scim)
        await user.provision()
        assert user.access() == (True, True, "read")
        yield user


async def test_a_removal_applies_immediately_and_lagging_tokens_do_not_undo_it(vera):
    await vera.change("remove", "platform")
    assert vera.access() == (True, False, "read")
    with vera.hub.store.view() as view:
        assert [row.key for row in view.scan(AuditRecord) if row.action == "user.update"][
            -1
        ] == "scim"
    assert await vera.sign_in() == 303
    assert vera.access() == (True, False, "read")
    for after in (timedelta(hours=2), timedelta(days=2)):
        await vera.recheck(after)
        assert vera.access() == (True, False, "read")
    await vera.change("add", "platform")
    assert vera.access() == (True, True, "read")


async def test_a_removal_from_the_required_group_suspends(vera):
    await vera.change("remove", "staff")
    assert not vera.access()[0]
    assert await vera.sign_in() == 403
    assert not vera.access()[0]
    await vera.change("add", "staff")
    assert await vera.sign_in() == 303
    assert vera.access() == (True, True, "read")


async def test_a_sign_in_a_day_later_counts_again(vera):
    for group in vera.groups:
        await vera.change("remove", group)
    vera.scim.hub.clock.ahead += timedelta(days=1)
    assert await vera.sign_in() == 303
    assert vera.access() == (True, True, "read")


async def test_scim_removes_only_groups_that_it_reported(vera):
    vera.groups["unpushed"] = await vera.scim.group("unpushed")
    await vera.change("remove", "unpushed")
    assert vera.access() == (True, True, "read")


async def test_a_deleted_group_returns_with_the_next_token(vera):
    for group in vera.groups.values():
        assert (await vera.scim.send_request("DELETE", f"/Groups/{group}")).status == 204
    assert vera.access() == (True, False, "read")
    await vera.recheck(timedelta(hours=2))
    assert vera.access() == (True, True, "read")
