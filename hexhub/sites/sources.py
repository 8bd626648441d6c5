"""Serves Git repositories, files, NIFs and tools from allowed sources (docs/allowed-sources.md)."""

from __future__ import annotations

import asyncio
import json
from contextlib import suppress
from functools import cache, partial
from importlib.resources import files

from aiohttp.web import Response, StreamResponse

from cluster import ClusterError, View
from hexhub.derived import invalidation, table_scans
from hexhub.domain.accounts import permissions, viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.operations.sources import NotAllowed, inaccessible_repositories, require_allowed
from hexhub.errors import (
    BadRequest,
    Forbidden,
    HubError,
    Malformed,
    NotFound,
    Unauthenticated,
    Unreachable,
)
from hexhub.formats.configuration.rate_limits import READ
from hexhub.formats.dependencies import build_downloads
from hexhub.formats.dependencies.build_downloads import DownloadPlan
from hexhub.formats.dependencies.lockfile import Lock
from hexhub.formats.git import git_protocol
from hexhub.formats.network import outbound_url, time_budgets
from hexhub.formats.network.outbound_url import OutboundUrl
from hexhub.http import auth, blobs, bodies, responses
from hexhub.http.call import Call
from hexhub.http.client_url import client_url
from hexhub.http.response_cache.terms import CacheTerms
from hexhub.http.routes import Access, Handler, Routes
from hexhub.mirror.sources import git_settings
from hexhub.mirror.sources.downloads import CLIENT_WAIT_S, StillFetching
from hexhub.mirror.sources.git_server import GitRequest
from hexhub.mirror.sources.origin import NeedsCredentials
from hexhub.mirror.sources.repositories import COMMIT
from hexhub.schema import PUBLIC, SourceFile, SourceRepository
from hexhub.sites import repo_mirror
from hexhub.sites.shared.administration import source_content
from hexhub.sites.shared.projects import projects_locks

READER = Access("who may read the mirror")
ANYONE = Access("anyone")

LIST_REFS, UPLOAD_PACK = "/info/refs", "/git-upload-pack"
LFS = ".git/info/lfs/"
STALE = "-/STALE-COPY-of-a-private-or-deleted-repository/"
"""Git prints the target of a redirect as a warning. A fetch without new commits has no other
way to show a message."""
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
        async with asyncio.timeout(time_budgets.SOURCES.wait_s):
            return await handler(call)
    except (HubError, ClusterError) as error:
        return responses.error_text(call, error)
    except TimeoutError:
        return responses.error_text(call, StillFetching())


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
    location = call.path["location"].removeprefix(STALE)
    if LFS in location:
        return await _redirect_lfs(call, location)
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
        row = await repositories.get(url)
        is_warned = call.path["location"].startswith(STALE)
        if row.inaccessible_since and not is_warned:
            return _redirect(302, f"/sources/{STALE}{url.location}{LIST_REFS}?service={service}")
        return await _git_response(call, row, None)
    except NeedsCredentials:
        # Also without a rule, because a client's settings outlast the repository's eviction.
        return await _redirect_to_origin(call, 302, url, LIST_REFS)
    except (Forbidden, NotFound, Unreachable) as error:
        if (rule := await _rule_for(call, url)) is None:
            raise
        is_named = rule[1].removesuffix(".git") == url.without_git().location
        if is_named and isinstance(error, Unreachable):
            raise
        return _redirect(302, f"{rule[0]}://{url.location}{LIST_REFS}?service={service}")


async def _rule_for(call: Call, url: OutboundUrl) -> tuple[str, str] | None:
    find = partial(git_settings.rewritten_origin, location=url.location)
    return await table_scans.read_in_thread(call.hub.store, find)


def _redirect(status: int, target: str) -> Response:
    return Response(status=status, headers={"Location": target, "Cache-Control": "no-store"})


@routes.post("/sources/{location*}", allow=READER)
async def upload_pack(call: Call) -> StreamResponse:
    """Send the objects of a Git repository."""
    location = call.path["location"].removeprefix(STALE)
    repositories = call.hub.sources.repositories
    if LFS in location:
        return await _redirect_lfs(call, location)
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
    return await _git_response(call, row, body)


async def _redirect_lfs(call: Call, location: str) -> Response:
    """git-lfs derives its URL from the rewritten one, but the hub stores no LFS objects."""
    return await _redirect_to_origin(call, 307, _parse(location))


async def _redirect_to_origin(
    call: Call, status: int, url: OutboundUrl, path: str = ""
) -> Response:
    try:
        with call.hub.store.view() as view:
            scheme = require_allowed(view, url).scheme
    except NotAllowed:
        if (rule := await _rule_for(call, url)) is None:
            raise
        scheme = rule[0]
    query = call.request.rel_url.raw_query_string
    return _redirect(status, f"{scheme}://{url.location}{path}{'?' if query else ''}{query}")


async def _git_response(call: Call, row: SourceRepository, body: bytes | None) -> StreamResponse:
    sources, request = call.hub.sources, GitRequest(call.request.headers, body)
    folder, origin = await sources.repositories.open(row), sources.repositories.origin_of(row)
    kind = "advertisement" if body is None else "result"
    headers = {
        "Content-Type": f"application/x-git-upload-pack-{kind}",
        "Cache-Control": "no-store",
        "X-Content-Type-Options": "nosniff",
    }
    return blobs.Streamed(200, headers, sources.git_server.respond(row, folder, origin, request))


@routes.get("/sources/-/gitconfig", allow=READER)
@routes.put("/sources/-/gitconfig", allow=READER)
async def git_configuration(call: Call) -> StreamResponse:
    """Return the Git settings. With a lock file as the body, first fetch its repositories."""
    body = await projects_locks.receive(call) if call.request.method == "PUT" else None
    reasons = {} if body is None else await _fetch_locked(call, await projects_locks.parse(body))
    urls = await table_scans.read_in_thread(call.hub.store, git_settings.rewritten_urls)
    notes = "".join(f"# {each}\n" for each in dict.fromkeys(reasons.values()) if each)
    locked = {text: why is None for text, why in reasons.items()}
    rules = await asyncio.to_thread(
        git_settings.render, client_url(call), urls, locked, body or b""
    )
    return _text(await _stale_warnings(call, locked) + notes + rules)


async def _stale_warnings(call: Call, locked: dict[str, bool]) -> str:
    """Return a comment for each locked repository that is served stale. The setup script prints it."""
    served = {outbound_url.parse(text).without_git().location for text in locked if locked[text]}
    if not served:
        return ""
    return "".join(
        f"# warning: {row.url} is now private or deleted. The hub serves its last public state.\n"
        for row in await table_scans.read_in_thread(call.hub.store, inaccessible_repositories)
        if row.location in served
    )


def _locked_repositories(
    view: View, lock: Lock
) -> tuple[dict[tuple[str, str], OutboundUrl], dict[str, str | None]]:
    """Return the allowed repositories by spelling and commit, and the refusal for each other."""
    allowed, refused = {}, dict[str, str | None]()
    for each in lock.external:
        if each.url is not None and (url := git_settings.parse_locked(each.url)) is not None:
            try:
                require_allowed(view, url)
            except NotAllowed as error:
                refused[each.url] = str(error)
            else:
                allowed[each.url, each.commit or ""] = url
    return allowed, refused


async def _fetch_locked(call: Call, lock: Lock) -> dict[str, str | None]:
    """Fetch a lock file's Git dependencies. Returns each URL, with the reason if it fails."""
    select = partial(_locked_repositories, lock=lock)
    urls, reasons = await table_scans.read_in_thread(call.hub.store, select)
    if len(urls) > LOCKED_REPOSITORIES_MAX:
        raise BadRequest(
            f"The lock file has over {LOCKED_REPOSITORIES_MAX} Git dependencies from allowed "
            "sources. Run hexhub mirror add --lock FILE, and request the settings without it."
        )
    repositories = call.hub.sources.repositories

    async def lacks(row: SourceRepository, commit: str) -> bool:
        return bool(COMMIT.fullmatch(commit)) and not await repositories.has_commit(row, commit)

    async def fetch(url: OutboundUrl, commit: str) -> str | None:
        try:
            async with asyncio.timeout(CLIENT_WAIT_S):
                row = repositories.cached(url)
                if row is None or await lacks(row, commit):
                    row = await repositories.refresh(url)
                # Only administrators store a commit by ID: a forge also serves the commits of every fork.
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

    fetched = await asyncio.gather(*(fetch(url, commit) for (_, commit), url in urls.items()))
    for (text, _), why in zip(urls, fetched, strict=True):
        reasons[text] = reasons.get(text) or why
    return reasons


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
    literal = json.dumps(client_url(call)).replace("#", "\\#")
    return _text(_installer().replace('"HUB_URL"', literal))


async def _plan(call: Call) -> DownloadPlan:
    """With `git`, the version is a commit of that repository."""
    name, version = call.path["name"], call.path["version"]
    if text := call.query.get("git"):
        if (url := git_settings.parse_locked(text)) is None:
            raise NotFound("Only repositories with an HTTP or HTTPS URL are mirrored.")
        return await call.hub.sources.plan_commit(url, version, call.query.get("directory", ""))
    repository, name = source_content.parse_package(call.hub, name)
    viewer = call.viewer if repository == PUBLIC else await _require_fetch(call, repository, name)
    return await source_content.plan_release(call.hub, viewer, repository, name, version)


async def _require_fetch(call: Call, repository: str, name: str) -> Viewer:
    """Raise NotFound, as for an unknown repository, unless the caller may download the package."""
    if auth.header(call) is None:
        raise NotFound
    await auth.sync_permissions(call)
    actor = await auth.repository_actor(call)
    with call.hub.store.view() as view:
        if not permissions.may_fetch(view, actor, repository, name):
            raise NotFound
    return viewers.authenticated(actor)


def _platform(call: Call) -> str:
    if (platform := call.path["platform"]) not in build_downloads.PLATFORMS:
        raise NotFound(f"The platforms are {', '.join(build_downloads.PLATFORMS)}.")
    return platform


@routes.get("/sources/-/platforms/{platform}/nifs/{name}/{version}", allow=READER)
async def list_nifs(call: Call) -> StreamResponse:
    """List a release's NIF archives for a platform, each after the library that loads it."""
    platform = _platform(call)
    nifs = (await _plan(call)).for_platform(platform)
    return _text("".join(f"{each.library} {each.file}\n" for each in nifs))


@routes.get("/sources/-/nifs/{name}/{version}/{file}", allow=READER)
async def nif(call: Call) -> StreamResponse:
    """Serve a NIF archive, verified against the checksum file in its release."""
    package = await _plan(call)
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
