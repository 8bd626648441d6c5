"""Raising and lowering the number of required approvals."""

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


async def test_raising_required_approvals_is_immediate_and_lowering_needs_votes(
    acme: TestHub,
) -> None:
    assert (await change(acme, "mara", 2)).approvals == 2
    for who in ("mara", "mara", "olaf"):
        rules = await change(acme, who, 0)
        assert (rules.approvals, rules.lower_to) == (2, 0)
    assert (await change(acme, "tomas", 1)).agreed == ("tomas",)
    for who, left in (("mara", 2), ("olaf", 1)):
        assert (await change(acme, who, 1)).approvals == left


async def test_the_operator_can_lower_required_approvals_and_a_writer_cannot(acme: TestHub) -> None:
    await change(acme, "mara", 2)
    with pytest.raises(NotFound):
        await change(acme, "writer", 0)
    assert (await change(acme, None, 0)).approvals == 0


async def test_an_invalid_or_unattainable_approval_count_is_rejected(hub: TestHub) -> None:
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    for approvals in (2, 3, -1, "1", True):
        with pytest.raises(Invalid):
            await change(hub, "mara", approvals)


async def test_an_organization_key_cannot_lower_required_approvals(acme: TestHub) -> None:
    await change(acme, "mara", 1)
    key = await acme.key("acme", "api", "organization", organization=True)
    response = await key.request("PATCH", "/api/orgs/acme/publishing", json={"approvals": 0})
    assert response.status == 403
