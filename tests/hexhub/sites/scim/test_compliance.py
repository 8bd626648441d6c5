"""SCIM compliance, checked by scim2-tester."""

from __future__ import annotations

import asyncio

import pytest

from tests.hexhub.sites.scim.directory import TOKEN, running_directory

SEED = 1
"""With this seed, the check of attribute removal starts from a deactivated user."""


def check(url):
    """Every check that did not pass, in words."""
    # Imported here, because they take seconds, and each test process collects this file.
    from httpx2 import Client
    from scim2_client.engines.httpx2 import SyncSCIMClient
    from scim2_tester import Status, check_server

    with Client(base_url=url, headers={"Authorization": f"Bearer {TOKEN}"}) as http:
        client = SyncSCIMClient(http)
        client.discover()
        found = check_server(client, seed=SEED)
    assert len(found) > 50
    good = (Status.SUCCESS, Status.COMPLIANT, Status.ACCEPTABLE, Status.SKIPPED)
    return [
        f"{one.resource_type} {one.title}: {one.reason}" for one in found if one.status not in good
    ]


@pytest.mark.release
async def test_the_server_passes_the_scim_compliance_checks(tmp_path):
    async with running_directory(tmp_path) as directory:
        failures = await asyncio.to_thread(check, f"{directory.hub.url}/scim/v2")
        assert not failures, "\n".join(failures)
