"""Re-checks affect the whole hub, so they run on a voter that applies the hub's required group."""

import pytest

from hexhub.node.background import background_tasks
from tests.hexhub.node.unequal_members import configure, load, three_members
from tests.hexhub.storage.maintenance import run_task

pytestmark = pytest.mark.release  # members hold real elections

SSO = {"oidc_issuer": "https://login.example.org", "oidc_client_id": "hub"}


async def checked_groups(members, *settings):
    """The required group of each member that runs the re-checks."""
    await configure(members, *settings)
    for member in members:
        await run_task(member, "storage_ownership")
    return [
        member.hub.auth.sso.settings.required_group
        for member in members
        for task in background_tasks.configured(member.hub, load(member, {}))
        if task.name == "sso_rechecks" and task.is_assigned()
    ]


def requiring(group):
    return SSO | {"oidc_required_group": group}


async def test_rechecks_run_on_a_voter_that_has_a_group(tmp_path):
    async with three_members(tmp_path) as trio:
        groups = await checked_groups(trio, SSO, requiring("staff"), requiring("all"))
        assert groups in (["staff"], ["all"])


async def test_rechecks_do_not_apply_a_deliberate_group_to_the_hub(tmp_path):
    deliberate = requiring("operators") | {"local_settings": "oidc_required_group"}
    async with three_members(tmp_path) as trio:
        assert await checked_groups(trio, SSO, SSO, deliberate) == [None]
        assert await checked_groups(trio, deliberate, SSO, requiring("staff")) == ["staff"]
        assert await checked_groups(trio, {}, deliberate, {}) == ["operators"]
