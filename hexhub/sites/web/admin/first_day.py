"""The overview's checklist: a first package, a second user, and docs/operations/production.md."""

from __future__ import annotations

from urllib.parse import urlsplit

from cluster.discovery import is_loopback
from hexhub.domain.operations import backups
from hexhub.http.call import Call
from hexhub.schema import Invitation, Membership, Organization, Package, User


def remaining_steps(call: Call) -> set[str]:
    """Name the steps that the hub's settings and data show to be incomplete."""
    hub, schedule = call.hub, call.hub.backups
    with hub.store.view() as view:
        outcomes = backups.outcomes(view).values()  # another member may run the backups
        has_backup = any(each.success for each in outcomes)
        incomplete = {
            "url": is_loopback(urlsplit(hub.url).hostname or ""),
            "proxy": "X-Forwarded-For" in call.request.headers and not hub.limits.proxies,
            "backup_dir": schedule is None and not outcomes,
            "passphrase": schedule is not None and not schedule.passphrase,
            "organization": view.count(Organization) == 0,
            "publish": view.count(Package) == 0,
            "users": view.count(User) + view.count(Invitation) < 2 and not hub.auth.sso.settings,
            "backup": schedule is not None and not (has_backup or schedule.last),
        }
    return {step for step, is_incomplete in incomplete.items() if is_incomplete}


def own_organization(call: Call) -> str | None:
    """Return an organization to which the signed-in user can invite members."""
    with call.hub.store.view() as view:
        rows = view.find(Membership, "user", call.actor.name or "")
        return next((row.organization for row in rows if row.role == "admin"), None)
