"""A configuration with thousands of changes applies atomically, even across a crash."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import msgspec
import pytest
from structlog.testing import capture_logs

from cluster import Transaction
from hexhub.actions.hub_config import hub_config as applying
from hexhub.actions.hub_config.webhook_cipher import WebhookCipher
from hexhub.backup import reencryption
from hexhub.domain.accounts import users
from hexhub.domain.core import budget
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.hub_config import batches, config_items, earlier_applies, hub_config
from hexhub.domain.operations import batches as operations
from hexhub.domain.sso import group_roles
from hexhub.domain.trusted_publishing import publishers
from hexhub.errors import Invalid, StateConflict
from hexhub.formats.configuration import hub_config_file
from hexhub.runtime.task_runner import TaskRunner
from hexhub.schema import (
    ApplyStep,
    Membership,
    OperationLock,
    PendingOperation,
    ReservedName,
    SetUpChange,
    SetUpPart,
    User,
)
from hexhub.services.jobs.operations import Operations
from tests.hexhub import hubs
from tests.hexhub.actions.hub_config.large_configs import COUNT, NEW, apply, exported_config
from tests.hexhub.hubs import TestHub
from tests.hexhub.row_reads import rows_read

pytestmark = pytest.mark.extended

GITHUB_JOB = {"claims": {"repository": "acme/core"}, "workflow": "release.yml"}
OLD = {"rules": ["deny oak"]}
SHOWN = NEW | {
    "organizations": {
        "acme": {"members": {"mara": "admin"}, "hooks": {"chat": {"url": {"env": "CHAT"}}}}
    }
}


def count_staged_rows(hub: TestHub) -> int:
    with hub.hub.store.view() as view:
        return sum(
            map(view.count, (ApplyStep, PendingOperation, OperationLock, SetUpPart, SetUpChange))
        )


async def test_a_large_configuration_is_planned_and_applied_idempotently(hub: TestHub) -> None:
    await apply(hub, OLD)
    wanted = COUNT + 5
    assert await apply(hub, NEW, plan=True) == wanted
    assert exported_config(hub) == OLD
    assert await apply(hub, NEW) == wanted
    assert (exported_config(hub), count_staged_rows(hub)) == (SHOWN, 0)
    assert await apply(hub, NEW) == 0


async def test_one_invalid_item_aborts_a_large_apply(hub: TestHub) -> None:
    await apply(hub, OLD)
    job = {"issuer": "nowhere", "claims": {"repository": "acme/core"}}
    with pytest.raises(Invalid, match="nowhere"):
        await apply(hub, NEW | {"publishers": {"core": [job]}})
    assert (exported_config(hub), count_staged_rows(hub)) == (OLD, 0)


@pytest.mark.parametrize(("ends_at", "stays"), [("activate", OLD), ("run_batch", SHOWN)])
async def test_a_crash_leaves_the_old_or_the_new_configuration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, ends_at: str, stays: object
) -> None:
    class Killed(BaseException):
        pass

    calls = 0

    def killed(*args: Any, **kwargs: Any) -> Any:
        nonlocal calls
        calls += 1
        if ends_at == "activate" or calls > 1:
            raise Killed
        return real(*args, **kwargs)

    module = batches if ends_at == "activate" else operations
    real = getattr(module, ends_at)
    async with hubs.running(tmp_path) as hub:
        await apply(hub, OLD)
        monkeypatch.setattr(module, ends_at, killed)
        with pytest.raises(Killed):
            await apply(hub, NEW)
        assert count_staged_rows(hub) > 0
        if ends_at == "run_batch":
            with pytest.raises(StateConflict):
                await apply(hub, OLD)
    monkeypatch.undo()
    async with hubs.running(tmp_path) as hub:
        assert exported_config(hub) == stays


async def start_only(hub, monkeypatch, value):
    """Activate a large apply, as a node that stops right afterward."""

    async def stop(id):
        """Run no further batch."""

    with monkeypatch.context() as patch:
        patch.setattr(hub.hub.jobs.operations, "finish", stop)
        await apply(hub, value)


async def test_another_node_finishes_an_apply(hub, monkeypatch):
    await start_only(hub, monkeypatch, NEW)
    assert exported_config(hub) != SHOWN
    other = Operations(hub.hub.store, "other", hub.hub.clock)
    await other.resume()
    await other.resume()
    assert (exported_config(hub), count_staged_rows(hub)) == (SHOWN, 0)


async def test_pruning_the_callers_administrator_mapping_does_not_stop_the_apply(hub, monkeypatch):
    store, now = hub.hub.store, hub.hub.now()
    await hub.user("mara")
    members = {f"user{number}@example.org": "read" for number in range(10)}
    retained = {"organizations": {"acme": {"members": {"mara": "admin"}}}}
    acme = {"members": {"mara": "admin", **members}}
    await apply(hub, {"organizations": {"acme": acme}, "groups": {"operators": ["admin"]}})
    await store.transact(group_roles.apply, "mara", ["operators"], group_roles.SCIM, now)
    with store.view() as view:
        origin = Origin(Actor(user=users.find(view, "mara")), operator=True)
    run_batch = operations.run_batch

    def synchronize_first(tx, *arguments):
        group_roles.sync_roles(tx, "mara", now)
        return run_batch(tx, *arguments)

    monkeypatch.setattr(operations, "run_batch", synchronize_first)
    monkeypatch.setattr(hub_config, "CHANGES_MAX", 1)
    monkeypatch.setattr(budget, "BATCH_SIZE", 1)
    await applying.apply(hub.hub, origin, [config_items.to_hub_file(retained)], now, prune=True)
    assert (exported_config(hub), count_staged_rows(hub)) == (retained, 0)
    with store.view() as view:
        assert not users.find(view, "mara").admin


@pytest.mark.release
async def test_a_failed_batch_does_not_block_later_applies(hub, monkeypatch):
    await start_only(hub, monkeypatch, NEW | {"publishers": {"core": [GITHUB_JOB]}})
    monkeypatch.setattr(publishers, "insert", Mock(side_effect=Invalid({"claims": "is invalid"})))
    with hub.hub.store.view() as view:
        job = batches.running_job(view)
    with pytest.raises(Invalid, match="publisher hexpm core"):
        await hub.hub.jobs.operations.finish(job)
    assert count_staged_rows(hub) == 0
    await apply(hub, {"reserved_names": ["other_*"], "rules": ["deny oak"]})
    assert exported_config(hub)["reserved_names"] == ["other_*"]


async def test_staged_steps_hold_no_secret(hub, monkeypatch):
    await start_only(hub, monkeypatch, NEW)
    with hub.hub.store.view() as view:
        staged = b"".join(row.step for row in view.scan(ApplyStep))
    assert b"CHAT" in staged
    assert b"abcdef" not in staged


async def test_abandoned_steps_are_deleted_after_an_hour(hub):
    store, now = hub.hub.store, hub.hub.now()
    rows = (
        ApplyStep(id=batches.new_id("token", now), n="0", step=b""),
        SetUpPart(id="token", n="0", data=b"", created_at=now),
    )
    await store.transact(lambda tx: [tx.put(row) for row in rows])
    assert await TaskRunner().run_once(applying.task(hub.hub))
    assert count_staged_rows(hub) == 2
    hub.clock.ahead += 2 * batches.ABANDONED_AFTER
    assert await TaskRunner().run_once(applying.task(hub.hub))
    assert count_staged_rows(hub) == 0


async def members_by_address(hub, count):
    names, now = [f"firstname.last{n:04d}" for n in range(count)], hub.hub.now()

    def create(tx):
        for name in names:
            users.create(tx, OPERATOR, name, f"{name}@example.org", None, now, verified=True)

    await hub.hub.store.transact(create)
    members = {f"{name}@example.org": "write" for name in names}
    return {"organizations": {"acme": {"members": members | {names[0] + "@example.org": "admin"}}}}


async def test_a_batch_reads_only_its_own_members(hub, monkeypatch):
    value, sizes = await members_by_address(hub, 300), []
    monkeypatch.setattr(budget, "BATCH_SIZE", 8000)
    monkeypatch.setattr(hub_config, "SIZE_MAX", 8000)
    monkeypatch.setattr(hub.hub.store, "on_proposal", lambda name, size: sizes.append(size))
    with rows_read() as read:
        assert await apply(hub, value) == 301
    assert len(sizes) > 30
    assert max(sizes) < 16_000
    assert read[User] + read[Membership] < 10 * 300


async def test_a_precondition_that_reads_everything_stays_small(hub, monkeypatch):
    sizes = []
    monkeypatch.setattr(hub.hub.store, "on_proposal", lambda name, size: sizes.append(size))

    def first(tx):
        for number in range(20_000):
            tx.get(User, f"firstname.lastname{number}")

    await apply(hub, NEW, first=first)
    assert exported_config(hub) == SHOWN
    assert max(sizes) < Transaction.SIZE_MAX / 4


async def leave_earlier_apply(hub, value):
    """Write the rows of an apply that 0.3.0 activated and could not finish."""
    now = hub.hub.now()
    wanted = hub_config.collect_items([hub_config_file.read(json.dumps(value), secrets=True)], now)
    items = [(kind, *item) for kind, parts in wanted.items() for item in parts.items()]
    data = WebhookCipher(hub.hub).seal(msgspec.msgpack.encode(items))
    rows = (
        SetUpPart(id="old", n="000000", data=data, created_at=now),
        SetUpChange(id="old", changes=1, prune=False, username=None, node="gone", moved_at=now),
        ReservedName(pattern="team0000_*", created_at=now),
    )
    await hub.hub.store.transact(lambda tx: [tx.put(row) for row in rows])


async def test_a_stalled_apply_of_an_earlier_release_is_finished(hub):
    await leave_earlier_apply(hub, NEW)
    with pytest.raises(StateConflict, match="another configuration"):
        await apply(hub, OLD)
    hub.clock.ahead += 2 * earlier_applies.IDLE
    await applying.resume(hub.hub)
    assert (exported_config(hub), count_staged_rows(hub)) == (SHOWN, 0)


async def test_an_invalid_apply_of_an_earlier_release_is_discarded(hub):
    await leave_earlier_apply(hub, {"publishers": {"core": [GITHUB_JOB | {"issuer": "nowhere"}]}})
    hub.clock.ahead += 2 * earlier_applies.IDLE
    with capture_logs() as logs:
        await applying.resume(hub.hub)
    assert [each["event"] for each in logs] == ["configuration partially applied"]
    assert count_staged_rows(hub) == 0
    assert await apply(hub, OLD) == 1


async def test_requests_are_served_during_a_large_apply(hub: TestHub) -> None:
    task = asyncio.ensure_future(apply(hub, NEW))
    answered = 0
    while not task.done():
        assert (await hub.nobody.get("/health/live")).status == 200
        answered += 1
    await task
    assert answered > 20


async def test_no_webhook_is_stored_under_a_rotated_root_secret(hub, monkeypatch):
    await start_only(hub, monkeypatch, NEW)
    with hub.hub.store.view() as view:
        job = batches.running_job(view)
    await reencryption.rotate(hub.hub.store, hub.hub.keys.root, b"n" * 64)
    with pytest.raises(StateConflict, match="rotated"):
        await hub.hub.jobs.operations.finish(job)
    assert "hooks" not in exported_config(hub)["organizations"]["acme"]
    assert count_staged_rows(hub) == 0
