"""OAuth scopes and the permissions that they grant."""

from __future__ import annotations

from collections.abc import Iterable
from typing import cast

from cluster import View
from hexhub.domain.accounts import organizations
from hexhub.domain.core import actors
from hexhub.errors import OauthRefused
from hexhub.schema import PUBLIC, Account, Key, Membership, Permission
from hexhub.schema.access_types import StoredDomain

SCOPES_MAX = 200
LENGTH_MAX = 8192
ASSISTANT = "mcp"
"""The scope of a token that is valid only for `/mcp`."""
ADMIN, ADMIN_READ = "admin", "admin:read"
ADMIN_SCOPES = (ADMIN, ADMIN_READ)
CLI_CLIENT_ID = actors.CLI_CLIENT_ID
EXCEEDED = "Requested scopes exceed API key permissions"
WRITING = frozenset({"api", "api:write", ADMIN})
DESCRIPTIONS = {
    "api": "Read and write through the API with your permissions",
    "api:read": "See your account, organizations and packages",
    "api:write": "Publish packages, and change packages, keys and organizations",
    "repositories": "Fetch packages from all your organizations",
    ASSISTANT: "Let an assistant read the packages and documentation that you can read",
    ADMIN: (
        "Take full control of this hub: manage all users, keys, organizations, packages and "
        "nodes, and download backups with all private packages and secrets"
    ),
    ADMIN_READ: (
        "See all users and their email addresses, organizations, private package names, "
        "rules, node status and the audit log of this hub"
    ),
}
"""Descriptions for the consent page."""


def split(text: object) -> tuple[str, ...]:
    """Parse a `scope` parameter and remove duplicates. Raises OauthRefused."""
    if text is None:
        return ()
    if not isinstance(text, str) or len(text) > LENGTH_MAX or not text.isprintable():
        raise OauthRefused("invalid_scope", "Invalid scope")
    found = tuple(dict.fromkeys(text.split()))
    if len(found) > SCOPES_MAX:
        raise OauthRefused("invalid_scope", "Invalid scope")
    return found


def split_api_scope(scopes: Iterable[str]) -> tuple[str, ...]:
    """Replace `api` with `api:read` and `api:write`, so that the user can choose."""
    both = ("api:read", "api:write")
    parts = (part for scope in scopes for part in (both if scope == "api" else (scope,)))
    return tuple(dict.fromkeys(parts))


def permission(scope: str) -> Permission:
    """Convert a scope to a permission. An unknown name grants nothing."""
    domain, _, resource = scope.partition(":")
    return Permission(domain=cast("StoredDomain", domain), resource=resource or None)


def allows_write(scopes: Iterable[str]) -> bool:
    """Whether any of the scopes grants write access."""
    return any(scope in WRITING or scope.startswith("package") for scope in scopes)


def describe(scope: str) -> str:
    """Return a scope's description for the consent page."""
    domain, _, resource = scope.partition(":")
    if domain == "repository":
        return f"Fetch packages from {resource}"
    return DESCRIPTIONS.get(scope, scope)


def expand_repositories(view: View, owner: str, granted: Iterable[str]) -> tuple[str, ...]:
    """Replace `repositories` with a `repository:NAME` scope for each of the owner's."""
    found: list[str] = []
    for scope in granted:
        if scope == "repositories":
            found += [f"repository:{name}" for name in repositories(view, owner)]
        else:
            found.append(scope)
    return tuple(dict.fromkeys(found))


def repositories(view: View, owner: str) -> list[str]:
    """The repositories of `user:NAME` (the public one first) or `org:NAME` (its own)."""
    account = Account(owner)
    if account.org:
        return [account.org]
    memberships = view.find(Membership, "user", account.name)
    return [PUBLIC, *sorted(row.organization for row in memberships)]


def of_key(view: View, key: Key, wanted: tuple[str, ...]) -> tuple[str, ...]:
    """Resolve the scopes requested for a key.

    Raises OauthRefused if they exceed its permissions.
    """
    allowed = {text for given in key.permissions for text in _allowed(given)}
    every = any(given.domain == "repositories" for given in key.permissions)
    found: list[str] = []
    for scope in wanted:
        if scope == "repositories":
            covered = (f"repository:{name}" for name in repositories(view, key.owner))
            found += [text for text in covered if every or text in allowed]
        elif scope in allowed or (every and scope.startswith("repository:") and len(scope) > 11):
            found.append(scope)
        else:
            raise OauthRefused("invalid_scope", EXCEEDED)
    if allows_write(found):  # a write token inherits the key's administration permission
        found += sorted(text for text in allowed if text.startswith("organization:"))
    return tuple(dict.fromkeys(found))


def of_job(granted: Iterable[Permission], wanted: tuple[str, ...]) -> tuple[str, ...]:
    """The scopes that a CI job's key is exchanged for: repositories only. Raises OauthRefused."""
    allowed = tuple(dict.fromkeys(scope for given in granted for scope in _allowed(given)))
    if not set(wanted) <= {"repositories", *allowed}:
        raise OauthRefused("invalid_scope", EXCEEDED)
    return allowed if "repositories" in wanted else wanted


def _allowed(given: Permission) -> tuple[str, ...]:
    match given.domain, given.resource:
        case "api", None:
            return ("api", "api:read", "api:write")
        case "api", "write":
            return ("api:read", "api:write")
        case "api", "read":
            return ("api:read",)
        case "repository" | "docs" | "organization" as domain, str(name):
            return (f"{domain}:{name}",)
        case "fetch", str(package):  # the key continues to restrict the token
            return (f"repository:{package.partition('/')[0]}",)
    return ()


def owner_has_access(view: View, owner: str, scopes: Iterable[str]) -> bool:
    """Whether the owner has access to every repository that the scopes name."""
    account = Account(owner)
    about = ("repository:", "docs:", "organization:")
    named = [scope.partition(":")[2] for scope in scopes if scope.startswith(about)]
    if account.org:
        return all(repository == account.org for repository in named)
    return all(
        repository == PUBLIC or organizations.role_of(view, repository, account.name) is not None
        for repository in named
    )
