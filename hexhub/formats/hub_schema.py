"""The JSON Schema by which editors check and complete a file of the set-up, made from its types."""

from __future__ import annotations

import json
from functools import cache
from typing import Any

import msgspec

from hexhub.formats.hub_file import HubFile

DRAFT = "https://json-schema.org/draft/2020-12/schema"
SIZE = r"^[0-9][0-9_]*([KMGTkmgt][Ii]?[Bb]?)?$"
TRUTHS = (True, False, "yes", "no", "on", "off")


@cache
def text() -> str:
    """The schema."""
    schema = _of_people(msgspec.json.schema(HubFile))
    del schema["$defs"]["Secret"]["properties"]["value"]  # a file must not have it
    schema = {"$schema": DRAFT, "title": "HexHub configuration", **schema}
    return json.dumps(schema, indent=2, ensure_ascii=False) + "\n"


def _of_people(part: Any) -> Any:
    """A part of the schema, which also takes what people write and `hub_file.read` understands."""
    if isinstance(part, list):
        return [_of_people(each) for each in part]
    if not isinstance(part, dict):
        return part
    found: dict[str, Any] = {
        name: {key: _of_people(each) for key, each in value.items()}
        if name in ("properties", "$defs")
        else _of_people(value)
        for name, value in part.items()
        if name not in ("title", "default") and value != []
    }
    if "description" in found:
        found["description"] = " ".join(found["description"].split())
    match found.get("type"):
        case "integer":
            found |= {"type": ["integer", "string"], "pattern": SIZE}
        case "boolean":
            return {"enum": list(TRUTHS)}
        case "array":
            return {"anyOf": [found, found["items"]]}
    return found
