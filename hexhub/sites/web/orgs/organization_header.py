"""The header and tabs shared by all organization pages."""

from __future__ import annotations

from typing import Any

from hexhub.derived import table_scans
from hexhub.domain.accounts import organizations
from hexhub.domain.auth import keys
from hexhub.http.call import Call
from hexhub.schema import Membership, Organization, Policy, Quota, StagedRelease


async def template_context(call: Call, found: Organization) -> dict[str, Any]:
    """Return the header's template context: organization, caller's role and tab counts."""
    hub = call.hub
    with hub.store.view() as view:
        role = organizations.role_of(view, found.name, call.actor.name or "")
    await hub.search.packages.refresh(call.now.date())
    packages, _, _ = hub.search.packages.totals([found.name])
    held = (
        await table_scans.read_in_thread(hub.store, keys.live, f"org:{found.name}", call.now)
        if role == "admin"
        else []
    )
    with hub.store.view() as view:
        return {
            "organization": found,
            "role": role,
            "quota": view.get(Quota, found.name),
            "waiting": view.count(StagedRelease, found.name),
            "counts": {
                "packages": packages,
                "members": view.count(Membership, found.name),
                "keys": len(held),
                "policies": view.count(Policy, found.name),
            },
        }
