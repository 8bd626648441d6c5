"""Validates the admin API's successful responses against its OpenAPI schemas."""

import json

import pytest
from aiohttp.web import Response
from jsonschema import Draft202012Validator

from hexhub.http.routes import ADMIN_API
from hexhub.sites.operator import remote, response_schemas


@pytest.fixture(autouse=True)
def validate_admin_responses(monkeypatch):
    run, problems = remote._run, set()

    async def validating(inner, handler, call):
        response = await run(inner, handler, call)
        route = f"{call.route.method} {call.route.pattern.removeprefix(ADMIN_API)}"
        schema = response_schemas.load(closed=True).get(route)
        if schema and response.status < 300 and isinstance(response, Response):
            errors = Draft202012Validator(schema).iter_errors(json.loads(response.body))
            problems.update(f"{route} {each.json_path}: {each.message}" for each in errors)
        return response

    monkeypatch.setattr(remote, "_run", validating)
    yield
    assert not problems, "update hexhub/sites/operator/responses.yaml"
