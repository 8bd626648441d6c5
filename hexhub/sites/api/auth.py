"""Test a credential."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from cluster import View
from hexhub.domain.accounts import permissions, viewers
from hexhub.domain.catalog import packages
from hexhub.domain.core.actors import Actor
from hexhub.errors import BadRequest, Forbidden, Unauthenticated
from hexhub.formats.configuration.rate_limits import AUTH
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Organization
from hexhub.schema.access_types import Domain, find_domain
from hexhub.sites.api import access, rate_limiting
from hexhub.sites.api.pipeline import api

routes = Routes(api, group=AUTH)


def _has_domain(call: Call) -> None:
    if not isinstance(call.parameter("domain"), str):
        raise BadRequest('missing required parameters: "domain"')


@routes.get("/auth", allow=access.OPEN)
async def test(call: Call) -> StreamResponse:
    """Check that the caller's key has a permission and that its owner can access the resource.

    Any key may call this route. `domain` is validated first.
    """
    _has_domain(call)
    permissions.require_credentials(call.actor)
    permissions.require_verified(call.actor)
    domain, resource = find_domain(call.parameter("domain")), call.parameter("resource")
    resource = str(resource) if resource not in (None, "") else None
    if domain == "package" and resource and "/" not in resource:
        resource = f"{PUBLIC}/{resource}"
    if domain == "repository" and resource:
        with call.hub.store.view() as view:
            if named := permissions.fetchable_packages(view, call.actor).get(resource):
                # `mix hex.organization auth` tests a key for the whole repository.
                domain, resource = "fetch", f"{resource}/{named[0]}"
            else:
                resource = permissions.governing_repository(view, resource)
    if (
        domain is None
        or call.actor.credential is None
        or not permissions.allows(call.actor, domain, resource)
    ):
        raise Unauthenticated(permissions.NOT_AUTHORIZED)
    with call.hub.store.view() as view:
        if not _has_access(view, call.actor, domain, resource):
            raise Forbidden(permissions.NOT_ALLOWED)
    if rate_limiting.is_exchange(call):
        rate_limiting.count_exchange(call, call.actor)
    key = call.actor.key
    if key is None:
        return responses.empty()
    kind = "user" if call.actor.user else "organization"
    return responses.plain(
        call, {"key": {"name": key.name, "owner": {"type": kind, "name": call.actor.name}}}
    )


def _has_access(view: View, actor: Actor, domain: Domain, resource: str | None) -> bool:
    if domain in ("repository", "docs", "organization"):
        return (
            resource is not None
            and view.get(Organization, resource) is not None
            and permissions.has_role(view, actor, resource, "read")
        )
    if domain == "fetch" and resource is not None:
        repository, _, name = resource.partition("/")
        return permissions.may_fetch(view, actor, repository, name)
    if domain == "package" and resource is not None:
        repository, _, name = resource.partition("/")
        package = packages.get(view, viewers.authenticated(actor), repository, name)
        return package is not None and permissions.is_owner(
            view, actor, repository, name, "maintainer"
        )
    return True
