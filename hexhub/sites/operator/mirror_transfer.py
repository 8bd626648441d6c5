"""Operator routes that fill the mirror cache or copy it: prefetch, export and import."""

from __future__ import annotations

from dataclasses import asdict
from datetime import UTC, datetime

from aiohttp.web import StreamResponse

from hexhub.errors import (
    BadUpstreamResponse,
    Invalid,
    Malformed,
    NotFound,
    TooLarge,
)
from hexhub.formats import resource_path
from hexhub.formats.version import Version
from hexhub.http import bodies, parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.mirror import cache_export, prefetch
from hexhub.mirror.prefetch import FileResult
from hexhub.mirror.upstream import Fetched
from hexhub.schema import UpstreamRemoval
from hexhub.sites.operator.mirror import UPSTREAM, require_mirror
from hexhub.sites.operator.paging import table_response
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_pipeline,
    require_unrevoked,
)
from hexhub.sites.operator.specs import Spec

routes = Routes(operator_pipeline)


@routes.post("/mirror/fetch", allow=WRITE)
@Spec(query=UPSTREAM, body={"name": str, "version": str, "checksum": str | None, "docs": bool})
async def fetch(call: Call) -> StreamResponse:
    """Prefetch a release's registry entry, tarball and optional docs, with a result for each."""
    mirror, (name, version) = require_mirror(call), _release(call)
    checksum, docs = str(call.body.get("checksum") or ""), parameters.flag(call, "docs")
    results = await prefetch.fetch_release(mirror, name, version, checksum or None, docs=docs)
    return json_response([asdict(each) for each in results])


@routes.post("/mirror/lists", allow=WRITE)
@Spec(query=UPSTREAM)
async def fetch_lists(call: Call) -> StreamResponse:
    """Prefetch the upstream's `names` and `versions` into the cache, with a result for each."""
    results = await prefetch.fetch_lists(require_mirror(call))
    return json_response([asdict(each) for each in results])


@routes.post("/mirror/resolve", allow=WRITE)
@Spec(query=UPSTREAM, body={"name": str, "requirement": str | None})
async def resolve(call: Call) -> StreamResponse:
    """Select the highest compatible versions of a package and its dependencies."""
    name, requirement = str(call.body.get("name")), str(call.body.get("requirement") or "")
    try:
        found = await prefetch.resolve(require_mirror(call), name, requirement or None)
    except Malformed as error:
        raise Invalid({"requirement": str(error)}) from None
    return json_response([{"name": name, "version": version} for name, version in found.items()])


@routes.post("/mirror/refresh", allow=WRITE)
@Spec(query=UPSTREAM, body={"path": str})
async def refresh(call: Call) -> StreamResponse:
    """Revalidate a cached file with the upstream, and report whether it is current."""
    mirror, path = require_mirror(call), str(call.body.get("path"))
    if mirror.copies.get(path) is None:
        return json_response(asdict(FileResult(path, "obsolete", "it is no longer cached")))
    return json_response(asdict(await cache_export.refresh(mirror, path)))


@routes.post("/mirror/bring", allow=WRITE)
@Spec(
    query={"path": str, "at": str, "etag": str | None, "superseded": bool} | UPSTREAM,
    upload=True,
    audit=True,
)
async def import_file(call: Call) -> StreamResponse:
    """Import a file into the cache, verifying it like an upstream download.

    `superseded` states that the hub has a newer copy of the list with this file's checksum, so a
    mismatch is expected.
    """
    mirror, path = require_mirror(call), str(call.query.get("path"))
    at, resource = parse_time(call.query.get("at")), resource_path.parse(path)
    if resource is not None and resource.name and mirror.names.withheld_among([resource.name]):
        why = "its name is hosted or reserved on this hub"
        return json_response(asdict(FileResult(path, "skipped", why)))
    try:
        size_max = (await mirror.cache_policy(path)).size_max
        async with call.hub.files.spool.take(bodies.stream(call.request), size_max) as spooled:
            require_unrevoked(call)
            fetched = Fetched.large(spooled, call.query.get("etag"))
            result = await mirror.imports.add_file(path, fetched, at)
    except TooLarge:
        raise Invalid({"path": f"{path} has more than {size_max} bytes"}) from None
    except (NotFound, BadUpstreamResponse):
        if not parameters.flag(call, "superseded"):
            raise
        result = FileResult(path, "superseded", "it does not match this hub's newer checksums")
    await mirror.verified.removals.flush()
    return json_response(asdict(result))


@routes.get("/mirror/removed", allow=READ)
@Spec(query={"after": str | None} | UPSTREAM, paginated=True)
async def list_removals(call: Call) -> StreamResponse:
    """List the releases that the upstream removed, and when that was last confirmed."""
    return await table_response(
        call,
        UpstreamRemoval,
        lambda _, row: {"name": row.package, "version": row.version, "at": row.confirmed_at},
        require_mirror(call).verified.removals.upstream,
    )


@routes.post("/mirror/removed", allow=WRITE)
@Spec(query=UPSTREAM, body={"name": str, "version": str, "at": str}, audit=True)
async def import_removal(call: Call) -> StreamResponse:
    """Import a removal. A registry entry that was validated later takes precedence."""
    mirror, (name, version) = require_mirror(call), _release(call)
    path, at = f"tarballs/{name}-{version}.tar", parse_time(call.body.get("at"))
    resource = resource_path.parse(path)
    if resource is None or resource.name != name:
        raise Invalid({"name": "is not a package name"})
    if not await mirror.imports.add_removal(name, version, at):
        return json_response(asdict(FileResult(path, "superseded", "it is listed again")))
    await mirror.verified.removals.flush()
    return json_response(asdict(FileResult(path, "removed", "the upstream removed it")))


def _release(call: Call) -> tuple[str, str]:
    name, version = call.body.get("name"), call.body.get("version")
    if not isinstance(name, str) or not isinstance(version, str):
        raise Invalid({"name": "name and version are required"})
    try:
        Version.parse(version)
    except Malformed as error:
        raise Invalid({"version": str(error)}) from None
    return name, version


def parse_time(text: object) -> datetime:
    """Parse the `at` parameter of an import. Raises Invalid."""
    try:
        at = datetime.fromisoformat(str(text))
    except ValueError:
        raise Invalid({"at": "must be a time"}) from None
    if at.tzinfo is None:
        raise Invalid({"at": "must have a time zone"})
    if not 1970 <= at.year < 9999:
        raise Invalid({"at": "is out of range"})
    return at.astimezone(UTC)
