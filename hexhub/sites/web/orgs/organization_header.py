"""The header and tabs shared by all organization pages."""

from __future__ import annotations

from itertools import islice
from typing import Any

from hexhub.domain.accounts import effective_credentials, organizations
from hexhub.http.call import Call
from hexhub.schema import Account, Organization, Policy, Quota, StagedRelease
from hexhub.sites.shared.catalog.visible_lists import VisibleLists

KEYS_COUNTED_MAX = 99
"""Counting a key reads its row, and every organization page has this header."""


async def template_context(call: Call, found: Organization) -> dict[str, Any]:
    """Return the header's template context: organization, caller's role and tab counts."""
    hub = call.hub
    with hub.store.view() as view:
        role = organizations.role_of(view, found.name, call.actor.name or "")
    packages, _, _ = await VisibleLists(call, [found.name]).totals()
    with hub.store.view() as view:
        active = effective_credentials.active_keys(view, Account.format_org(found.name), call.now)
        keys = len(list(islice(active, KEYS_COUNTED_MAX + 1))) if role == "admin" else 0
        return {
            "organization": found,
            "role": role,
            "quota": view.get(Quota, found.name),
            "waiting": view.count(StagedRelease, found.name),
            "counts": {
                "packages": packages,
                "members": hub.members.count(view, found.name),
                "keys": keys if keys <= KEYS_COUNTED_MAX else f"{KEYS_COUNTED_MAX}+",
                "policies": view.count(Policy, found.name),
            },
        }
