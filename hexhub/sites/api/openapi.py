"""Serves the OpenAPI 3.1 document (`hex-api.yaml`) and the JSON Schema of hub.yaml."""

from __future__ import annotations

from functools import cache
from importlib import resources

from aiohttp.web import Response, StreamResponse

from hexhub.formats.configuration import hub_config_schema
from hexhub.http.call import Call
from hexhub.http.routes import Handler, Routes
from hexhub.sites.api import access

FILE = "hex-api.yaml"


async def _plain(call: Call, handler: Handler) -> StreamResponse:
    return await handler(call)


routes = Routes(_plain)
"""These routes skip the API pipeline, and ignore `Accept` and `User-Agent`."""


@cache
def text() -> str:
    """Read the OpenAPI document."""
    return resources.files("hexhub.sites.api").joinpath(FILE).read_text("utf-8")


@routes.get("/openapi.yaml", allow=access.OPEN)
async def show(call: Call) -> StreamResponse:
    """Return the OpenAPI document."""
    return Response(
        text=text(),
        content_type="application/yaml",
        charset="utf-8",
        headers={"Cache-Control": "public, max-age=3600"},
    )


@routes.get("/schema/hub.json", allow=access.OPEN)
async def schema(call: Call) -> StreamResponse:
    """The schema of files for `hexhub apply`."""
    return Response(
        text=hub_config_schema.text(),
        content_type="application/schema+json",
        charset="utf-8",
        headers={"Cache-Control": "public, max-age=3600", "Access-Control-Allow-Origin": "*"},
    )
