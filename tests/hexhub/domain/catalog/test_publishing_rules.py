"""How many people approve a release, and how many it takes to make that fewer."""

from __future__ import annotations

import pytest

from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.errors import Invalid, NotFound
from hexhub.schema import PublishingRules, User
from tests.hexhub.hubs import TestHub


async def change(hub: TestHub, who: str | None, approvals: object) -> PublishingRules:
    """Set the number for acme; None is the operator."""
    origin = OPERATOR
    if who is not None:
        with hub.hub.store.view() as view:
            origin = Origin(actor=Actor(user=view.get(User, who)))
    given = {"approvals": approvals}
    return await hub.hub.store.transact(
        publishing_rules.change, origin, "acme", "", given, hub.hub.now()
    )


@pytest.fixture
async def acme(hub: TestHub) -> TestHub:
    mara = await hub.user("mara")
    for name in ("olaf", "tomas", "writer"):
        await hub.user(name)
    await hub.organization("acme", mara, olaf="admin", tomas="admin", writer="write")
    return hub


async def test_more_approvals_count_at_once_and_fewer_when_others_agree(acme: TestHub) -> None:
    assert (await change(acme, "mara", 2)).approvals == 2
    for who in ("mara", "mara", "olaf"):
        rules = await change(acme, who, 0)
        assert (rules.approvals, rules.lower_to) == (2, 0)
    assert (await change(acme, "tomas", 1)).agreed == ("tomas",)
    for who, left in (("mara", 2), ("olaf", 1)):
        assert (await change(acme, who, 1)).approvals == left


async def test_the_operator_lowers_it_alone_and_other_members_do_not(acme: TestHub) -> None:
    await change(acme, "mara", 2)
    with pytest.raises(NotFound):
        await change(acme, "writer", 0)
    assert (await change(acme, None, 0)).approvals == 0


async def test_a_number_that_nobody_could_reach_is_refused(hub: TestHub) -> None:
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    for approvals in (2, 3, -1, "1", True):
        with pytest.raises(Invalid):
            await change(hub, "mara", approvals)


async def test_a_key_of_the_organization_lowers_nothing(acme: TestHub) -> None:
    await change(acme, "mara", 1)
    key = await acme.key("acme", "api", "organization", organization=True)
    answer = await key.request("PATCH", "/api/orgs/acme/publishing", json={"approvals": 0})
    assert answer.status == 403
