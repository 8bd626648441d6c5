"""Serves each hosted package as a read-only Git remote, for Gleam (docs/contributing/protocol/git.md).

Responses are never cached, and every request checks access and rules again.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence

from aiohttp.web import Response, StreamResponse

from cluster import ClusterError, View
from hexhub.derived import time_slices
from hexhub.domain.accounts import permissions
from hexhub.domain.catalog import packages
from hexhub.errors import (
    BadRequest,
    Forbidden,
    HubError,
    Malformed,
    NotFound,
    TooLarge,
    Unauthenticated,
)
from hexhub.formats.configuration.rate_limits import READ
from hexhub.formats.git import git_protocol
from hexhub.formats.git.git_protocol import FetchRequest
from hexhub.formats.packages.version import sort_key
from hexhub.http import auth, bodies, download_history, responses
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.http.routes import Access, Handler, Routes
from hexhub.schema import PUBLIC, Downloads, Release
from hexhub.services.repositories.git_remotes import Commits
from hexhub.sites.shared.catalog import git_releases
from hexhub.sites.shared.content import archives

READER = Access("who may fetch from the repository")
REMOTE = "/git/{repository}/{name}"
NOT_FOUND = "The package does not exist, or this API key cannot fetch it."
READ_ONLY = "This Git remote is read-only. Publish a release with `hexhub publish`."


async def _git(call: Call, handler: Handler) -> StreamResponse:
    try:
        await _authorize(call)
        return await handler(call)
    except (HubError, ClusterError) as error:
        return responses.error_text(call, error)


async def _authorize(call: Call) -> None:
    """Check access before any package lookup. Git sends credentials only after a 401."""
    repository = archives.repository(call)
    if call.hub.anonymous.reads(repository):
        return
    if auth.header(call) is None:
        raise Unauthenticated("Authentication required. Use an API key as the password.")
    await auth.sync_permissions(call)
    call.actor = await auth.repository_actor(call)
    with call.hub.store.view() as view:
        if not (
            permissions.may_fetch_public(call.actor)
            if repository == PUBLIC
            else permissions.may_fetch(
                view, call.actor, repository, call.path["name"].removesuffix(".git")
            )
        ):
            raise NotFound(NOT_FOUND)  # a 401 would make Git erase a valid stored key


routes = Routes(_git, group=READ)


@routes.get(f"{REMOTE}/info/refs", allow=READER)
async def list_refs(call: Call) -> StreamResponse:
    """List a Git branch and a tag for each release that may be fetched."""
    service = call.query.get("service")
    if service == "git-receive-pack":
        raise Forbidden(READ_ONLY)
    if service != "git-upload-pack":
        raise Forbidden("Only Git's smart HTTP protocol is supported.")
    commits = await _permitted_commits(call)
    if commits is None:
        raise NotFound(NOT_FOUND)
    if not commits.releases:
        commits.require_complete()
    if commits.damaged:
        # Without a quorum, the tarball may be intact on the members that are unreachable.
        await call.hub.store.barrier()
    # A damaged latest release leaves no HEAD, so that no clone gets an older one instead.
    releases = [*commits.releases.values(), *commits.damaged]
    if commits.damaged:
        releases.sort(key=lambda each: sort_key(each.version), reverse=True)
    latest = packages.latest(releases)
    ids = {release.version: id for id, release in commits.releases.items()}
    body = await asyncio.to_thread(git_protocol.advertise, ids, latest.version if latest else None)
    return Response(body=body, headers=_headers("advertisement"))


@routes.post(f"{REMOTE}/git-upload-pack", allow=READER)
async def upload_pack(call: Call) -> StreamResponse:
    """Send the Git objects of the requested releases."""
    request = await _read_request(call)
    commits = await _permitted_commits(call) or Commits({}, [])
    if not request.wants <= commits.releases.keys():
        await call.hub.store.barrier()  # the ref list may come from a node that is ahead
        commits = await _permitted_commits(call) or Commits({}, [])
    if unknown := request.wants - commits.releases.keys():
        commits.require_complete()
        return _refuse(f"{min(unknown)} is not an available release of this package")
    if not (request.done and request.wants):
        return Response(body=request.acknowledge(), headers=_headers("result"))
    releases = [release for id, release in commits.releases.items() if id in request.wants]
    try:
        packfile = await call.hub.files.git.packfile(releases)
    except TooLarge as error:
        return _refuse(str(error))
    await _record_fetch(call, releases)
    return Streamed(200, _headers("result"), _frame(request, packfile))


@routes.post(f"{REMOTE}/git-receive-pack", allow=READER)
async def receive_pack(call: Call) -> StreamResponse:
    """Refuse a Git push."""
    raise Forbidden(READ_ONLY)


async def _permitted_commits(call: Call) -> Commits | None:
    key = archives.repository(call), call.path["name"].removesuffix(".git")
    releases = await asyncio.to_thread(git_releases.permitted, call.hub, call.viewer, *key)
    return None if releases is None else await call.hub.files.git.commits(releases)


async def _read_request(call: Call) -> FetchRequest:
    body = await bodies.read_file(call, git_protocol.REQUEST_SIZE_MAX)
    gzipped = call.request.headers.get("Content-Encoding", "").lower() in ("gzip", "x-gzip")
    try:
        return await bodies.decode_in_thread(
            lambda data: git_protocol.parse_request(data, gzipped=gzipped), body
        )
    except Malformed as error:
        raise BadRequest(f"Invalid Git request: {error}") from None


async def _record_fetch(call: Call, releases: Sequence[Release]) -> None:
    """Count one download, for the latest release sent.

    The client may check out any of the others, so a count of zero marks them as in use. That
    includes pre-releases: retention would otherwise delete one that a project pins and builds daily.
    """
    hub, today = call.hub, call.now.date().isoformat()
    hub.counters.download(packages.latest(releases) or releases[0], call.now)
    versions = [release.version for release in releases]
    download_history.record(call, releases[0].repository, releases[0].package, versions)

    def mark(view: View, release: Release) -> None:
        key = release.repository, release.package, release.version
        if view.get(Downloads, *key, today) is None:
            hub.counters.downloads(*key, call.now, 0)

    await time_slices.read(hub.store, releases, mark)


async def _frame(request: FetchRequest, packfile: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    yield request.acknowledge()
    async for chunk in packfile:
        yield request.frame(chunk)
    if request.side_band:
        yield git_protocol.FLUSH


def _refuse(message: str) -> Response:
    """Return an error packet, because Git does not print the body of a failed POST."""
    return Response(body=git_protocol.packet(f"ERR {message}".encode()), headers=_headers("result"))


def _headers(kind: str) -> dict[str, str]:
    return {"Content-Type": f"application/x-git-upload-pack-{kind}", "Cache-Control": "no-store"}
