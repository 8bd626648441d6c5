"""`doctor` lists the upgrade action for a relay without STARTTLS, which the node itself reports."""

import json

import pytest

from hexhub.monitoring.findings.cluster import check_cluster
from hexhub.services.mail.delivery import NO_STARTTLS
from tests.hexhub.cli.commands import operated


@pytest.mark.parametrize(
    ("problem", "action"), [(NO_STARTTLS, "smtp_encryption"), ("connection failed: refused", "")]
)
async def test_only_a_missing_starttls_is_an_upgrade_action(tmp_path, problem, action):
    async with operated(tmp_path) as node:
        state = json.loads((await node("cluster", "status", "--json")).out)
    failure = {"work": "email", "member": "hub", "problem": problem, "fix": ""}
    state["problems"] = [failure | {"isolated": False, "avoided": False}]
    assert [each.action for each in check_cluster(state) if each.about == "mail"] == [action]
