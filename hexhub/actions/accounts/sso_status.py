"""The deprovisioning report for the administration page and the CLI."""

from __future__ import annotations

from dataclasses import replace

from hexhub.actions.accounts import sso_requirement
from hexhub.derived import table_scans
from hexhub.domain.lifecycle.access_review import list_stopped_publishers
from hexhub.domain.sso import requirement, sso_status
from hexhub.domain.sso.sso_status import Entry, Status
from hexhub.hub import Hub


async def load(hub: Hub) -> Status:
    """Report the users whom SSO re-checks or SCIM would fail to deprovision.

    The report is built off the event loop.
    """
    status = await _read(hub)
    problem = sso_requirement.find_problem(hub, requirement.parse(status.requirement))
    stopped = await table_scans.read_in_thread(hub.store, list_stopped_publishers, hub.now())
    return replace(
        status,
        requirement_problem=problem or status.requirement_problem,
        stopped_publishers=[Entry(each.grant.name, each.reason) for each in stopped],
    )


async def _read(hub: Hub) -> Status:
    settings = hub.auth.sso.settings
    if settings is None:
        return await table_scans.read_in_thread(
            hub.store, sso_status.status_without_provider, hub.now()
        )
    return await table_scans.read_in_thread(
        hub.store,
        sso_status.status,
        settings.issuer,
        hub.keys.root,
        hub.now(),
        rechecks=bool(settings.recheck),
        required_group=settings.required_group,
    )
