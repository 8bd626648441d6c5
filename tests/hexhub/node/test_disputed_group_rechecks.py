"""A voter that inherits no group would confirm users who have left the required group."""

import pytest

from hexhub.node import background_tasks
from tests.hexhub.node.unequal_members import configure, load, three_members
from tests.hexhub.storage.maintenance import run_task

pytestmark = pytest.mark.release  # members hold real elections

SSO = {"oidc_issuer": "https://login.example.org", "oidc_client_id": "hub"}


async def test_rechecks_run_on_a_voter_that_has_a_group(tmp_path):
    async with three_members(tmp_path) as trio:
        await configure(trio, SSO, *(SSO | {"oidc_required_group": g} for g in ("staff", "all")))
        for member in trio:
            await run_task(member, "storage_ownership")
        groups = [
            member.hub.auth.sso.settings.required_group
            for member in trio
            for task in background_tasks.configured(member.hub, load(member, {}))
            if task.name == "sso_rechecks" and task.is_assigned()
        ]
        assert groups in (["staff"], ["all"])
