"""The API reference, generated from the OpenAPI description."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from importlib import resources
from typing import Any

REPOSITORY = "/repos/{repository}"
METHODS = ("get", "post", "put", "patch", "delete")


@dataclass(frozen=True, slots=True)
class Operation:
    """An API operation. `also_private` means that it also exists under `/repos/{repository}`."""

    method: str
    path: str
    summary: str
    description: str
    parameters: list[tuple[str, str, str]]
    fields: list[str]
    answers: list[tuple[str, str]]
    also_private: bool


@dataclass(slots=True)
class Section:
    """The operations on one kind of resource."""

    name: str
    operations: list[Operation] = field(default_factory=list)


async def sections() -> list[Section]:
    """Return the operations grouped by resource. Parsed once, off the event loop."""
    return await asyncio.to_thread(_sections)


@cache
def _sections() -> list[Section]:
    import yaml

    text = resources.files("hexhub.sites.api").joinpath("hex-api.yaml").read_text("utf-8")
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    document: dict[str, Any] = yaml.load(text, Loader=loader)
    found = {tag["name"]: Section(tag["name"].replace("_", " ")) for tag in document["tags"]}
    paths = document["paths"]
    for path, methods in paths.items():
        if path.startswith(f"{REPOSITORY}/") and path.removeprefix(REPOSITORY) in paths:
            continue
        for method in METHODS:
            if method in methods:
                operation = methods[method]
                shared = methods.get("parameters", [])
                name = operation.get("tags", ["index"])[0]
                section = found.setdefault(name, Section(name))
                section.operations.append(
                    _operation(
                        document, method, path, operation, shared, REPOSITORY + path in paths
                    )
                )
    return [section for section in found.values() if section.operations]


def _operation(
    document: Mapping[str, Any],
    method: str,
    path: str,
    operation: Mapping[str, Any],
    shared: list[Any],
    also_private: bool,
) -> Operation:
    parameters = [_resolved(document, each) for each in [*shared, *operation.get("parameters", [])]]
    answers = [
        (status, str(_resolved(document, each).get("description", "")).strip())
        for status, each in operation.get("responses", {}).items()
    ]
    return Operation(
        method.upper(),
        path,
        str(operation.get("summary", "")),
        str(operation.get("description", "")),
        [
            (str(each.get("name")), str(each.get("in")), str(each.get("description", "")))
            for each in parameters
        ],
        _fields(document, operation.get("requestBody")),
        [each for each in answers if each[0][0] == "2" or each[0] in ("302", "404", "422")],
        also_private,
    )


def _fields(document: Mapping[str, Any], body: object) -> list[str]:
    """The field names of a request body."""
    content = _resolved(document, body).get("content", {})
    for described in content.values():
        schema = _resolved(document, described.get("schema"))
        if schema.get("properties"):
            return list(schema["properties"])
    return []


def _resolved(document: Mapping[str, Any], value: object) -> Mapping[str, Any]:
    """The target of a `$ref`."""
    for _ in range(5):
        if not isinstance(value, Mapping):
            return {}
        if "$ref" not in value:
            return value
        found: Any = document
        for part in str(value["$ref"]).removeprefix("#/").split("/"):
            found = found.get(part, {}) if isinstance(found, Mapping) else {}
        value = found
    return {}
