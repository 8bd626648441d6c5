"""Generates the admin API's OpenAPI 3.1 document from the route declarations."""

from __future__ import annotations

import asyncio
import inspect
import re
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from typing import Any

import msgspec
from aiohttp.web import StreamResponse

from hexhub import __version__
from hexhub.domain.accounts import scopes
from hexhub.formats.network.admin_requests import (
    KEY_HEADER,
    NODE_HEADER,
    PREFER_HEADER,
    RESPOND_ASYNC,
)
from hexhub.http.call import Call
from hexhub.http.routes import ADMIN_API, Access, Route
from hexhub.sites.operator.framework import jobs, paging, shapes
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_pipeline
from hexhub.sites.operator.framework.specs import (
    BYTES,
    JSON,
    Spec,
    is_required,
    json_response,
    spec_of,
)

_PERMISSIONS = {READ: scopes.ADMIN_READ, WRITE: scopes.ADMIN}
_ERROR = {
    "description": "The request failed.",
    "content": {
        JSON: {
            "schema": {
                "type": "object",
                "properties": {
                    "status": {"type": "integer"},
                    "message": {"type": ["string", "null"]},
                    "errors": {"description": "With status 422: a message for each invalid field."},
                },
            }
        }
    },
}


def route(routes: Callable[[], Iterable[Route]]) -> Route:
    """Return the route that serves the document. It contains no data of the hub."""
    cached = cache(lambda: document(routes()))

    async def show(call: Call) -> StreamResponse:
        """Return the OpenAPI document of the admin API."""
        return json_response(await asyncio.to_thread(cached))

    return Route("GET", f"{ADMIN_API}/openapi.json", Access("anyone"), show, operator_pipeline)


def document(routes: Iterable[Route]) -> dict[str, Any]:
    """Describe the control socket routes that are available remotely."""
    paths: dict[str, dict[str, object]] = {}
    for each in routes:
        if each.allow in _PERMISSIONS:
            paths.setdefault(each.pattern, {})[each.method.lower()] = _operation(each)
    return {
        "openapi": "3.1.0",
        "info": {"title": "HexHub admin API", "version": __version__},
        "servers": [{"url": ADMIN_API}],
        "paths": paths,
        "components": {
            "securitySchemes": {
                "bearer": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "A hub administrator's API key or `hexhub login` token.",
                }
            },
            "responses": {"Error": _ERROR},
        },
    }


def _operation(route: Route) -> dict[str, object]:
    spec, permission = spec_of(route.handler), _PERMISSIONS[route.allow]
    subject = route.handler.__module__.rpartition(".")[2]
    summary, _, details = (inspect.getdoc(route.handler) or "").partition("\n")
    operation: dict[str, object] = {
        "tags": [subject.replace("_", " ")],
        "operationId": "_".join([route.method.lower(), *re.findall(r"\w+", route.pattern)]),
        "summary": summary,
        "description": f"{details}\n\nRequires the `{permission}` permission.".strip(),
        "security": [{"bearer": [permission]}],
        "parameters": list(_parameters(route, spec)),
        "responses": _responses(route, spec),
    }
    if spec.upload:
        operation["requestBody"] = {"required": True, "content": {BYTES: {}}}
    elif spec.body:
        required = [name for name, kind in spec.body.items() if is_required(kind)]
        properties = {name: _schema(kind) for name, kind in spec.body.items()}
        schema = {"type": "object", "properties": properties, "required": required}
        operation["requestBody"] = {
            "required": bool(required),
            "content": {JSON: {"schema": schema}},
        }
    return operation


def _schema(kind: object) -> dict[str, Any]:
    # msgspec treats `object` as a custom type.
    return msgspec.json.schema(kind, schema_hook=lambda _: {"description": "Any JSON value."})


def _parameters(route: Route, spec: Spec) -> Iterator[dict[str, object]]:
    for name in re.findall(r"\{(\w+)\}", route.pattern):
        yield {"name": name, "in": "path", "required": True, "schema": {"type": "string"}}
    for name, kind in spec.query.items():
        schema = {"type": "boolean" if kind is bool else "string"}
        yield {"name": name, "in": "query", "required": is_required(kind), "schema": schema}
    if spec.paginated:
        page = {"type": "integer", "minimum": 1, "default": 1}
        size = page | {"default": paging.PER_PAGE, "maximum": paging.PER_PAGE_MAX}
        yield {"name": "page", "in": "query", "schema": page}
        yield {"name": "per_page", "in": "query", "schema": size}
    headers = {NODE_HEADER: "The cluster member that handles the request."}
    if spec.job:
        headers[KEY_HEADER] = "A random value. Allows the request to run as a job, at most once."
    if spec.opt_in:
        headers[PREFER_HEADER] = f"`{RESPOND_ASYNC}`. Without it, `{KEY_HEADER}` is ignored."
    for name, text in headers.items():
        yield {"name": name, "in": "header", "description": text, "schema": {"type": "string"}}


def _responses(route: Route, spec: Spec) -> dict[str, object]:
    shape = spec.returns if route.method == "GET" else shapes.with_notices(spec.returns)
    media = {"schema": shapes.to_schema(shape)} if spec.produces == JSON else {}
    success: dict[str, object] = {"description": "The result.", "content": {spec.produces: media}}
    if spec.paginated:
        link = {
            "description": 'The next page (`rel="next"`), if any.',
            "schema": {"type": "string"},
        }
        success |= {"description": "One page of the list.", "headers": {"Link": link}}
    responses: dict[str, object] = {str(spec.status): success}
    if spec.job:
        responses["202"] = {
            "description": "The request runs as a job. Poll its `Location`.",
            "content": {JSON: {"schema": shapes.to_schema(jobs.JOB)}},
        }
    return responses | {"default": {"$ref": "#/components/responses/Error"}}
