"""The administrator that HEXHUB_ADMIN_* creates at startup."""

from __future__ import annotations

import pytest

from hexhub.domain.accounts import suspension, users
from hexhub.domain.core.suspension_state import SCIM
from hexhub.errors import CannotStart
from tests.hexhub import hubs

SETTINGS = {
    "hexhub_admin_user": "mara",
    "hexhub_admin_email": "mara@example.org",
    "hexhub_admin_password": "a good password",
}


@pytest.mark.extended
async def test_a_node_starts_after_its_last_administrator_is_deprovisioned(tmp_path):
    async with hubs.running(tmp_path, **SETTINGS) as hub:
        await hub.hub.store.transact(suspension.add, hubs.OPERATOR, "mara", SCIM, hub.hub.now())
    async with hubs.running(tmp_path, **SETTINGS) as hub:
        assert (await hub.nobody.get("/names")).status == 200
        with hub.hub.store.view() as view:
            assert users.find(view, "mara").disabled, "a restart must not lift the suspension"


async def test_an_invalid_administrator_stops_a_new_hub(tmp_path):
    with pytest.raises(CannotStart, match="HEXHUB_ADMIN_"):
        async with hubs.running(tmp_path, **SETTINGS | {"hexhub_admin_user": "not a name"}):
            pass
