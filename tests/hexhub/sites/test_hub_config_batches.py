"""A set-up with thousands of changes comes whole, or not at all: also when the node ends meanwhile."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.hub_config import batches, config_items, hub_config
from hexhub.errors import Invalid, StateConflict
from hexhub.formats import hub_config_file
from hexhub.schema import SetUpChange, SetUpPart
from hexhub.sites.shared import hub_config as applying
from tests.hexhub import hubs
from tests.hexhub.hubs import TestHub

COUNT = hub_config.CHANGES_MAX + 200
CHAT = "https://hooks.slack.com/services/T0/B0/abcdef"
OLD = {"rules": ["deny oak"]}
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
SHOWN = NEW | {
    "organizations": {
        "acme": {"members": {"mara": "admin"}, "hooks": {"chat": {"url": {"env": "CHAT"}}}}
    }
}


async def apply(hub: TestHub, value: object, **more: Any) -> int:
    file = hub_config_file.read(json.dumps(value), secrets=True)
    changes, _ = await applying.apply(hub.hub, OPERATOR, [file], hub.hub.now(), prune=True, **more)
    return len(changes)


def there(hub: TestHub) -> object:
    with hub.hub.store.view() as view:
        return config_items.to_builtins(hub_config.export_config(view))


def left(hub: TestHub) -> int:
    with hub.hub.store.view() as view:
        return view.count(SetUpPart) + view.count(SetUpChange)


async def test_it_is_planned_and_applied_like_a_small_one(hub: TestHub) -> None:
    await apply(hub, OLD)
    wanted = COUNT + 5
    assert await apply(hub, NEW, plan=True) == wanted
    assert there(hub) == OLD
    assert await apply(hub, NEW) == wanted
    assert (there(hub), left(hub)) == (SHOWN, 0)
    assert await apply(hub, NEW) == 0


async def test_nothing_happens_when_a_part_is_refused(hub: TestHub) -> None:
    await apply(hub, OLD)
    job = {"issuer": "nowhere", "claims": {"repository": "acme/core"}}
    with pytest.raises(Invalid, match="nowhere"):
        await apply(hub, NEW | {"publishers": {"core": [job]}})
    assert (there(hub), left(hub)) == (OLD, 0)


@pytest.mark.parametrize(("ends_at", "stays"), [("activate", OLD), ("apply_batch", SHOWN)])
async def test_a_node_that_ends_leaves_the_old_or_the_new(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, ends_at: str, stays: object
) -> None:
    class Killed(BaseException):
        pass

    calls = 0

    def killed(*args: Any, **kwargs: Any) -> Any:
        nonlocal calls
        calls += 1
        if ends_at == "activate" or calls > 2:
            raise Killed
        return real(*args, **kwargs)

    real = getattr(batches, ends_at)
    async with hubs.running(tmp_path) as hub:
        await apply(hub, OLD)
        monkeypatch.setattr(batches, ends_at, killed)
        with pytest.raises(Killed):
            await apply(hub, NEW)
        assert left(hub) > 0
        if ends_at == "apply_batch":
            with pytest.raises(StateConflict):
                await apply(hub, OLD)
    monkeypatch.undo()
    async with hubs.running(tmp_path) as hub:
        assert there(hub) == stays


async def test_another_node_goes_on(hub: TestHub, monkeypatch: pytest.MonkeyPatch) -> None:
    real = applying._apply_batches

    async def nothing(*args: Any) -> None:
        """The node ends right after the switch."""

    monkeypatch.setattr(applying, "_apply_batches", nothing)
    await apply(hub, NEW)
    monkeypatch.setattr(applying, "_apply_batches", real)
    await applying.resume(hub.hub)
    assert there(hub) == {}
    hub.clock.ahead += 2 * batches.IDLE
    await applying.resume(hub.hub)
    assert (there(hub), left(hub)) == (SHOWN, 0)


async def test_others_are_answered_meanwhile(hub: TestHub) -> None:
    task = asyncio.ensure_future(apply(hub, NEW))
    answered = 0
    while not task.done():
        assert (await hub.nobody.get("/health/live")).status == 200
        answered += 1
    await task
    assert answered > 20
