"""API responses from the upstream: packages and releases not published here, and search.

A package or release has the header `X-HexHub-Origin: upstream`. The value is `cache` for any
response that `from_cache` built, because the upstream's API could not respond.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial, wraps
from urllib.parse import quote

import msgspec
from aiohttp.web import StreamResponse

from hexhub.domain.accounts import permissions
from hexhub.domain.publishing import releases
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import NO_PAGE, BadUpstreamResponse, HubError, NotFound, Unavailable
from hexhub.formats.repository import resource_path
from hexhub.health import reports
from hexhub.http import client_workarounds, not_found_messages, responses
from hexhub.http.call import Call
from hexhub.http.routes import Handler, Routes
from hexhub.hub import Hub
from hexhub.mirror.cache.policies import CacheResult
from hexhub.mirror.mirror import Mirror
from hexhub.schema import PUBLIC
from hexhub.sites.api import access, from_cache
from hexhub.sites.api.pipeline import api, repository
from hexhub.sites.shared.content import archives, refusals

routes = Routes(api)

ORIGIN = "X-HexHub-Origin"


def fallback(path: Callable[[Call], str]) -> Callable[[Handler], Handler]:
    """Serve `path` from the upstream API instead, if the upstream is the package's source."""

    def wrap(handler: Handler) -> Handler:
        @wraps(handler)
        async def handle(call: Call) -> StreamResponse:
            mirror, name = call.hub.mirror, call.path["name"]
            if mirror is None or repository(call) != PUBLIC:
                return await handler(call)
            if call.hub.source_of(PUBLIC, name) is not PackageSource.UPSTREAM:
                with suppress(NotFound):  # the mirror responds as for any unknown name
                    return await handler(call)
            document, version = path(call), call.path.get("version", "")
            is_gleam = version and client_workarounds.is_gleam(call.user_agent)
            try:
                return await _respond(call, mirror, name, document)
            except (Unavailable, BadUpstreamResponse):
                if not is_gleam:
                    raise
            except NotFound as error:  # for Gleam, the upstream may be a proxy without an API
                if not is_gleam or (await mirror.releases.cached(name, version)).release is None:
                    raise await _explain_not_found(call, error) from None
            return await _release_from_tarball(call, mirror, name, version)

        return handle

    return wrap


def package_path(call: Call) -> str:
    """Return the upstream API path of the requested package."""
    return f"packages/{_name(call)}"


def release_path(call: Call) -> str:
    """Return the upstream API path of the requested release."""
    version = releases.parse_version(call.path["version"])
    return f"{package_path(call)}/releases/{quote(str(version), safe='.-+')}"


def _name(call: Call) -> str:
    if resource_path.parse(f"packages/{call.path['name']}") is None:
        raise NotFound
    return call.path["name"]


def _outage_wait_s(hub: Hub, mirror: Mirror) -> float | None:
    """Return how long to wait for the upstream's API during a known outage; None without one."""
    upstream = mirror.upstream
    hung_since = asyncio.get_running_loop().time() - hub.timings.upstream_api_hang_s
    fetches = mirror.cache.running.by_path.items()
    is_known = (
        upstream.settings.offline
        or upstream.circuits["api"].last_error is not None
        or any(each.state != "closed" for each in (upstream.circuit, upstream.list_circuit))
        or hub.health.is_failing(reports.UPSTREAM)
        or any(path.startswith("api/") and each.began <= hung_since for path, each in fetches)
    )
    return upstream.settings.wait_s / 2 if is_known else None


async def _respond(call: Call, mirror: Mirror, name: str, path: str) -> StreamResponse:
    """Relay the upstream's response, or use the cache if the upstream fails or is too slow."""
    mirror.names.require_public(name)
    relay, settings = partial(_relay, call, mirror, name, path), mirror.upstream.settings
    wait_s = max(call.hub.timings.upstream_api_hang_s, settings.wait_s)
    try:
        async with asyncio.timeout(_outage_wait_s(call.hub, mirror) or wait_s):
            return await relay()
    except TimeoutError:  # the fetch continues, and the second call joins it
        found = await _from_cache(call, mirror, name, path)
        return await relay() if found is None else found
    except (Unavailable, BadUpstreamResponse, NotFound) as error:
        is_refused = settings.offline or mirror.cache.failures.get(f"api/{path}").is_denied
        is_final = isinstance(error, NotFound) and not is_refused
        if is_final or (found := await _from_cache(call, mirror, name, path)) is None:
            raise
        return found


async def _relay(call: Call, mirror: Mirror, name: str, path: str) -> StreamResponse:
    if not await mirror.names.may_have_package(name):
        raise NotFound
    copy = await mirror.document(name, path)
    found = await _from_cache(call, mirror, name, path) if copy.failed else None
    return await _stored_response(call, mirror, copy) if found is None else found


async def _stored_response(call: Call, mirror: Mirror, copy: CacheResult) -> StreamResponse:
    value = msgspec.json.decode(await mirror.verified.read(copy.row))
    scope = "public" if call.actor.anonymous else "private"
    response = responses.resource(call, value, cache=scope, conditional=True)
    response.headers[ORIGIN] = "upstream"
    response.headers["X-Cache"] = copy.state.upper()
    response.headers["Age"] = str(int(copy.age.total_seconds()))
    return response


async def _from_cache(call: Call, mirror: Mirror, name: str, path: str) -> StreamResponse | None:
    """The registry outranks a stored response, unless that is newer and hides nothing."""
    version, stored = call.path.get("version"), None
    if (row := mirror.cached.get(f"api/{path}")) is not None:
        with suppress(Unavailable):
            stored = msgspec.json.decode(await mirror.verified.read(row))
            freshness = mirror.cache.freshness
            if await from_cache.is_current(
                mirror, name, version, stored, freshness.checked_at(row)
            ):
                copy = CacheResult(row, "stale", freshness.age(row))
                return await _stored_response(call, mirror, copy)
    value = await from_cache.find(call.hub, mirror, name, version)
    if isinstance(stored, dict):
        value = (
            from_cache.merge(stored, value)
            if value
            else await from_cache.update(call.hub, mirror, name, version, stored)
        )
    return None if value is None else _built_response(call, value)


def _built_response(call: Call, value: object) -> StreamResponse:
    response = responses.resource(call, value, cache="private")
    response.headers[ORIGIN] = "cache"
    return response


async def _release_from_tarball(
    call: Call, mirror: Mirror, name: str, version: str
) -> StreamResponse:
    """Gleam resolves with this route, also for releases that are uncached or that `/repo` omits."""
    copy, (_, entry) = await mirror.tarball(name, version), await mirror.package(name)
    release = next((each for each in entry.releases if each.version == version), None)
    if release is None:
        raise NotFound
    return _built_response(
        call, await from_cache.release(call.hub, mirror, name, release, copy.row)
    )


async def _explain_not_found(call: Call, error: NotFound, *, docs: bool = False) -> NotFound:
    """Return a 404 that names the missing version or documentation of an upstream package."""
    mirror, name, version = call.hub.mirror, call.path["name"], call.path.get("version")
    if str(error) != NO_PAGE or mirror is None or version is None or repository(call) != PUBLIC:
        return error
    if archives.is_hosted(call, name):
        return error
    try:
        if not await mirror.names.may_have_package(name):
            return error
        _, package = await mirror.package(name)
    except HubError:
        return error
    if all(each.version != version for each in package.releases):
        return NotFound(not_found_messages.no_version_message(name, version))
    return NotFound(not_found_messages.no_docs_message(name, version)) if docs else error


async def fill_search_page(
    call: Call, ours: int, page: int, per_page: int
) -> tuple[list[dict[str, object]], dict[str, str]]:
    """Return upstream packages to fill the page after the `ours` local matches, and its headers."""
    mirror, text = call.hub.mirror, str(call.parameter("search") or "").strip()
    room = min(per_page, page * per_page - ours)
    if mirror is None or room <= 0 or not text:
        return [], {}
    offset = max(0, (page - 1) * per_page - ours)
    if not mirror.upstream.settings.offline:
        pages = range(offset // per_page + 1, (offset + room - 1) // per_page + 2)
        wait_s = _outage_wait_s(call.hub, mirror)
        found = await mirror.search.find(text, pages, per_page, call.parameter("sort"), wait_s)
        if found.packages or not found.unavailable:
            start = offset % per_page
            listed = found.packages[start : start + room]
            if not found.unavailable:
                return listed, {}
            return await from_cache.update_search(call.hub, mirror, listed), {"X-Cache": "STALE"}
    return await from_cache.search(call.hub, mirror, text, offset, room), {ORIGIN: "cache"}


@routes.get("/packages/{name}/releases/{version}/download", allow=access.READER)
@routes.get("/repos/{repository}/packages/{name}/releases/{version}/download", allow=access.READER)
async def download(call: Call) -> StreamResponse:
    """The tarball, published here or at the upstream."""
    file = _file(call, ".tar")
    try:
        return _as_attachment(call, file, await archives.tarball(call, file))
    except HubError as error:
        if (wanted := resource_path.parse(f"tarballs/{file}")) is not None:
            await refusals.report(call, wanted, error)
        if not isinstance(error, NotFound):
            raise
        raise await _explain_not_found(call, error) from None


@routes.get("/packages/{name}/releases/{version}/docs/download", allow=access.READER)
@routes.get(
    "/repos/{repository}/packages/{name}/releases/{version}/docs/download", allow=access.READER
)
async def download_docs(call: Call) -> StreamResponse:
    """The docs archive, published here or at the upstream."""
    file = _file(call, ".tar.gz")
    try:
        return _as_attachment(call, file, await archives.docs_archive(call, file))
    except NotFound as error:
        raise await _explain_not_found(call, error, docs=True) from None


def _file(call: Call, ending: str) -> str:
    """Return the archive's file name. Raises NotFound if the caller lacks access."""
    version = releases.parse_version(call.path["version"])
    with call.hub.store.view() as view:
        if repository(call) != PUBLIC and not permissions.may_fetch(
            view, call.actor, repository(call), call.path["name"]
        ):
            raise NotFound
    return f"{_name(call)}-{version}{ending}"


def _as_attachment(call: Call, file: str, response: StreamResponse) -> StreamResponse:
    # API requests are rate limited, so the response cache must not serve them.
    call.cache_terms = None
    response.headers["Content-Disposition"] = f'attachment; filename="{file}"'
    return response
