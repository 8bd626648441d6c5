"""Applying a random configuration with pruning replaces any previous one."""

from __future__ import annotations

import json

import pytest

from hexhub.actions.hub_config.hub_config import apply
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.hub_config import config_items, hub_config
from hexhub.formats.configuration import hub_config_file
from tests.hexhub.actions.hub_config.random_configs import (
    Choices,
    without_authority,
    without_secrets,
)
from tests.hexhub.hubs import TestHub

PAIRS = 25


@pytest.mark.release
@pytest.mark.parametrize("seed", range(3))
async def test_apply_with_prune_converges_from_any_previous_configuration(
    hub: TestHub, seed: int
) -> None:
    for name in ("mara", "tomas"):
        await hub.user(name)
    choices = Choices(seed)
    for number in range(PAIRS):
        wanted = choices.hub()
        file = hub_config_file.read(json.dumps(wanted), secrets=True)
        await apply(hub.hub, OPERATOR, [file], hub.hub.now(), prune=True)
        with hub.hub.store.view() as view:
            found = config_items.to_builtins(hub_config.export_config(view))
        assert found.pop("public_packages") == "allow"  # no file has changed it
        assert without_authority(found) == without_secrets(wanted), number
        changes, _ = await apply(hub.hub, OPERATOR, [file], hub.hub.now(), prune=True)
        assert changes == []
