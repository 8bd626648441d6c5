"""Converts the compact notation of responses.yaml to JSON Schema."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import Any

import yaml

from hexhub.sites.operator import standard_names

_TYPES = {"str": "string", "time": "string", "int": "integer", "float": "number", "bool": "boolean"}


@cache
def load(*, closed: bool = False) -> dict[str, dict[str, Any]]:
    """Return a schema for each `METHOD /pattern`. `closed` rejects undeclared fields."""
    shapes = yaml.safe_load(Path(__file__).with_name("responses.yaml").read_bytes())["routes"]
    schemas = {route: _convert(shape, closed) for route, shape in shapes.items()}
    for route, aliases in standard_names.ALIASES.items():
        standard_names.add_to_schema(schemas[route], aliases)
    return schemas


def _convert(shape: Any, closed: bool) -> dict[str, Any]:
    match shape:
        case "any":
            return {}
        case str():
            names = shape.split("|")
            types = [_TYPES.get(name, name) for name in names]
            schema = {"type": types if len(types) > 1 else types[0]}
            return schema | ({"format": "date-time"} if "time" in names else {})
        case [item]:
            return {"type": "array", "items": _convert(item, closed)}
        case {"*": value}:
            return {"type": "object", "additionalProperties": _convert(value, closed)}
    return {
        "type": "object",
        "properties": {name.rstrip("~"): _convert(each, closed) for name, each in shape.items()},
        "required": [name for name in shape if not name.endswith("~")],
        **({"additionalProperties": False} if closed else {}),
    }
