"""Each source of a suspension is added and lifted independently."""

from __future__ import annotations

from itertools import permutations, product

import pytest
from msgspec.structs import replace

from hexhub.domain.accounts import suspension, users
from hexhub.domain.core import suspension_state
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.core.suspension_state import ADMINISTRATOR, PROVIDER, SCIM
from hexhub.domain.lifecycle import accounts
from hexhub.domain.sso import identities, scim
from hexhub.errors import Invalid


async def test_an_account_is_active_only_after_every_source_is_lifted(hub):
    await hub.user("mara")

    def check(tx, added, lifted):
        for source in added:
            assert suspension.add(tx, OPERATOR, "mara", source, hub.clock.now()).disabled
        accounts.update_profile(tx, OPERATOR, "mara", "Mara", {}, hub.clock.now())
        return [
            suspension.lift(tx, OPERATOR, "mara", each, hub.clock.now()).disabled for each in lifted
        ]

    for added, lifted in product(permutations((ADMINISTRATOR, SCIM, PROVIDER)), repeat=2):
        assert await hub.hub.store.transact(check, added, lifted) == [True, True, False]


async def test_resume_does_not_readmit_a_deprovisioned_user(hub):
    await hub.user("mara")
    transact = hub.hub.store.transact
    for stop, start in ((suspension.suspend, suspension.resume), (users.disable, users.enable)):
        await transact(stop, OPERATOR, "mara", hub.clock.now())
        await transact(suspension.add, OPERATOR, "mara", SCIM, hub.clock.now())
        assert (await transact(start, OPERATOR, "mara", hub.clock.now())).suspended_by == (SCIM,)
        assert not (await transact(suspension.resume, OPERATOR, "mara", hub.clock.now())).disabled


async def test_sources_are_recovered_from_a_row_that_an_older_member_wrote(hub):
    await hub.user("mara")

    def check(tx):
        identities.link(tx, OPERATOR, "mara", "issuer", "1", "", hub.clock.now())
        scim.record_claim(tx, "issuer", "1", "mara", hub.clock.now())
        for stored in ({SCIM}, {PROVIDER}, {SCIM, PROVIDER}, {ADMINISTRATOR, SCIM}, set()):
            user = suspension_state.store(tx, users.find(tx, "mara"), stored, hub.clock.now())
            assert suspension_state.sources(tx, replace(user, suspended_by=())) == stored

    await hub.hub.store.transact(check)


async def test_a_suspended_administrator_is_not_the_last_administrator(hub):
    transact = hub.hub.store.transact
    for name in ("mara", "tomas", "otto"):
        await hub.user(name)
        await transact(users.set_admin, OPERATOR, name, True, hub.clock.now())
    for name in ("tomas", "otto"):
        await transact(suspension.suspend, OPERATOR, name, hub.clock.now())

    assert not (await transact(users.set_admin, OPERATOR, "tomas", False, hub.clock.now())).admin
    await transact(accounts.delete, OPERATOR, "otto", hub.clock.now())
    with pytest.raises(Invalid) as refused:
        await transact(accounts.delete, OPERATOR, "mara", hub.clock.now())
    assert refused.value.errors == {"username": "mara is the last administrator of this hub"}


async def test_deleting_an_account_is_an_event_of_its_organizations(hub):
    owner, _ = await hub.user("petra"), await hub.user("quinn")
    await hub.organization("shop", owner, quinn="read")
    await hub.hub.store.transact(accounts.delete, OPERATOR, "quinn", hub.clock.now())
    records = (await owner.get("/api/orgs/shop/audit-logs")).value
    (removal,) = [each for each in records if each["action"] == "organization.member.remove"]
    assert removal["params"]["user"]["username"] == "quinn"
