"""A large apply that is stopped or overtaken reports its real outcome."""

from __future__ import annotations

import pytest

from hexhub.actions.hub_config import hub_config as applying
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.hub_config import batches
from hexhub.domain.operations import jobs
from hexhub.errors import StateConflict
from hexhub.formats.configuration.hub_config_file import HubFile
from hexhub.node.background import hub_config_watcher
from tests.hexhub.actions.hub_config.large_configs import NEW, apply, exported_config

NAMES = NEW["reserved_names"]


@pytest.mark.extended
@pytest.mark.parametrize("stopped", [False, True])
async def test_a_watched_file_is_reported_as_applied_only_when_complete(hub, monkeypatch, stopped):
    operations, status = hub.hub.jobs.operations, hub.hub.config_file

    async def poll():
        await hub_config_watcher.apply_if_needed(hub.hub, [HubFile(reserved_names=NAMES)], "digest")

    async def run_no_batch(id):
        """Like a node that stops after the activation."""

    with monkeypatch.context() as patch:
        patch.setattr(operations, "finish", run_no_batch)
        await poll()
    with hub.hub.store.view() as view:
        job = batches.running_job(view)
    assert (status.level, job in status.state) == ("note", True)

    if stopped:
        await hub.hub.store.transact(jobs.stop, OPERATOR, job, hub.hub.now())
        with pytest.raises(StateConflict, match="Stopped"):
            await operations.finish(job)
    else:
        await operations.finish(job)
    await poll()
    assert (exported_config(hub)["reserved_names"] == NAMES) is not stopped
    assert status.level == ("bad" if stopped else "ok")
    assert status.state.startswith("partially applied" if stopped else "applied")


@pytest.mark.extended
@pytest.mark.parametrize(
    "other", [{"notice": {"text": "Two"}}, {"notice": {"text": "One"}, "rules": ["deny oak"]}]
)
async def test_a_plan_that_another_apply_has_outdated_is_refused(hub, monkeypatch, other):
    large = {"notice": {"text": "One"}, "reserved_names": NAMES}
    await apply(hub, {"notice": {"text": "One"}})
    dry_run = applying._Request.dry_run

    async def overtaken(request):
        planned = await dry_run(request)
        await apply(hub, other)
        return planned

    with monkeypatch.context() as patch:
        patch.setattr(applying._Request, "dry_run", overtaken)
        with pytest.raises(StateConflict, match="apply it again"):
            await apply(hub, large)
    assert exported_config(hub) == other
    await apply(hub, large)
    assert exported_config(hub) == large
