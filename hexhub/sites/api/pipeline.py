"""Middleware for every API request."""

from __future__ import annotations

import asyncio

from aiohttp.web import StreamResponse

from cluster import ClusterError, View
from hexhub.domain.accounts import organizations, permissions
from hexhub.domain.core import change_notices
from hexhub.domain.operations import announcements
from hexhub.domain.publishing import releases
from hexhub.errors import BadRequest, Forbidden, HubError, TooManyRequests
from hexhub.http import auth, bodies, negotiation, otp, parameters, responses
from hexhub.http.call import Call
from hexhub.http.routes import Handler
from hexhub.schema import PUBLIC, Organization, Package
from hexhub.sites.api import access, deprecations, rate_limiting
from hexhub.sites.shared.accounts import request_notices


async def api(call: Call, handler: Handler) -> StreamResponse:
    """Authenticate, rate-limit and authorize an API request, then run its handler.

    Errors become responses in the negotiated format.
    """
    call.format = negotiation.choose_format(
        call.request.headers.get("Accept"), call.body.get("_format") or call.query.get("_format")
    )
    response = await _respond(call, handler)
    if 400 <= response.status < 500 and response.status != 429 and rate_limiting.is_exchange(call):
        try:
            rate_limiting.count_failed_exchange(call)
        except TooManyRequests as error:
            return _error_response(call, error)
    return response


async def _respond(call: Call, handler: Handler) -> StreamResponse:
    try:
        if "User-Agent" not in call.request.headers:
            raise BadRequest("User-Agent header is required")
        if call.route.method != "GET" or auth.header(call) is not None:
            await auth.sync_permissions(call)
        call.actor = await auth.authenticate(call)
        if call.actor.is_job:
            target = call.path.get("organization") or repository(call)
            call.actor = call.actor.acting_on(target, call.path.get("name"))
        if call.holds_nul:
            raise BadRequest("Bad request")
        if "Origin" in call.request.headers and not _is_upload(call):
            call.headers["Access-Control-Allow-Origin"] = "*"
        rate_limiting.count_request(call)
        _set_client_message(call)
        await _authorize(call)
        parameters.reject_unsupported_dry_run(call)
        if call.route.method == "GET":
            return await handler(call)
        with change_notices.collecting(asyncio.current_task):
            response = await handler(call)
            request_notices.add_to_header(call, await request_notices.take(call))
        return response
    except (HubError, ClusterError) as error:
        return _error_response(call, error)


def _error_response(call: Call, error: Exception) -> StreamResponse:
    if isinstance(error, Forbidden) and _is_upload(call):
        # After a 403, Hex prints "Package with name … already exists" instead of the response body.
        call.message = responses.quoted_message(str(error))
    response = responses.error_object(call, error, call.format, publishing=_is_package_write(call))
    if bodies.expects_continue(call.request):
        response.force_close()
    return response


def _set_client_message(call: Call) -> None:
    """Set the single message that Hex prints with this response.

    In order of priority: key expiry, the operator's announcement, advice for a retired account action.
    """
    key = call.actor.key
    text, level = announcements.key_expiry_warning(key, call.now) if key else None, "warn"
    if text is None:
        with call.hub.store.view() as view:
            found = announcements.current(view)
        if found is not None:
            text, level = found.text, found.level
        else:
            text = deprecations.deprecation_notice(call)
    if text is not None:
        call.message = responses.quoted_message(text, level)


async def _authorize(call: Call) -> None:
    allow = call.route.allow
    if "version" in call.path:
        releases.parse_version(call.path["version"])
    if allow.credentials or _denies_anonymous(call):
        permissions.require_credentials(call.actor)
    if call.actor.anonymous:
        return
    if allow.verified:
        permissions.require_verified(call.actor)
    if allow.project and _is_for_project(call):
        if allow.permission == "write":
            otp.check_write(call)
        return
    if allow.permission == "read" and not _is_limited_read(call):
        permissions.require_read(call.actor)
    if allow.permission == "write":
        name = call.path.get("name") if allow.package else None
        package = known_package(call, name) if name else None
        permissions.require_write(
            call.actor,
            package,
            administration=allow.administration,
            publishes=f"{repository(call)}/{name}" if allow.publishing else None,
            releases=allow.publishing or allow.retiring,
        )
        if not _revokes_own_key(call):
            otp.check_write(call)


def _revokes_own_key(call: Call) -> bool:
    """Whether a key revokes its user's keys. A leaked key must not have to wait for enrollment."""
    is_personal = access.PERSONAL_KEYS.fullmatch(call.route.pattern) is not None
    return is_personal and call.route.method == "DELETE" and call.actor.token is None


def _is_limited_read(call: Call) -> bool:
    """Whether a credential without `api:read` requests one of the few routes open to it."""
    actor, pattern = call.actor, call.route.pattern
    if permissions.is_package_job(actor) or permissions.allows(actor, "releases"):
        return access.PUBLISHER_READS.fullmatch(pattern) is not None
    return permissions.is_restricted(actor) and access.PACKAGE_READS.fullmatch(pattern) is not None


def _is_for_project(call: Call) -> bool:
    """Whether the caller's key is scoped to the project in the path."""
    project = f"{call.path['organization']}/{call.path.get('project', '')}".lower()
    return call.actor.key is not None and permissions.allows(call.actor, "project", project)


def known_package(call: Call, name: str) -> str | None:
    """Return `repository/name` if the package exists, or else None.

    This prevents a key that is limited to one package from creating that package.
    """
    with call.hub.store.view() as view:
        package = view.get(Package, repository(call), name)
    return f"{package.repository}/{package.name}" if package else None


def _denies_anonymous(call: Call) -> bool:
    """Whether ANONYMOUS_READ denies anonymous callers this route.

    Routes that create or test a credential stay open. `mirror` does not apply to the API.
    """
    return not call.hub.anonymous.reads_hosted and call.route.allow is not access.OPEN


def organization(view: View, call: Call, role: str = "read") -> Organization:
    """Return the organization in the path.

    Raises NotFound if it does not exist or the caller lacks the role.
    """
    name = call.path["organization"]
    permissions.require_access(view, call.actor, name, role)
    return organizations.find(view, name)


def repository(call: Call) -> str:
    """The repository of a package route. Hex may write `hexpm:acme`."""
    return call.path.get("repository", PUBLIC).removeprefix("hexpm:")


def _is_upload(call: Call) -> bool:
    return call.route.method == "POST" and call.route.pattern.endswith(
        ("/publish", "/releases", "/docs")
    )


def _is_package_write(call: Call) -> bool:
    """Whether this changes a package, docs, owners or retirement, whose errors rebar3 misreads."""
    return call.route.method != "GET" and (
        "/packages/" in call.route.pattern or call.route.pattern.endswith("/publish")
    )
