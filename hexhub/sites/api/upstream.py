"""API responses from the upstream: packages and releases not published here, and search.

They carry the headers `X-HexHub-Origin: upstream` and `Age`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import wraps
from urllib.parse import quote

import msgspec
from aiohttp.web import StreamResponse

from hexhub.domain.accounts import permissions
from hexhub.domain.publishing import releases
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import NO_PAGE, BadUpstreamResponse, HubError, NotFound, Unavailable
from hexhub.formats.packages import tarball
from hexhub.formats.repository import resource_path
from hexhub.http import client_workarounds, not_found_messages, responses
from hexhub.http.call import Call
from hexhub.http.routes import Handler, Routes
from hexhub.mirror.mirror import Mirror
from hexhub.schema import PUBLIC
from hexhub.sites.api import access, offline_search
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
            document = path(call)
            if path is not release_path or not client_workarounds.is_gleam(call.user_agent):
                return await _document(call, mirror, name, document)
            try:
                return await _document(call, mirror, name, document)
            except (Unavailable, BadUpstreamResponse):
                pass
            except NotFound:  # a web filter's 403 looks the same
                if (await mirror.releases.cached(name, call.path["version"])).release is None:
                    raise
            return await _release_from_tarball(call, mirror, name, call.path["version"])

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


async def _document(call: Call, mirror: Mirror, name: str, path: str) -> StreamResponse:
    if not await mirror.names.may_have_package(name):
        raise NotFound
    try:
        copy = await mirror.document(name, path)
    except NotFound as error:
        raise await _explain_not_found(call, error) from None
    value = msgspec.json.decode(await mirror.verified.read(copy.row))
    scope = "public" if call.actor.anonymous else "private"
    response = responses.resource(call, value, cache=scope, conditional=True)
    response.headers[ORIGIN] = "upstream"
    response.headers["X-Cache"] = copy.state.upper()
    response.headers["Age"] = str(int(copy.age.total_seconds()))
    return response


async def _release_from_tarball(
    call: Call, mirror: Mirror, name: str, version: str
) -> StreamResponse:
    """Gleam resolves with this route, which no prefetch or export covers. It reads only these keys."""
    copy, (_, entry) = await mirror.tarball(name, version), await mirror.package(name)
    release = next((each for each in entry.releases if each.version == version), None)
    if release is None:
        raise NotFound
    read = await asyncio.to_thread(tarball.read_metadata, await mirror.verified.read(copy.row))
    meta = {
        "app": read.metadata.get("app") or name,
        "build_tools": read.metadata.get("build_tools") or [],
    }
    requirements = {
        each.package: {
            "requirement": each.requirement,
            "optional": bool(each.optional),
            "app": each.app or each.package,
        }
        for each in release.dependencies
    }
    value = {
        "version": version,
        "checksum": read.outer_checksum.hex(),
        "meta": meta,
        "requirements": requirements,
    }
    return responses.resource(call, value, cache="private")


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
) -> list[dict[str, object]]:
    """Return upstream search results to fill the page after the `ours` local matches.

    Returns an empty list during an outage. An offline or paused mirror searches its cache.
    """
    mirror, text = call.hub.mirror, str(call.parameter("search") or "").strip()
    room = min(per_page, page * per_page - ours)
    if mirror is None or room <= 0:
        return []
    offset = max(0, (page - 1) * per_page - ours)
    if mirror.upstream.settings.offline:
        return await offline_search.find(call.hub, mirror, text, offset, room)
    pages = range(offset // per_page + 1, (offset + room - 1) // per_page + 2)
    found = await mirror.search.find(text, pages, per_page, call.parameter("sort"))
    start = offset % per_page
    return found.packages[start : start + room]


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
