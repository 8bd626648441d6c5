"""Authorization: the permissions of a credential, and its owner's roles and ownerships.

The rules are a contract: docs/contributing/protocol/api.md#authorization.
"""

from __future__ import annotations

from typing import TypeAlias

from cluster import View
from hexhub.domain.accounts import (
    continued_access,
    organization_keys,
    organizations,
    scopes,
)
from hexhub.domain.accounts.continued_access import Loss
from hexhub.domain.core import name_patterns
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.governance import governing_organization
from hexhub.errors import Forbidden, NotFound, Unauthenticated
from hexhub.schema import (
    PUBLIC,
    Key,
    NamedUpstream,
    Organization,
    Owner,
    Package,
    Permission,
    Publisher,
    Token,
)
from hexhub.schema.access_types import LEVELS, Domain, Level

ROLE_OF_LEVEL: dict[Level, str] = {"maintainer": "write", "full": "admin"}
_Permissions: TypeAlias = tuple[tuple[Domain, str | None], ...]
PUBLIC_RELEASES = Permission(domain="releases", resource=PUBLIC)

MISSING = "missing authentication information"
REVOKED_KEY = "API key revoked"
NOT_AUTHORIZED = "key not authorized for this action"
READS_ONLY = (
    "this client has read-only access: run `mix hex.user auth`, or your client's sign-in command, "
    "and grant write access. That page sets up the required two-factor authentication"
)
NOT_ALLOWED = "account not authorized for this action"


def allows(actor: Actor, domain: Domain, resource: str | None = None) -> bool:
    """Whether the actor's credential has a permission. A password has all except `admin`.

    This is the only place that checks keys and tokens. The owner's roles are checked separately.
    """
    if domain == "admin" and not _may_hold_admin(actor):
        return False
    if actor.is_job:
        granted = any(
            _grants(given.domain, given.resource, domain, resource) for given in of_job(actor)
        )
        return granted and (actor.token is None or _carries(actor.token, domain, resource))
    if is_restricted(actor):
        # Hex requests a token for the whole repository, so its scope must not grant that.
        repository, _, package = (resource or "").partition("/")
        return domain == "fetch" and (repository, package) in named_packages(actor)
    credential = actor.credential
    return credential is None or _carries(credential, domain, resource)


def is_read_only_key(actor: Actor) -> bool:
    """Whether the credential is a key that can only fetch packages and read the API."""
    if actor.key is None or actor.is_job:
        return False
    return all(
        given.domain in ("repository", "repositories", "fetch") or given.resource == "read"
        for given in actor.key.permissions
    )


def is_restricted(actor: Actor) -> bool:
    """Whether the credential is a key for named packages, or one of its tokens."""
    key = actor.key or actor.exchanged_key
    return key is not None and any(given.domain == "fetch" for given in key.permissions)


def is_public_only(actor: Actor) -> bool:
    """Whether the credential is a `releases:hexpm` key or its token, which reach no private package."""
    key = actor.key or actor.exchanged_key
    return key is not None and PUBLIC_RELEASES in key.permissions


def named_packages(actor: Actor) -> list[tuple[str, str]]:
    """Return the repository and name of each package that a restricted credential names."""
    key, token, found = actor.key or actor.exchanged_key, actor.token, []
    for given in key.permissions if key else ():
        repository, _, package = (given.resource or "").partition("/")
        if given.domain == "fetch" and (token is None or _carries(token, "repository", repository)):
            found.append((repository, package))
    return found


def _may_hold_admin(actor: Actor) -> bool:
    """Whether the actor is a hub administrator with a personal key or a `hexhub login` token."""
    if actor.is_job or actor.user is None or not actor.user.admin:
        return False
    if actor.token is not None:
        return actor.token.client == scopes.CLI_CLIENT_ID
    return actor.key is not None


def of_job(actor: Actor) -> tuple[Permission, ...]:
    """The permissions of a CI job, from all its publishers."""
    return tuple(given for grant in actor.job for given in grant.permissions)


def job_repositories(actor: Actor) -> set[str]:
    """The repositories that a CI job publishes to or fetches from."""
    return {(given.resource or "").partition("/")[0] for given in of_job(actor)}


def is_package_job(actor: Actor) -> bool:
    """Whether the credential is the key of a package's CI job, even one that can only fetch."""
    is_fetch_only = any(
        grant.fetch_only_reason and not grant.package.startswith(name_patterns.PROJECT)
        for grant in actor.job
    )
    publishes = any(given.domain == "publish" for given in of_job(actor))
    return actor.token is None and (publishes or is_fetch_only)


def may_delegate(actor: Actor, given: Permission, organization: str | None) -> bool:
    """Whether the credential covers a permission of a new key, which `organization` may own.

    The caller checks the roles of the credential's owner.
    """
    writes = allows(actor, "api", "write")
    if given.domain == "api" and given.resource != "read":
        return writes
    if allows(actor, given.domain, given.resource):
        return True
    match given.domain:
        case "package" | "project" | "releases":
            return writes
        case "fetch":
            return may_delegate_fetch(actor, str(given.resource).partition("/")[0])
        case "organization":  # A user administers through `api:write`.
            return writes and actor.user is not None
        case "repository" | "docs":
            return may_delegate_fetch(actor, given.resource)
        case "repositories" | "mcp":
            return may_delegate_fetch(actor, organization)
    return False


def may_delegate_fetch(actor: Actor, repository: str | None) -> bool:
    """Whether the credential may grant fetch access to a repository, or (None) to all."""
    if actor.user is not None and actor.key is not None and allows(actor, "api", "write"):
        # The one exception to the subset rule: `mix hex.organization auth` and
        # `rebar3 hex user auth` create their repository keys with a personal `api` key.
        return True
    if actor.token is not None and "repositories" in actor.token.granted:
        return True  # Its scopes list only the organizations that the user had when it was issued.
    return allows(actor, "repository" if repository else "repositories", repository)


def is_url_key(key: Key) -> bool:
    """Whether this is a feed or badge key. It is exposed in URLs, so it is valid nowhere else."""
    return any(given.domain in ("feed", "badge") for given in key.permissions)


def _carries(credential: Key | Token, domain: Domain, resource: str | None) -> bool:
    if isinstance(credential, Key):
        return any(
            _grants(given.domain, given.resource, domain, resource)
            for given in credential.permissions
        )
    if domain == "package" and _carries(credential, "api", "write"):
        return True
    given_by_scope = map(scopes.permission, credential.scopes)
    return any(_grants(given.domain, given.resource, domain, resource) for given in given_by_scope)


def _grants(
    given: Domain, given_resource: str | None, domain: Domain, resource: str | None
) -> bool:
    match domain:
        case "api" if resource == "write":
            return given == "api" and given_resource in (None, "write")
        case "api":
            return given in ("api", "package", "organization")
        case "package":
            return given == "package" and given_resource in (None, resource)
        case "admin":
            return given == domain and given_resource in (None, resource)
        case "repositories" | "mcp" | "hub" | "releases":
            return given == domain
        case "repository":
            return given == "repositories" or (given == "repository" and given_resource == resource)
        case "publish" | "project":
            return given == domain and name_patterns.covers_resource(given_resource, resource)
        case "docs" | "organization" | "feed" | "badge":
            return given == domain and given_resource == resource
    return False


def require_credentials(actor: Actor) -> None:
    """Raise 401 for an anonymous actor."""
    if actor.anonymous:
        raise Unauthenticated(MISSING)


def require_verified(actor: Actor) -> None:
    """Raise 403 for a user whose primary address is not verified."""
    if actor.user is not None and not actor.user.verified:
        raise Forbidden("email not verified")


def require_read(actor: Actor) -> None:
    """Raise 401 unless the credential grants API reads."""
    if not allows(actor, "api", "read"):
        raise Unauthenticated(NOT_AUTHORIZED)


def require_write(
    actor: Actor,
    package: str | None = None,
    *,
    administration: bool = False,
    publishes: str | None = None,
    releases: bool = False,
) -> None:
    """Raise 401 unless the credential grants API writes, or writes to `package`.

    With `administration`, an organization key's `organization` permission is sufficient. With
    `publishes`, so is a CI job's permission for that package, which need not exist yet. Packages
    are written as `repository/name`. With `releases`, so is that permission.
    """
    if allows(actor, "api", "write") or (releases and allows(actor, "releases")):
        return
    if publishes is not None and allows(actor, "publish", publishes):
        return
    if administration and actor.organization and allows(actor, "organization", actor.organization):
        return
    if package is None or not allows(actor, "package", package):
        for grant in actor.job:
            target = f"{grant.repository}/{grant.package}"
            is_concerned = publishes is None or name_patterns.covers_resource(target, publishes)
            if grant.fetch_only_reason and is_concerned:
                raise Unauthenticated(grant.fetch_only_reason)
        signed_in = actor.token is not None and actor.token.session is not None
        raise Unauthenticated(READS_ONLY if signed_in else NOT_AUTHORIZED)


def require_hub_config(actor: Actor) -> None:
    """Raise Forbidden unless the actor is a hub administrator with the `hub` permission."""
    if not (actor.user and actor.user.admin and allows(actor, "hub")):
        raise Forbidden("this requires a hub administrator's key with the permission hub")


def may_appoint_administrators(actor: Actor) -> bool:
    """Whether a hub administrator's credential, if any, covers granting that role. `hub` does not."""
    return actor.credential is None or allows(actor, "admin")


def require_admin(actor: Actor, *, write: bool) -> None:
    """Raise Forbidden unless the actor may use the admin API."""
    if not allows(actor, "admin", None if write else "read"):
        raise admin_required(write=write)


def admin_required(*, write: bool) -> Forbidden:
    """Return the error for a caller who may not use the admin API."""
    needed = scopes.ADMIN if write else scopes.ADMIN_READ
    return Forbidden(
        f"This operation requires a hub administrator's key or login with the permission {needed}."
    )


def still_administers(actor: Actor, *, write: bool = True) -> bool:
    """Whether an actor from `continued_access` is an administrator with a sufficient key, if any."""
    is_admin = actor.user is not None and actor.user.admin
    return is_admin and (actor.key is None or allows(actor, "admin", None if write else "read"))


def still_maintains(view: View, actor: Actor, repository: str, package: str) -> bool:
    """Whether an actor from `continued_access` may change the releases of a package."""
    writes = actor.key is None or _writes(actor.key, f"{repository}/{package}")
    return writes and is_owner(view, actor, repository, package, "maintainer")


def governing_repository(view: View, repository: str) -> str:
    """Return the repository whose permissions apply: for a named upstream, its organization."""
    is_name = repository != PUBLIC and len(repository) <= 64 and repository.isprintable()
    upstream = view.get(NamedUpstream, repository) if is_name else None
    return upstream.organization if upstream else repository


def has_access(view: View, actor: Actor, organization: str, role: str) -> bool:
    """Whether the organization exists and the actor has this role in it.

    Both rows are always read, so that response time does not reveal a hidden organization.
    """
    exists = view.get(Organization, organization) is not None
    return has_role(view, actor, organization, role) and exists and not is_public_only(actor)


def has_role(view: View, actor: Actor, organization: str, role: str) -> bool:
    """Whether the actor is the organization, or a member with at least this role.

    An organization key has the write role, and the admin role only with the `organization`
    permission. A CI job has no membership: its publishers name its repositories. A restricted
    credential has no role, so that every check of a whole organization refuses it.
    """
    return not is_restricted(actor) and _owner_has_role(view, actor, organization, role)


def _owner_has_role(view: View, actor: Actor, organization: str, role: str) -> bool:
    if actor.is_job:
        if role == "read":
            return organization in job_repositories(actor)
        return role == "write" and any(grant.repository == organization for grant in actor.job)
    if actor.organization is not None:
        return actor.organization == organization and (
            role != "admin" or allows(actor, "organization", organization)
        )
    if actor.user is None:
        return False
    return organizations.role_includes(
        organizations.role_of(view, organization, actor.user.username), role
    )


def require_access(view: View, actor: Actor, repository: str, role: str = "read") -> None:
    """Raise NotFound unless the actor has `role` in the repository (rule *org-access*).

    Raises Forbidden instead for the organization's own key, and for any role above `read` in the
    public repository.
    """
    if repository == PUBLIC:
        if role != "read":
            raise Forbidden(NOT_ALLOWED)
        return
    if not has_access(view, actor, repository, role):
        if actor.organization == repository:  # no need to hide an organization from its own key
            raise Forbidden(organization_keys.NO_ADMINISTRATOR)
        raise NotFound


def may_fetch_public(actor: Actor) -> bool:
    """Whether the actor may download public files where that requires authentication.

    Any permission is sufficient, except `mcp` and `admin:read`, which exclude files.
    """
    if actor.anonymous:
        return False
    if actor.credential is None or actor.is_job:
        return True
    # Any key can be exchanged for a token without scopes, so the key decides for its tokens.
    token, key = actor.token, actor.key or actor.exchanged_key
    given = key.permissions if key else [*map(scopes.permission, token.scopes)] if token else ()
    limited: _Permissions = (("mcp", None), ("admin", "read"))
    return not given or any((each.domain, each.resource) not in limited for each in given)


def may_fetch(view: View, actor: Actor, repository: str, package: str | None) -> bool:
    """Whether the actor may download a package of an organization or a vendor, or (None) all."""
    if actor.anonymous:
        return False
    if is_restricted(actor):
        is_named = (repository, package) in named_packages(actor)
        return is_named and _owner_has_role(view, actor, repository, "read")
    repository = governing_repository(view, repository)
    if not allows(actor, "repository", repository):
        return False
    return has_access(view, actor, repository, "read")


def fetchable_packages(view: View, actor: Actor) -> dict[str, list[str]]:
    """Return the packages that a restricted credential may download, by organization."""
    found: dict[str, list[str]] = {}
    for repository, package in sorted(named_packages(actor)):
        if _owner_has_role(view, actor, repository, "read"):
            found.setdefault(repository, []).append(package)
    return found


def is_owner(view: View, actor: Actor, repository: str, package: str, level: Level) -> bool:
    """Whether the actor has this level on an existing package (rule *package-owner*)."""
    if actor.is_job:
        return level == "maintainer" and _job_publishes(view, actor, repository, package)
    if repository != PUBLIC and (
        is_public_only(actor) or not has_role(view, actor, repository, "read")
    ):
        return False
    role = ROLE_OF_LEVEL[level]
    if repository != PUBLIC and has_role(view, actor, repository, role):
        return True
    if level == "full" and _is_outsider(view, actor, repository, package):
        return False
    return any(
        _owns(view, actor, owner, level, role) for owner in view.scan(Owner, repository, package)
    )


def may_publish(view: View, actor: Actor, repository: str, package: str) -> bool:
    """Whether both the credential and its owner may publish this package."""
    name = f"{repository}/{package}"
    known = name if view.get(Package, repository, package) is not None else None
    try:
        require_write(actor, known, publishes=name, releases=True)
    except Unauthenticated:
        return False
    return is_owner(view, actor, repository, package, "maintainer")


def _is_outsider(view: View, actor: Actor, repository: str, package: str) -> bool:
    """Whether the package has a governing organization to which the actor does not belong.

    Such a direct owner of a public package counts as a maintainer: every further permission of a
    full owner, such as adding owners or publishers, would be a way around the organization's rules.
    """
    organization = governing_organization(view, repository, package)
    return organization is not None and not has_role(view, actor, organization, "read")


def _job_publishes(view: View, actor: Actor, repository: str, package: str) -> bool:
    # The rows are read again because an upload can finish long after it was authenticated.
    return allows(actor, "publish", f"{repository}/{package}") and any(
        view.get(Publisher, repository, grant.package, grant.publisher_id)
        and (repository != PUBLIC or view.get(Owner, PUBLIC, package, grant.owner.name or ""))
        for grant in actor.job
        if grant.covers(repository, package) and not grant.fetch_only_reason
    )


def _require_continued_access(view: View, actor: Actor, package: str) -> None:
    """Raise 401 if the credential lost its access to `repository/name` during the request."""
    if actor.credential is None and actor.user and actor.user.disabled:
        return  # Not a caller: an import may attribute releases to a suspended user.
    presented = actor.key or actor.exchanged_key

    def still_writes(current: Actor) -> bool:
        wrote = presented is not None and _writes(presented, package)
        return not wrote or current.key is None or _writes(current.key, package)

    credential = continued_access.reference(actor)
    if loss := continued_access.find_loss(view, Origin(actor).by, credential, still_writes):
        raise Unauthenticated(REVOKED_KEY if loss is Loss.CREDENTIAL else NOT_AUTHORIZED)


def _writes(key: Key, package: str) -> bool:
    sufficient: _Permissions = (("api", "write"), ("package", package), ("releases", None))
    return any(_carries(key, *each) for each in sufficient)


def _owns(view: View, actor: Actor, owner: Owner, level: Level, role: str) -> bool:
    if actor.user is not None and owner.username == actor.user.username:
        return LEVELS.index(owner.level) >= LEVELS.index(level)
    organization = view.get(Organization, owner.username)
    return organization is not None and has_role(view, actor, organization.name, role)


def require_owner(view: View, actor: Actor, repository: str, package: str, level: Level) -> None:
    """Raise Forbidden or NotFound unless the actor owns the package at `level`.

    This is the *package-owner* rule. A new package requires permission to create it.
    """
    _require_continued_access(view, actor, f"{repository}/{package}")
    if repository != PUBLIC:
        require_access(view, actor, repository)
    if actor.is_job or view.get(Package, repository, package) is not None:
        if not is_owner(view, actor, repository, package, level):
            if actor.organization and is_owner(view, actor, repository, package, "maintainer"):
                raise Forbidden(organization_keys.NO_ADMINISTRATOR)
            if repository == PUBLIC:
                raise Forbidden(NOT_ALLOWED)
            # hex.pm returns 404 too. After a 403, Hex would replace the message with its own.
            raise NotFound if actor.is_job else NotFound(role_required(repository, level))
        return
    if repository != PUBLIC and not has_role(view, actor, repository, ROLE_OF_LEVEL[level]):
        raise Forbidden(role_required(repository, level))


def role_required(organization: str, level: Level) -> str:
    """Return the error for a member, who already knows that the organization exists."""
    return (
        f"{NOT_ALLOWED}: it requires the {ROLE_OF_LEVEL[level]} role in {organization}. "
        f"Ask an administrator of {organization} for that role"
    )
