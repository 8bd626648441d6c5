"""Simultaneous requests share the build of a filtered registry file."""

import asyncio
from unittest.mock import Mock

import pytest

from hexhub.services.repositories import hosted, signing
from tests.hexhub.packages import package
from tests.hexhub.services.repositories.organization_rules import rule


@pytest.mark.parametrize("path", ["packages/core", "versions"])
async def test_simultaneous_requests_share_one_build(hub, mara, monkeypatch, path):
    await hub.organization("acme", mara)
    assert (await mara.publish(package("core"), repository="acme")).status == 201
    await rule(hub, "deny", "oak")
    sign = Mock(wraps=signing.sign)
    monkeypatch.setattr(signing, "sign", sign)
    monkeypatch.setattr(hosted, "OFF_LOOP_RELEASES", 0)

    await asyncio.gather(*(hub.hub.registry.filtered.get("acme", path) for _ in range(20)))
    assert sign.call_count == 1
