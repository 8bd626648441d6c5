"""The deprovisioning report for the administration page and the CLI."""

from __future__ import annotations

from hexhub.derived import table_scans
from hexhub.domain.sso import sso_status
from hexhub.domain.sso.sso_status import Status
from hexhub.hub import Hub


async def load(hub: Hub) -> Status:
    """Report the users whom SSO re-checks or SCIM would fail to deprovision.

    The report is built off the event loop. It is empty without SSO.
    """
    settings = hub.auth.sso.settings
    if settings is None:
        return Status([], [], [])

    return await table_scans.read_in_thread(
        hub.store,
        sso_status.status,
        settings.issuer,
        hub.keys.root,
        hub.now(),
        rechecks=bool(settings.recheck),
        required_group=settings.required_group,
    )
