"""A configuration that needs several transactions."""

from __future__ import annotations

import json
from typing import Any

from hexhub.actions.hub_config import hub_config as applying
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.hub_config import config_items, hub_config
from hexhub.formats.configuration import hub_config_file
from tests.hexhub.hubs import TestHub

COUNT = hub_config.CHANGES_MAX + 200
CHAT = "https://hooks.slack.com/services/T0/B0/abcdef"
NEW: dict[str, Any] = {
    "organizations": {
        "acme": {
            "members": {"mara": "admin"},
            "hooks": {"chat": {"url": {"env": "CHAT", "value": CHAT}}},
        }
    },
    "rules": ["deny elm"],
    "reserved_names": [f"team{number:04d}_*" for number in range(COUNT)],
}


async def apply(hub: TestHub, value: object, **more: Any) -> int:
    file = hub_config_file.read(json.dumps(value), secrets=True)
    changes, _ = await applying.apply(hub.hub, OPERATOR, [file], hub.hub.now(), prune=True, **more)
    return len(changes)


def exported_config(hub: TestHub) -> object:
    with hub.hub.store.view() as view:
        exported = config_items.to_builtins(hub_config.export_config(view))
    assert exported.pop("public_packages") == "allow"  # from the fixture
    return exported
