"""Passes SCIM requests to the library, with a fast path for group membership changes."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Any

import msgspec
from scim2_models import (
    PatchOp,
    PatchOperation,
    PreconditionFailedException,
    Resource,
    ResourceType,
    SCIMException,
)
from scim2_server.conditions import Conditions
from scim2_server.handler import ScimHandler
from scim2_server.requests import ScimRequest
from scim2_server.responses import ScimResponse
from scim2_server.service import ScimService

from hexhub.formats.text import bounded_json
from hexhub.sites.scim import resources
from hexhub.sites.scim.tables import Tables
from hexhub.sites.scim.worker_request import WorkerRequest, WorkerResponse

TRIES = 5
"""Attempts for an update that conflicts with a concurrent one."""
ONE_MEMBER = re.compile(r'members\[value eq "([^"\\]+)"\]', re.IGNORECASE)
_STRING = r'"(?:[^"\\]|\\.)*+"?'
JSON_VALUES_MAX = 300_000
"""Enough for a group of 100,000 members in one request."""
MANAGER_OR_STRING = re.compile(rf"(?<![^\s(])(manager(?:\.value)? eq )?{_STRING}", re.IGNORECASE)


def handle_request(worker_request: WorkerRequest) -> WorkerResponse:
    """Execute a SCIM request and return its response, including SCIM error responses.

    Raises HubError or ClusterError if the database is unavailable.
    """
    bounded_json.check_size(worker_request.body, JSON_VALUES_MAX)
    service = _service(worker_request.hub.url)
    request = ScimRequest(
        method=worker_request.method,
        base_url=f"{worker_request.hub.url}/scim/v2",
        path=f"/{worker_request.path}",
        query={
            name: _without_manager(value) if name == "filter" else value
            for name, value in worker_request.query.items()
        },
        headers={"Content-Type": worker_request.media_type} if worker_request.media_type else {},
        body=worker_request.body,
    )
    handler = _Handler(service, Tables(worker_request))
    handler.whole = bool(worker_request.query)
    try:
        found = _handle(handler, request)
    except SCIMException as error:
        found = service.error_response(error)
    body = b"" if found.body is None else msgspec.json.encode(found.body)
    return WorkerResponse(int(found.status), found.headers, body)


def _without_manager(filter: str) -> str:
    """Entra ID filters by manager before it sets one. Managers are not stored, so none matches."""
    return MANAGER_OR_STRING.sub(lambda found: 'id eq ""' if found[1] else found[0], filter)


@lru_cache(maxsize=8)
def _service(url: str) -> ScimService:
    return ScimService(resources.provider(url))


def _handle(handler: _Handler, request: ScimRequest) -> ScimResponse:
    for _ in range(TRIES - 1):
        try:
            return handler.handle(request)
        except PreconditionFailedException:  # row versions are internal, so retry for the client
            continue
    return handler.handle(request)


class _Handler(ScimHandler):
    """Adds and removes members without loading the whole group, so large groups fill quickly."""

    storage: Tables
    whole = False
    """Whether the response includes the resource."""

    def replace_resource(
        self,
        resource_type: ResourceType,
        current: Resource[Any],
        replacement: Resource[Any],
        conditions: Conditions,
    ) -> Resource[Any]:
        """Apply a PUT. It confirms a group's members even if the library finds no change."""
        result = super().replace_resource(resource_type, current, replacement, conditions)
        if isinstance(result, resources.Group) and result.id is not None:
            self.storage.confirm_members(result.id, resources.members_of(result))
        return result

    def patch_resource(
        self,
        resource_type: ResourceType,
        resource_id: str,
        patch_op: PatchOp[Any],
        conditions: Conditions,
    ) -> Resource[Any]:
        """Apply a PATCH."""
        changes = [_members(each) for each in patch_op.operations or ()]
        if resource_type.name != "Group" or self.whole or None in changes:
            result = super().patch_resource(resource_type, resource_id, patch_op, conditions)
            reported = [id for each in patch_op.operations or () for id in _reported(each)]
            if reported and resource_type.name == "Group":
                self.storage.confirm_members(resource_id, reported)
            return result
        for change in changes:
            assert change is not None
            self.storage.change_members(resource_id, *change)
        return self.storage.bare_group(resource_id)


def _members(operation: PatchOperation[Any]) -> tuple[list[str], list[str]] | None:
    """Return the IDs to add and remove, or None if the operation does anything else."""
    path, value = str(operation.path or ""), operation.value
    if operation.op == PatchOperation.Op.remove and value is None:
        found = ONE_MEMBER.fullmatch(path)
        return ([], [found[1]]) if found else None
    if path.lower() != "members" or operation.op == PatchOperation.Op.replace_:
        return None
    members = value if isinstance(value, list) else [value]
    ids = _ids(members)
    if len(ids) != len(members):
        return None
    return (ids, []) if operation.op == PatchOperation.Op.add else ([], ids)


def _reported(operation: PatchOperation[Any]) -> list[str]:
    """Return the IDs that an `add` or `replace` lists as members, with or without a path."""
    values = {str(operation.path): operation.value} if operation.path else operation.value
    if operation.op == PatchOperation.Op.remove or not isinstance(values, dict):
        return []
    members = next((value for name, value in values.items() if name.lower() == "members"), None)
    return _ids(members if isinstance(members, list) else [members])


def _ids(members: list[Any]) -> list[str]:
    found = [one.get("value") for one in members if isinstance(one, dict)]
    return [id for id in found if isinstance(id, str) and id]
