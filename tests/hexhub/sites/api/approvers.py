"""An organization that requires approvals, and its approvers."""

from __future__ import annotations

import pytest

from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core.audit import OPERATOR
from hexhub.schema import Membership
from tests.hexhub.grants import code, second_factor
from tests.hexhub.hubs import Person, Response, TestHub

PASSWORD = "a good password"
CORE = "/api/repos/acme/packages/core/releases/1.1.0"


class Approver:
    """A user with two-factor authentication."""

    def __init__(self, hub: TestHub, person: Person, secret: str) -> None:
        self.hub, self.person, self.secret = hub, person, secret

    async def __call__(self, path: str, act: str = "approve", **given: object) -> Response:
        headers = {"x-hex-otp": code(self.hub, self.secret)}
        return await self.person.post(f"{path}/{act}", given, headers=headers)


async def approver(hub: TestHub, name: str, **more: object) -> Approver:
    person = await hub.user(name, password=PASSWORD)
    return Approver(hub, person, await second_factor(hub, name))


async def require_approvals(
    hub: TestHub, approvals: int, repository: str = "acme", name: str = ""
) -> None:
    """Require this many approvals for each release."""
    given = {"approvals": approvals}
    await hub.hub.store.transact(
        publishing_rules.change, OPERATOR, repository, name, given, hub.hub.now()
    )


@pytest.fixture
async def olaf(hub: TestHub) -> Approver:
    return await approver(hub, "olaf")


@pytest.fixture
async def mara(hub: TestHub, olaf: Approver, core) -> Person:
    """mara and olaf administer acme, which has core 1.0.0 and requires approval of new releases."""
    mara = await hub.user("mara", password=PASSWORD)
    await hub.organization("acme", mara, olaf="admin")
    await core.create(mara)
    await require_approvals(hub, 1)
    return mara


async def admin(hub: TestHub, name: str) -> None:
    """Make a user an administrator of acme."""
    row = Membership(organization="acme", username=name, role="admin")
    await hub.hub.store.transact(lambda tx: tx.put(row))
