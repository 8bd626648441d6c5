"""Generates the JSON Schema of hub.yaml from its types, for editor validation and completion."""

from __future__ import annotations

import json
from functools import cache
from typing import Any

import msgspec

from hexhub.formats.configuration.hub_config_file import HubFile

DRAFT = "https://json-schema.org/draft/2020-12/schema"
SIZE = r"^[0-9][0-9_]*((\.[0-9]+)? ?[KMGTkmgt][Ii]?[Bb]?)?$"
DURATION = r"^[0-9]+(\.[0-9]+)? ?([smhdwSHDW]|[Mm][SsOo])$"
BOOLEANS = (True, False, "yes", "no", "on", "off")


@cache
def text() -> str:
    """Return the JSON Schema of hub.yaml as formatted text."""
    schema = _allow_shorthands(msgspec.json.schema(HubFile))
    del schema["$defs"]["Secret"]["properties"]["value"]  # allowed only in API requests
    schema["$defs"]["Retention"]["properties"]["keep_days"]["anyOf"][0]["pattern"] += f"|{DURATION}"
    schema = {"$schema": DRAFT, "title": "HexHub configuration", **schema}
    return json.dumps(schema, indent=2, ensure_ascii=False) + "\n"


def _allow_shorthands(part: Any) -> Any:
    """Extend a schema with the shorthands that the parser accepts, such as `10G` and `yes`."""
    if isinstance(part, list):
        return [_allow_shorthands(each) for each in part]
    if not isinstance(part, dict):
        return part
    found: dict[str, Any] = {
        name: {key: _allow_shorthands(each) for key, each in value.items()}
        if name in ("properties", "$defs")
        else _allow_shorthands(value)
        for name, value in part.items()
        if name not in ("title", "default") and value != []
    }
    if "description" in found:
        found["description"] = " ".join(found["description"].split())
    match found.get("type"):
        case "integer":
            found |= {"type": ["integer", "string"], "pattern": SIZE}
        case "boolean":
            return {"enum": list(BOOLEANS)}
        case "array":
            return {"anyOf": [found, found["items"]]}
    return found
