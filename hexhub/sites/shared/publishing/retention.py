"""Sets retention policies for the Hex API and the operator API."""

from __future__ import annotations

from hexhub.domain.core.audit import Origin
from hexhub.domain.lifecycle import retention
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.services.retention import retention as retention_task

CONTROL_FIELDS = ("_format", "_method", *parameters.DRY_RUN)
"""Body fields that are not part of the policy."""


async def put_policy(
    call: Call, origin: Origin, repository: str, package: str
) -> dict[str, object]:
    """Set the policy in the body, unless `dry_run` is set. Returns it with its effect."""
    store, dry_run = call.hub.store, parameters.dry_run(call)
    given = {str(key): value for key, value in call.body.items() if key not in CONTROL_FIELDS}
    row = retention.build_policy(repository, package, given, call.now)
    with store.view() as view:
        retention.require_manager(view, origin, repository, package)
    expiring = await retention_task.preview(store, row, call.now)
    if not dry_run:
        await store.transact(retention.put, origin, row, call.now)
    return {"rules": retention.serialize(row), "expiring": expiring}
