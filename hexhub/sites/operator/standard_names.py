"""Adds standard field names beside the deprecated ones in operator responses.

Handlers return the released names, which clients still read. This table adds the standard names to
the responses and to the OpenAPI document.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

import msgspec

Aliases = Mapping[str, "str | Aliases"]
"""Maps a deprecated field to its standard name, or a nested field to its own aliases.

The aliases of an array apply to each item.
"""

ITEMS_PER_SLICE = 500
_SHALLOW = msgspec.json.Decoder(list[msgspec.Raw] | dict[str, msgspec.Raw])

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
    "POST /sources/fetch": _REASON,
    "POST /sources/import": _REASON,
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


async def add_to_json(document: bytes | msgspec.Raw, aliases: Aliases) -> bytes:
    """Return a JSON object, or an array of objects, with the standard names added.

    A field can be large, such as a job's output, so values stay encoded. Arrays take time slices.
    """
    value = _SHALLOW.decode(document)
    if isinstance(value, list):
        items = []
        for start in range(0, len(value), ITEMS_PER_SLICE):
            await asyncio.sleep(0)
            items += [
                await add_to_json(each, aliases) for each in value[start : start + ITEMS_PER_SLICE]
            ]
        return b"[%b]" % b",".join(items)
    for name, alias in aliases.items():
        if name not in value:
            continue
        if isinstance(alias, str):
            value[alias] = value[name]
        else:
            value[name] = msgspec.Raw(await add_to_json(value[name], alias))
    return msgspec.json.encode(value)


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
