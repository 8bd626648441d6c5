"""Operator routes that fill the mirror cache or copy it: prefetch, export and import."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from datetime import UTC, datetime
from itertools import groupby
from typing import cast

import msgspec

from cluster import ClusterError
from hexhub.errors import (
    BadUpstreamResponse,
    Invalid,
    Malformed,
    NotFound,
    SignatureFailure,
    TooLarge,
)
from hexhub.formats.packages.version import Version
from hexhub.formats.repository import resource_path
from hexhub.formats.repository.key_chain import ChainError
from hexhub.http import bodies
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.operator_tasks import cache_export, prefetch
from hexhub.mirror.signatures import advice
from hexhub.mirror.signatures.trust import Waivers
from hexhub.mirror.signatures.verification import RolledBack
from hexhub.mirror.transfers.file_result import FileResult, describe_rejection
from hexhub.schema import PUBLIC, ReleaseFacts, UpstreamRemoval
from hexhub.sites.operator.framework.paging import table_page
from hexhub.sites.operator.framework.pipeline import (
    READ,
    WRITE,
    caching_pipeline,
    require_unrevoked,
)
from hexhub.sites.operator.framework.specs import Query, Scope, Spec
from hexhub.sites.operator.mirroring.mirror import FILE_RESULT, UPSTREAM, require_mirror

routes = Routes(caching_pipeline)


FACTS_MAX = 100


@routes.post("/mirror/fetch", allow=WRITE)
@Spec(idempotent=True, returns=[FILE_RESULT], query=UPSTREAM)
async def fetch(call: Call, *, name: str, version: str, checksum: str | None, docs: bool) -> object:
    """Prefetch a release's registry entry, tarball and optional docs, with a result for each."""
    mirror = require_mirror(call)
    _check_version(version)
    results = await prefetch.fetch_release(mirror, name, version, checksum or None, docs=docs)
    return [each.as_json() for each in results]


@routes.post("/mirror/lists", allow=WRITE)
@Spec(idempotent=True, returns=[FILE_RESULT], query=UPSTREAM, may_be_empty=("upstream",))
async def fetch_lists(call: Call) -> object:
    """Prefetch the upstream's `names` and `versions` into the cache, with a result for each."""
    results = await prefetch.fetch_lists(require_mirror(call))
    return [each.as_json() for each in results]


@routes.post("/mirror/elixir-docs", allow=WRITE)
@Spec(idempotent=True, returns=[FILE_RESULT])
async def fetch_elixir_docs(call: Call) -> object:
    """Prefetch the documentation of the newest stable Elixir, with a result for each file."""
    results = await prefetch.fetch_elixir_docs(require_mirror(call, PUBLIC))
    return [each.as_json() for each in results]


@routes.post("/mirror/resolve", allow=WRITE)
@Spec(idempotent=True, returns="[{name: str, version: str}]", query=UPSTREAM)
async def resolve(call: Call, *, name: str, requirement: str | None) -> object:
    """Select the highest compatible versions of a package and its dependencies."""
    try:
        found = await prefetch.resolve(require_mirror(call), name, requirement or None)
    except Malformed as error:
        raise Invalid({"requirement": str(error)}) from None
    return [{"name": name, "version": version} for name, version in found.items()]


@routes.post("/mirror/refresh", allow=WRITE)
@Spec(scope=Scope.NODE_STATE, idempotent=True, returns=FILE_RESULT, query=UPSTREAM)
async def refresh(call: Call, *, path: str) -> object:
    """Revalidate a cached file with the upstream, and report whether it is current.

    An evicted registry entry is fetched again if its package has cached tarballs.
    """
    mirror = require_mirror(call)
    entry = resource_path.parse(path) if path.startswith("packages/") else None
    if mirror.cached.get(path) is None and not (entry and mirror.cached.tarballs(entry.name)):
        return FileResult(path, "obsolete", "it is no longer cached").as_json()
    return (await cache_export.refresh(mirror, path)).as_json()


@routes.post("/mirror/bring", allow=WRITE)
@Spec(
    scope=Scope.NODE_STATE,
    idempotent=True,
    returns=FILE_RESULT,
    query=UPSTREAM,
    upload=True,
    audit=True,
)
async def import_file(
    call: Call,
    *,
    path: Query[str],
    at: Query[str],
    since: Query[str | None],
    etag: Query[str | None],
    superseded: Query[bool],
    allow_rsa: Query[bool],
    trust_tls: Query[bool],
) -> object:
    """Import a file into the cache, verifying it like an upstream download.

    `superseded` states that the hub has a newer copy of the list with this file's checksum, so a
    mismatch is expected. `since` is when the exporting hub downloaded the file. With `allow_rsa`,
    the RSA signature can replace that of the key chain. With `trust_tls`, the file needs neither.
    """
    mirror = require_mirror(call)
    fetched_at, resource = parse_time(at), resource_path.parse(path)
    since_time = None if since is None else parse_time(since)
    if resource is not None and resource.name and mirror.names.withheld_among([resource.name]):
        why = "its name is hosted or reserved on this hub"
        return FileResult(path, "skipped", why).as_json()
    try:
        size_max = (await mirror.imports.policy_of(path)).size_max
        async with call.hub.files.spool.take(bodies.stream(call.request), size_max) as spooled:
            require_unrevoked(call)
            fetched, waivers = Fetched.large(spooled, etag), Waivers(allow_rsa, trust_tls)
            result = await mirror.imports.add_file(path, fetched, fetched_at, since_time, waivers)
    except TooLarge:
        raise Invalid({"path": f"{path} has more than {size_max} bytes"}) from None
    except (RolledBack, SignatureFailure) as error:
        option = "" if mirror.is_public else f" --upstream {mirror.upstream.name}"
        kind = RolledBack if isinstance(error, RolledBack) else BadUpstreamResponse
        raise kind(describe_rejection(error, path, option)) from None
    except (NotFound, BadUpstreamResponse):
        if not superseded:
            raise
        result = FileResult(path, "superseded", "it does not match this hub's newer checksums")
    await mirror.imports.commit()
    return result.as_json()


class ExportedLists(msgspec.Struct):
    """The two files, in base64."""

    intermediate: bytes
    signing: bytes


@routes.get("/mirror/key-lists", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns="{key_lists: object|null}", query=UPSTREAM)
async def export_key_lists(call: Call) -> object:
    """Return the upstream's verified key lists for an export, or null if the hub has none."""
    if (lists := require_mirror(call).trust.lists) is None:
        return {"key_lists": None}
    exported = ExportedLists(lists.intermediate.body, lists.signing.body)
    return {"key_lists": msgspec.to_builtins(exported)}


@routes.post("/mirror/key-lists", allow=WRITE)
@Spec(
    scope=Scope.NODE_STATE,
    idempotent=True,
    returns="{expires_at: int|null}",
    query=UPSTREAM,
    audit=True,
)
async def import_key_lists(call: Call, *, key_lists: dict[str, object]) -> object:
    """Verify an export's key lists, and store them unless the hub has newer ones.

    `expires_at` is when the lists in use expire, in Unix seconds. An upstream with a single key
    has none.
    """
    mirror = require_mirror(call)
    try:
        exported = msgspec.convert(key_lists, ExportedLists)
        await mirror.imports.add_key_lists(exported.intermediate, exported.signing)
    except msgspec.ValidationError as error:
        raise Invalid({"key_lists": str(error)}) from None
    except ChainError as error:
        cause = advice.describe(error, call.now.timestamp())
        step = "check that both hubs have the same root keys, and transfer a new export"
        raise Invalid({"key_lists": f"are invalid ({cause}): {step}"}) from None
    return {"expires_at": lists.expires_at if (lists := mirror.trust.lists) else None}


@routes.get("/mirror/removed", allow=READ)
@Spec(
    returns="[{name: str, version: str, at: time}]",
    query={"after": str | None} | UPSTREAM,
    paginated=True,
)
async def list_removals(call: Call) -> object:
    """List the releases that the upstream removed, and when that was last confirmed."""
    return await table_page(
        call,
        UpstreamRemoval,
        lambda _, row: {"name": row.package, "version": row.version, "at": row.confirmed_at},
        require_mirror(call).upstream.name,
    )


@routes.post("/mirror/removed", allow=WRITE)
@Spec(scope=Scope.NODE_STATE, idempotent=True, returns=FILE_RESULT, query=UPSTREAM, audit=True)
async def import_removal(call: Call, *, name: str, version: str, at: str) -> object:
    """Import a removal. A registry entry that was validated later takes precedence."""
    mirror = require_mirror(call)
    _check_version(version)
    path, removed_at = f"tarballs/{name}-{version}.tar", parse_time(at)
    resource = resource_path.parse(path)
    if resource is None or resource.name != name:
        raise Invalid({"name": "is not a package name"})
    if not await mirror.imports.add_removal(name, version, removed_at):
        return FileResult(path, "superseded", "it is listed again").as_json()
    await mirror.imports.commit()
    return FileResult(path, "removed", "the upstream removed it").as_json()


@routes.get("/mirror/facts", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns="""[{package: str, version: str, entry_at: time|null, flags: [object],
    listing: object|null, is_in_entry: bool}]""",
    query={"after": str | None} | UPSTREAM,
    paginated=True,
)
async def list_facts(call: Call) -> object:
    """List the advisories, security retirements and list entries recorded for upstream releases.

    With `is_in_entry`, the package's signed entry has the same facts.
    """
    mirror = require_mirror(call)
    with suppress(ClusterError):  # an export must work without a quorum
        await mirror.facts.flush()

    rows = await table_page(call, ReleaseFacts, lambda _, row: row, mirror.upstream.name)
    names, found = ("package", "version", "entry_at", "flags", "listing"), list[object]()
    for package, facts in groupby(cast("list[ReleaseFacts]", rows), lambda row: row.package):
        await asyncio.sleep(0)
        records = list(facts)
        is_exported = any(row.flags or row.listing for row in records)
        signed = await cache_export.signed_versions(mirror, package) if is_exported else set()
        found += (
            {name: msgspec.to_builtins(getattr(row, name)) for name in names}
            | {"is_in_entry": row.version in signed and not any(e.dropped_at for e in row.flags)}
            for row in records
        )
    return found


@routes.post("/mirror/facts", allow=WRITE)
@Spec(
    scope=Scope.NODE_STATE, idempotent=True, returns="{imported: int}", query=UPSTREAM, audit=True
)
async def import_facts(call: Call, *, facts: list[dict[str, object]]) -> object:
    """Merge the records that another hub listed. They cannot lift a flag of a signed entry."""
    mirror = require_mirror(call)
    if len(facts) > FACTS_MAX:
        raise Invalid({"facts": f"must be a list of at most {FACTS_MAX} records"})
    mirror.imports.add_facts([_parse_facts(each) for each in facts])
    await mirror.facts.flush()
    return {"imported": len(facts)}


def _parse_facts(given: object) -> ReleaseFacts:
    try:
        fields = msgspec.convert(given, dict[str, object])
        facts = msgspec.convert(fields | {"upstream": ""}, ReleaseFacts)
    except msgspec.ValidationError as error:
        raise Invalid({"facts": str(error)}) from None
    resource = resource_path.parse(f"tarballs/{facts.package}-{facts.version}.tar")
    if resource is None or resource.name != facts.package:
        raise Invalid({"facts": "a record has an invalid package name or version"})
    times = [facts.entry_at, *((facts.listing.since, facts.listing.at) if facts.listing else ())]
    for flag in facts.flags:
        times += [flag.seen_at, flag.dropped_at]
        if not 0 <= (flag.severity or 0) < 1 << 31 or not 0 <= (flag.cvss_score or 0) <= 10:
            raise Invalid({"facts": "an advisory has an invalid rating"})
    for at in filter(None, times):
        parse_time(at.isoformat())
    return facts


def _check_version(version: str) -> None:
    try:
        Version.parse(version)
    except Malformed as error:
        raise Invalid({"version": str(error)}) from None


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
