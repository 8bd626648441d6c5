"""Serves Git repositories, files, NIFs and tools from allowed sources (docs/allowed-sources.md)."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import aclosing, suppress
from functools import cache
from importlib.resources import files
from itertools import starmap
from pathlib import Path

from aiohttp.web import Response, StreamResponse

from cluster import ClusterError
from hexhub.derived import invalidation, table_scans
from hexhub.domain.accounts import permissions
from hexhub.domain.operations.sources import NotAllowed, require_allowed
from hexhub.errors import (
    BadRequest,
    Forbidden,
    HubError,
    Malformed,
    NotFound,
    Unauthenticated,
    Unreachable,
)
from hexhub.formats import build_downloads, git_protocol, outbound_url
from hexhub.formats.build_downloads import PackageNifs
from hexhub.formats.outbound_url import OutboundUrl
from hexhub.formats.rate_limits import READ
from hexhub.http import auth, blobs, bodies, responses
from hexhub.http.call import Call
from hexhub.http.response_cache.terms import CacheTerms
from hexhub.http.routes import Access, Handler, Routes
from hexhub.mirror.sources import git_program, git_settings
from hexhub.mirror.sources.downloads import CLIENT_WAIT_S, StillFetching
from hexhub.mirror.sources.repositories import COMMIT
from hexhub.schema import PUBLIC, SourceFile, SourceRepository
from hexhub.sites import repo_mirror
from hexhub.sites.shared import archives, projects_locks, source_content

READER = Access("who may read the mirror")
ANYONE = Access("anyone")

LIST_REFS, UPLOAD_PACK = "/info/refs", "/git-upload-pack"
LFS = ".git/info/lfs/"
CATCH_UP_S = 1.0
LOCKED_REPOSITORIES_MAX = 50
CACHED_FOR_S = 3600
"""The handler runs at least this often for a file that is in use, and records that use."""
DOWNLOAD = {
    "Content-Type": "application/octet-stream",
    "Content-Disposition": "attachment",
    "Content-Security-Policy": "sandbox",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "private, max-age=0, must-revalidate",
}


async def _pipeline(call: Call, handler: Handler) -> StreamResponse:
    try:
        if call.route.allow is READER:
            await _authorize(call)
        return await handler(call)
    except (HubError, ClusterError) as error:
        return responses.error_text(call, error)


async def _authorize(call: Call) -> None:
    """Git sends credentials only after a 401."""
    if call.hub.anonymous.reads_mirror:
        call.ignores_credential = True
        return
    if auth.header(call) is None:
        raise Unauthenticated(
            "Authentication required. Send an API key, or use it as the password."
        )
    await auth.sync_permissions(call)
    call.actor = await auth.repository_actor(call)
    if not permissions.may_fetch_public(call.actor):
        raise Forbidden("This API key cannot download files.")
    call.cache_grant = auth.cache_grant(call, call.actor, "fetch", PUBLIC)


routes = Routes(_pipeline, group=READ)


def _parse(location: str) -> OutboundUrl:
    try:
        url = outbound_url.parse_location(location)
    except Malformed as error:
        raise BadRequest(f"The source URL {error}.") from None
    if not url.without_git().segments:
        raise NotFound
    return url


@routes.get("/sources/{location*}", allow=READER)
async def download(call: Call) -> StreamResponse:
    """Serve a file, or list the refs of a Git repository."""
    location = call.path["location"]
    if LFS in location:
        return _redirect_lfs(call, location)
    if location.endswith(LIST_REFS):
        return await _list_refs(call, _parse(location.removesuffix(LIST_REFS)))
    return await _serve_file(call, _parse(location))


async def _serve_file(call: Call, url: OutboundUrl) -> StreamResponse:
    stamp = call.hub.topics.stamp((PUBLIC, "/"), invalidation.row_slot(SourceFile, url.location))
    row = await call.hub.sources.files.get(url)
    call.cache_terms = CacheTerms(
        stamp=stamp,
        until=call.now.timestamp() + CACHED_FOR_S,
        files=repo_mirror.has_permanent_files(call),
    )
    return await _send(call, row)


async def _send(call: Call, row: SourceFile) -> StreamResponse:
    hub = call.hub
    return await blobs.serve(
        call.request, hub.storage, hub.files.small_blobs, row.checksum, DOWNLOAD
    )


# Git


async def _list_refs(call: Call, url: OutboundUrl) -> StreamResponse:
    repositories, service = call.hub.sources.repositories, call.query.get("service")
    if service not in ("git-upload-pack", "git-receive-pack"):
        raise Forbidden("Only Git's smart HTTP protocol is supported.")
    try:
        if service == "git-receive-pack":
            raise Forbidden("This mirror is read-only. Push to the origin.")
        folder = await repositories.open(await repositories.get(url))
    except (Forbidden, NotFound, Unreachable) as error:
        # `insteadOf` matches string prefixes, so it also sends similarly named repositories here.
        for rule in await table_scans.read_in_thread(call.hub.store, git_settings.rewritten_urls):
            scheme, _, prefix = rule.partition("://")
            is_named = prefix.removesuffix(".git") == url.without_git().location
            if url.location.startswith(prefix) and not (
                is_named and isinstance(error, Unreachable)
            ):
                target = f"{scheme}://{url.location}{LIST_REFS}?service={service}"
                return Response(
                    status=302, headers={"Location": target, "Cache-Control": "no-store"}
                )
        raise
    return _git_response(call, folder, LIST_REFS, b"")


@routes.post("/sources/{location*}", allow=READER)
async def upload_pack(call: Call) -> StreamResponse:
    """Send the objects of a Git repository."""
    location, repositories = call.path["location"], call.hub.sources.repositories
    if LFS in location:
        return _redirect_lfs(call, location)
    if not location.endswith(UPLOAD_PACK):
        raise Forbidden("This mirror is read-only.")
    url = _parse(location.removesuffix(UPLOAD_PACK))
    # The node that revalidated the refs may be ahead of this one.
    if repositories.cached(url) is None:
        await call.hub.store.barrier()
    else:
        with suppress(ClusterError, TimeoutError):  # a stored repository needs no quorum
            async with asyncio.timeout(CATCH_UP_S):
                await call.hub.store.barrier()
    if (row := repositories.cached(url)) is None:
        raise NotFound("The repository is not cached.")
    body = await bodies.read_file(call, git_protocol.REQUEST_SIZE_MAX)
    return _git_response(call, await repositories.open(row), UPLOAD_PACK, body)


def _redirect_lfs(call: Call, location: str) -> Response:
    """git-lfs derives its URL from the rewritten one, but the hub stores no LFS objects."""
    with call.hub.store.view() as view:
        url = require_allowed(view, _parse(location))
    query = call.request.rel_url.raw_query_string
    target = f"{url.url}?{query}" if query else url.url
    return Response(status=307, headers={"Location": target, "Cache-Control": "no-store"})


def _git_response(call: Call, folder: Path, path: str, body: bytes) -> StreamResponse:
    sent = call.request.headers
    variables = {
        "GIT_PROJECT_ROOT": str(folder),
        "GIT_HTTP_EXPORT_ALL": "1",
        "GIT_PROTOCOL": "version=2" if "version=2" in sent.get("Git-Protocol", "") else "",
        "REQUEST_METHOD": "GET" if path == LIST_REFS else "POST",
        "PATH_INFO": path,
        "QUERY_STRING": "service=git-upload-pack",
        "CONTENT_TYPE": "application/x-git-upload-pack-request",
        "HTTP_CONTENT_ENCODING": "gzip" if "gzip" in sent.get("Content-Encoding", "") else "",
    }

    async def output() -> AsyncIterator[bytes]:
        program = git_program.stream(folder, "http-backend", stdin=body, variables=variables)
        head: bytes | None = b""
        async with call.hub.sources.git_clients, aclosing(program):
            # Git reports a bad request, such as an unknown commit, in its own output.
            with suppress(git_program.GitFailed):
                async for chunk in program:
                    if head is not None:  # skip the CGI headers
                        head, end, chunk = (head + chunk).partition(b"\r\n\r\n")
                        head = None if end else head
                    if chunk:
                        yield chunk

    kind = "advertisement" if path == LIST_REFS else "result"
    headers = {
        "Content-Type": f"application/x-git-upload-pack-{kind}",
        "Cache-Control": "no-store",
        "X-Content-Type-Options": "nosniff",
    }
    return blobs.Streamed(200, headers, output())


@routes.get("/sources/-/gitconfig", allow=READER)
@routes.put("/sources/-/gitconfig", allow=READER)
async def git_configuration(call: Call) -> StreamResponse:
    """Return the Git settings. With a lock file as the body, first fetch its repositories."""
    failed = await _fetch_locked(call) if call.request.method == "PUT" else {}
    urls = await table_scans.read_in_thread(call.hub.store, git_settings.rewritten_urls)
    urls = [url for url in urls if url.partition("://")[2].removesuffix(".git") not in failed]
    notes = "".join(f"# {each}\n" for each in failed.values())
    return _text(notes + git_settings.render(call.hub.url, urls))


async def _fetch_locked(call: Call) -> dict[str, str]:
    """Fetch a lock file's Git dependencies. Returns the reason for each location that fails."""
    lock = await projects_locks.parse(await projects_locks.receive(call))
    urls: dict[tuple[OutboundUrl, str], None] = {}
    for each in lock.external:
        with suppress(Malformed):
            if (url := outbound_url.parse(each.url or "")).without_git().segments:
                urls[url, each.commit or ""] = None
    if len(urls) > LOCKED_REPOSITORIES_MAX:
        raise BadRequest(f"The lock file has over {LOCKED_REPOSITORIES_MAX} Git dependencies.")
    repositories = call.hub.sources.repositories

    async def lacks(row: SourceRepository, commit: str) -> bool:
        return bool(COMMIT.fullmatch(commit)) and not await repositories.has_commit(row, commit)

    async def fetch(url: OutboundUrl, commit: str) -> str | None:
        try:
            async with asyncio.timeout(CLIENT_WAIT_S):
                row = repositories.cached(url)
                if row is None or await lacks(row, commit):
                    row = await repositories.refresh(url)
                # Only administrators fetch by ID: a forge also serves the commits of every fork.
                if await lacks(row, commit):
                    return (
                        f"{url.location} is not mirrored: the hub lacks the commit {commit}. "
                        "An administrator can fetch it: hexhub mirror add --lock FILE"
                    )
            await repositories.note_spelling(row, url)
        except (StillFetching, TimeoutError):
            raise StillFetching from None
        except NotAllowed as error:
            return str(error)
        except HubError as error:
            return " ".join(f"{url.location} is not mirrored: {error}".split())
        except ClusterError:
            if not call.hub.node.cut_off:  # curl's retries outlast an election
                raise
            return f"{url.location} is not mirrored: the cluster has no leader"
        return None

    reasons = zip(urls, await asyncio.gather(*starmap(fetch, urls)), strict=True)
    return {url.without_git().location: why for (url, _), why in reasons if why}


def _text(text: str) -> Response:
    return Response(
        text=text, headers={"Cache-Control": "no-store", "X-Content-Type-Options": "nosniff"}
    )


# NIFs and tools


@cache
def _installer() -> str:
    return (files("hexhub.mirror.sources") / "install.exs").read_text("utf-8")


@routes.get("/sources/-/install.exs", allow=ANYONE)
async def installer(call: Call) -> StreamResponse:
    """Serve the Elixir script that installs a project's NIFs and tools."""
    literal = json.dumps(call.hub.url).replace("#", "\\#")
    return _text(_installer().replace('"HUB_URL"', literal))


async def _package_nifs(call: Call) -> PackageNifs:
    name, version = call.path["name"], call.path["version"]
    hosted = archives.may_read_hosted(call)
    return await source_content.package_nifs(call.hub, name, version, may_read_hosted=hosted)


def _platform(call: Call) -> str:
    if (platform := call.path["platform"]) not in build_downloads.PLATFORMS:
        raise NotFound(f"The platforms are {', '.join(build_downloads.PLATFORMS)}.")
    return platform


@routes.get("/sources/-/platforms/{platform}/nifs/{name}/{version}", allow=READER)
async def list_nifs(call: Call) -> StreamResponse:
    """List a release's NIF archives for a platform, each after the library that loads it."""
    platform = _platform(call)
    nifs = (await _package_nifs(call)).for_platform(platform)
    return _text("".join(f"{each.library} {each.file}\n" for each in nifs))


@routes.get("/sources/-/nifs/{name}/{version}/{file}", allow=READER)
async def nif(call: Call) -> StreamResponse:
    """Serve a NIF archive, verified against the checksum file in its release."""
    package = await _package_nifs(call)
    if (wanted := package.nifs.get(call.path["file"])) is None:
        raise NotFound("The release's checksum file does not list this archive.")
    return await _send(call, await call.hub.sources.nif(package, wanted))


@routes.get("/sources/-/platforms/{platform}/tools/{tool}/{version}", allow=READER)
async def tool(call: Call) -> StreamResponse:
    """Serve a tool's download for a platform."""
    try:
        url = build_downloads.tool_url(call.path["tool"], call.path["version"], _platform(call))
    except Malformed as error:
        raise NotFound(str(error)) from None
    return await _serve_file(call, url)
