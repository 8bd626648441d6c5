"""The OAuth scopes that a CI job requests with Hex's workload identity."""

from __future__ import annotations

import re

from cluster import View
from hexhub.domain.accounts import job_publishers, permissions
from hexhub.errors import OauthRefused
from hexhub.schema import Permission, Publisher

_SCOPE = re.compile(r"repository:([\w.-]{1,255})|package:([\w.-]{1,255}/\w{1,255})", re.ASCII)


def parse(scope: object) -> Permission:
    """Convert a scope to the permission that the job requests. Raises OauthRefused."""
    match = _SCOPE.fullmatch(scope) if isinstance(scope, str) else None
    if match is None:
        raise OauthRefused(
            "invalid_scope", "scope must be repository:ORGANIZATION or package:REPOSITORY/NAME"
        )
    if match[1]:
        return Permission(domain="repository", resource=match[1])
    return Permission(domain="publish", resource=match[2])


def resolve(view: View, requested: Permission) -> Permission:
    """Return the permission that the job's key gets. An upstream needs its organization's."""
    if requested.domain != "repository":
        return requested
    repository = permissions.governing_repository(view, requested.resource or "")
    return Permission(domain="repository", resource=repository)


def is_named_by(row: Publisher, wanted: Permission) -> bool:
    """Whether a publisher is configured to give its jobs this permission."""
    if wanted.domain == "publish":
        return job_publishers.includes(job_publishers.main_permission(row), wanted)
    return wanted.resource in row.fetches


def describe(wanted: Permission) -> str:
    """Describe the permission for a refusal, as in `publish acme/core`."""
    action = "publish" if wanted.domain == "publish" else "fetch from"
    return f"{action} {wanted.resource}"
