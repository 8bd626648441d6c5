"""Adds standard field names beside the deprecated ones in operator responses.

Handlers return the released names, which clients still read. This table adds the standard names to
the responses and to the OpenAPI document.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

Aliases = Mapping[str, "str | Aliases"]
"""Maps a deprecated field to its standard name, or a nested field to its own aliases.

The aliases of an array apply to each item.
"""

_KEY = {"made_by": "created_by"}
_HOOK = {"address": "url", "off_because": "disabled_reason"}
_DELIVERY = {
    "answer": "response_body",
    "next_try_at": "next_attempt_at",
    "tried_at": "last_attempt_at",
}
_JOB = {"about": "subject"}
_REASON = {"why": "reason"}
_GROUP = {"right": "permission"}
_INVITATION = {"mailed": "email_sent"}

ALIASES: Mapping[str, Aliases] = {
    "GET /users/{name}/access": {"packages": {"through": "owning_organization"}},
    "GET /keys": _KEY,
    "POST /keys": {"key": _KEY},
    "DELETE /keys/{name}": {"key": _KEY},
    "POST /keys/{name}/permissions": {"key": _KEY},
    "GET /keys/narrowed": {"allow_again": "restore_command"},
    "GET /cluster": {"blobs_behind": "pending_objects", "waits_for": "waiting_for"},
    "GET /cluster/safety": {"waits_for": "waiting_for"},
    "GET /hooks": _HOOK,
    "POST /hooks": _HOOK,
    "POST /hooks/{id}/active": _HOOK,
    "POST /hooks/{id}/secret": _HOOK,
    "POST /hooks/{id}/test": _DELIVERY,
    "GET /hooks/{id}/deliveries": _DELIVERY,
    "POST /hooks/{id}/deliveries/{delivery}/redeliver": _DELIVERY,
    "PUT /setup": {"sign": "operation", "part": "item"},
    "GET /orgs/{organization}/invitations": _INVITATION,
    "POST /orgs/{organization}/invitations": _INVITATION,
    "DELETE /orgs/{organization}/members/{who}": {"keys_left": "remaining_keys"},
    "GET /jobs": _JOB,
    "GET /jobs/{id}": _JOB,
    "GET /jobs/{id}/result": _JOB,
    "POST /jobs/{id}/stop": _JOB,
    "POST /mirror/fetch": _REASON,
    "POST /mirror/lists": _REASON,
    "POST /mirror/refresh": _REASON,
    "POST /mirror/bring": _REASON,
    "POST /mirror/removed": _REASON,
    "POST /mirror/verify": _REASON,
    "GET /mirror/stats": {
        "kept": "cached",
        "answers": "responses",
        "upstream": {"under_way": "in_flight"},
    },
    "GET /retention/{repository}": {"going": "expiring"},
    "PUT /retention/{repository}": {"going": "expiring"},
    "POST /retention/{repository}/run": {"gone": "deleted"},
    "POST /rules/judge": _REASON,
    "GET /sso/groups": _GROUP,
    "POST /sso/groups": _GROUP | {"people": "changed_users"},
    "POST /sso/groups/remove": {"removed": _GROUP, "people": "changed_users"},
    "GET /storage": {"pointed_to": "referenced", "behind": "pending_objects"},
}
"""The aliases of each `METHOD /pattern`. Audit records are hashed, so they have none by default."""


def add_to_value(value: Any, aliases: Aliases) -> Any:
    """Return a copy of a JSON value that has the standard names too."""
    if isinstance(value, list):
        return [add_to_value(item, aliases) for item in value]
    result = dict(value)
    for name, alias in aliases.items():
        if name not in value:
            continue
        if isinstance(alias, str):
            result[alias] = value[name]
        else:
            result[name] = add_to_value(value[name], alias)
    return result


def add_to_schema(schema: dict[str, Any], aliases: Aliases) -> None:
    """Declare the standard names in a JSON Schema, and mark the older ones as deprecated."""
    if "items" in schema:
        add_to_schema(schema["items"], aliases)
        return
    for name, alias in aliases.items():
        field = schema["properties"][name]
        if not isinstance(alias, str):
            add_to_schema(field, alias)
            continue
        schema["properties"][alias] = dict(field)
        field |= {"deprecated": True, "description": f"Use `{alias}`, which has the same value."}
        if name in schema["required"]:
            schema["required"].append(alias)
