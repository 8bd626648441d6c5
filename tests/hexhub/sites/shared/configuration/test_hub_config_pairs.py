"""Applying a random configuration with pruning replaces any previous one."""

from __future__ import annotations

import json

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.hub_config import config_items, hub_config
from hexhub.formats.configuration import hub_config_file
from hexhub.sites.shared.configuration.hub_config import apply
from tests.hexhub.hubs import TestHub
from tests.hexhub.sites.shared.configuration.random_configs import Choices, without_secrets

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
        assert found == without_secrets(wanted), number
        changes, _ = await apply(hub.hub, OPERATOR, [file], hub.hub.now(), prune=True)
        assert changes == []
