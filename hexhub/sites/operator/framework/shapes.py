"""A compact notation for the JSON responses of operator routes, and its conversion to JSON Schema.

`[T]` is an array, `{name: T}` an object, `{'*': T}` a map, and `a|b` either type. The field `name~`
may be absent.

A string is read as YAML. Python's lists and dicts compose shared shapes, and a tuple is one object
with the fields of all its items. The tests validate every response that they receive.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypeAlias

import yaml

Shape: TypeAlias = "str | list[Any] | Mapping[str, Any] | tuple[Shape, ...]"

MATCH = "{matched: [str], suggestions: [str], warnings: [str]}"
"""The fields of `typed_names.Match`."""

_TYPES = {"str": "string", "time": "string", "int": "integer", "float": "number", "bool": "boolean"}


def to_schema(shape: Shape, *, closed: bool = False) -> dict[str, Any]:
    """Return the JSON Schema of a shape. `closed` rejects undeclared fields."""
    match parsed := _parse(shape):
        case "any":
            return {}
        case str():
            names = parsed.split("|")
            types = [_TYPES.get(name, name) for name in names]
            schema = {"type": types if len(types) > 1 else types[0]}
            return schema | ({"format": "date-time"} if "time" in names else {})
        case [item]:
            return {"type": "array", "items": to_schema(item, closed=closed)}
        case {"*": value}:
            return {"type": "object", "additionalProperties": to_schema(value, closed=closed)}
    properties = {key.rstrip("~"): to_schema(value, closed=closed) for key, value in parsed.items()}
    required = [key for key in parsed if not key.endswith("~")]
    rest = {"additionalProperties": False} if closed else {}
    return {"type": "object", "properties": properties, "required": required, **rest}


def with_notices(shape: Shape) -> Shape:
    """Add the lists that the pipeline can add to the result of any change."""
    parsed = _parse(shape)
    if not isinstance(parsed, Mapping) or "*" in parsed:
        return shape
    declared = {key.rstrip("~") for key in parsed}
    return {
        **parsed,
        **{f"{key}~": "[str]" for key in ("warnings", "notes") if key not in declared},
    }


def _parse(shape: Shape) -> Any:
    if isinstance(shape, tuple):
        return {key: value for part in shape for key, value in _parse(part).items()}
    return yaml.safe_load(shape) if isinstance(shape, str) and shape[0] in "[{" else shape
