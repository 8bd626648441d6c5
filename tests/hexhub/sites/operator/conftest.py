"""Validates the admin API's successful responses against its OpenAPI schemas."""

import json
from functools import cache

import pytest
from aiohttp.web import Response
from jsonschema import Draft202012Validator

from hexhub.formats.network.admin_requests import ENVELOPE_HEADER
from hexhub.http.routes import ADMIN_API
from hexhub.sites.operator import remote
from hexhub.sites.operator.framework import shapes
from hexhub.sites.operator.framework.specs import spec_of


@cache
def validator(handler):
    return Draft202012Validator(
        shapes.to_schema(shapes.with_notices(spec_of(handler).returns), closed=True)
    )


@pytest.fixture(autouse=True)
def validate_admin_responses(monkeypatch):
    run, problems = remote._run, set()

    async def validating(inner, handler, call):
        response = await run(inner, handler, call)
        route = f"{call.route.method} {call.route.pattern.removeprefix(ADMIN_API)}"
        is_declared = spec_of(handler).returns != "any"
        if is_declared and response.status < 300 and isinstance(response, Response):
            value = json.loads(response.body)
            if ENVELOPE_HEADER in call.request.headers and isinstance(value, dict):
                value = value["result"]
            errors = validator(handler).iter_errors(value)
            problems.update(f"{route} {each.json_path}: {each.message}" for each in errors)
        return response

    monkeypatch.setattr(remote, "_run", validating)
    yield
    assert not problems, "update `returns` in the route's Spec"
