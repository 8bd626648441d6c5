"""Operator routes for allowed sources: the list, prefetch, eviction, export and import."""

from __future__ import annotations

from contextlib import suppress

from aiohttp.web import StreamResponse

from hexhub.derived import table_scans
from hexhub.domain.accounts import viewers
from hexhub.domain.operations import sources
from hexhub.errors import Invalid, Malformed, NotFound, RefusedByRule, TooLarge
from hexhub.formats.dependencies import build_downloads
from hexhub.formats.network import outbound_url
from hexhub.formats.network.outbound_url import OutboundUrl
from hexhub.http import blobs, bodies
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.mirror.sources import git_program, prefetch
from hexhub.mirror.sources.origin import SIZE_MAX
from hexhub.mirror.sources.repositories import Snapshot
from hexhub.mirror.transfers.file_result import FileResult
from hexhub.schema import AllowedSource
from hexhub.sites.operator.framework.pipeline import (
    READ,
    WRITE,
    caching_pipeline,
    operator_origin,
    require_unrevoked,
)
from hexhub.sites.operator.framework.specs import BYTES, Query, Scope, Spec
from hexhub.sites.operator.mirroring.mirror import FILE_RESULT
from hexhub.sites.operator.mirroring.mirror_transfer import parse_time
from hexhub.sites.shared.administration import source_content

routes = Routes(caching_pipeline)


def _serialize(row: AllowedSource) -> dict[str, object]:
    return {"url": row.url, "created_at": row.created_at}


def _text(call: Call, name: str) -> str:
    return str(call.parameter(name) or "")


def _url(call: Call) -> OutboundUrl:
    try:
        url = outbound_url.parse(_text(call, "url"))
    except Malformed as error:
        raise Invalid({"url": str(error)}) from None
    if not url.without_git().segments:
        raise Invalid({"url": "must have a path"})
    return url


@routes.get("/sources", allow=READ)
@Spec(
    returns="""{sources: [{url: str, created_at: time}], git_installed: bool,
    inaccessible: [{url: str, since: time}]}"""
)
async def list_sources(hub: Hub) -> object:
    """List the allowed sources, and whether this node has the git program.

    `inaccessible` has the served repositories that their origins report as private or deleted.
    """
    with hub.store.view() as view:
        rows = [_serialize(row) for row in view.scan(AllowedSource)]
    stale = await table_scans.read_in_thread(hub.store, sources.inaccessible_repositories)
    return {
        "sources": rows,
        "git_installed": git_program.is_installed(),
        "inaccessible": [{"url": row.url, "since": row.inaccessible_since} for row in stale],
    }


@routes.post("/sources", allow=WRITE)
@Spec(idempotent=True, returns="{url: str, created_at: time}")
async def allow(call: Call, *, url: str) -> object:
    """Allow a URL prefix."""
    row = await source_content.allow(call.hub, operator_origin(call), url)
    return _serialize(row)


@routes.post("/sources/remove", allow=WRITE)
@Spec(returns="{url: str, created_at: time}")
async def disallow(call: Call, *, url: str) -> object:
    """Remove an allowed source. Its content is retained, but no longer served."""
    location = sources.parse(url).location
    row = await call.hub.store.transact(sources.disallow, operator_origin(call), location, call.now)
    return _serialize(row)


@routes.get("/sources/content", allow=READ)
@Spec(
    returns="""[{url: str, kind: str, size: int, allowed: bool, stored: bool, fetched_at: time,
    sha256~: str, head~: str, shallow~: bool}]"""
)
async def list_content(call: Call) -> object:
    """List the stored Git repositories and files."""
    return await table_scans.read_in_thread(call.hub.store, source_content.list_content)


@routes.post("/sources/evict", allow=WRITE)
@Spec(returns="{evicted: int}")
async def evict(call: Call, *, url: str) -> object:
    """Delete the repositories, files and pins at or below a URL."""
    count = await source_content.evict(call.hub, operator_origin(call), url)
    return {"evicted": count}


@routes.post("/sources/fetch", allow=WRITE)
@Spec(
    scope=Scope.NODE_STATE,
    idempotent=True,
    returns=[FILE_RESULT],
    body={
        "url": str | None,
        "commit": str | None,
        "directory": str | None,
        "package": str | None,
        "tool": str | None,
        "version": str | None,
    },
    may_be_empty=("package",),
)
async def fetch(call: Call, *, submodules: bool | None, platforms: list[str] | None) -> object:
    """Prefetch a Git commit, a release's NIFs, or a tool. Repeat while a result is `pending`.

    `package` is `NAME`, or `REPOSITORY:NAME` for a private or vendor package.
    """
    hub, version, platforms = call.hub, _text(call, "version"), platforms or []
    if any(each not in build_downloads.PLATFORMS for each in platforms):
        raise Invalid({"platforms": f"must be among {', '.join(build_downloads.PLATFORMS)}"})
    results: list[FileResult] = []
    if text := _text(call, "package"):
        repository, name = source_content.parse_package(hub, text)
        with suppress(NotFound, RefusedByRule):  # prefetching the release reports these
            plan = await source_content.plan_release(
                hub, viewers.UNRESTRICTED, repository, name, version
            )
            results = await prefetch.fetch_plan(hub.sources, name, plan, platforms)
        if text != name:  # its NIFs may be private too
            results = list(map(prefetch.missing_as_external, results))
    elif tool := _text(call, "tool"):
        try:
            urls = {build_downloads.tool_url(tool, version, each): None for each in platforms}
        except Malformed as error:
            raise Invalid({"tool": str(error)}) from None
        results = [await prefetch.fetch_file(hub.sources, url) for url in urls]
    else:
        results = await prefetch.fetch_git_dependency(
            hub.sources,
            _text(call, "url"),
            _text(call, "commit"),
            platforms,
            directory=_text(call, "directory"),
            with_submodules=submodules is True,
        )
    return [each.as_json() for each in results]


@routes.get("/sources/bytes", allow=WRITE)
@Spec(query={"url": str}, produces=BYTES)
async def read(call: Call, *, kind: Query[str]) -> StreamResponse:
    """Return a stored file, or a stored repository as a Git bundle."""
    hub, url = call.hub, _url(call)
    if kind != "git":
        file = await hub.sources.files.get(url)
        return await blobs.serve(
            call.request, hub.storage, hub.files.small_blobs, file.checksum, {}
        )
    if (row := hub.sources.repositories.cached(url)) is None:
        raise NotFound(f"{url.location} is not cached")
    folder = await hub.sources.repositories.open(row)
    bundle = git_program.stream(folder, "bundle", "create", "-q", "-", "--branches", "--tags")
    return blobs.Streamed(200, {"Content-Type": BYTES}, bundle)


@routes.post("/sources/import", allow=WRITE)
@Spec(
    idempotent=True,
    returns=FILE_RESULT,
    query={"url": str, "sha256": str | None, "head": str | None},
    upload=True,
    audit=True,
)
async def import_content(
    call: Call, *, kind: Query[str], at: Query[str], shallow: Query[bool]
) -> object:
    """Import a file or a Git bundle that another hub exported. Its source must be allowed."""
    hub, url, chunks = call.hub, _url(call), bodies.stream(call.request)
    with hub.store.view() as view:
        if sources.find(view, url) is None:
            # As a 403, this would end the import of the remaining files.
            raise Invalid({"url": str(sources.NotAllowed(url))})
    if kind != "git":
        try:
            checksum = bytes.fromhex(_text(call, "sha256"))
        except ValueError:
            raise Invalid({"sha256": "must be hexadecimal"}) from None
        before = hub.sources.files.cached(url)
        is_new = await hub.sources.files.add(url, chunks, exported=checksum) != before
        return FileResult(url.url, "fetched" if is_new else "had").as_json()
    repositories = hub.sources.repositories
    snapshot = Snapshot(url, _text(call, "head"), parse_time(at), shallow)
    try:
        async with hub.files.spool.take(chunks, SIZE_MAX) as spooled:
            require_unrevoked(call)
            stored = repositories.cached(url)
            row = await repositories.import_bundle(snapshot, spooled.path.absolute())
    except TooLarge:
        raise Invalid({"url": f"exceeds the limit of {SIZE_MAX >> 20} MiB"}) from None
    await repositories.note_spelling(row, url)
    return FileResult(url.url, "had" if row == stored else "fetched").as_json()
