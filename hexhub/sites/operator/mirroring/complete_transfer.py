"""Operator routes that export and import a complete mirror's packages, in batches."""

from __future__ import annotations

import asyncio
from collections import Counter
from dataclasses import asdict

from aiohttp.web import Response, StreamResponse

from hexhub.derived import time_slices
from hexhub.domain.operations import mirror_transfers
from hexhub.errors import Invalid, Malformed, Unavailable
from hexhub.formats.repository import transfer_batch
from hexhub.http import bodies
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.mirror.operations import complete_export
from hexhub.schema import PUBLIC, MirrorTransfer
from hexhub.sites.operator.framework.pipeline import (
    READ,
    WRITE,
    caching_pipeline,
    require_unrevoked,
)
from hexhub.sites.operator.framework.specs import BYTES, Query, Scope, Spec
from hexhub.sites.operator.mirroring.mirror import (
    CACHED_FILE,
    FILE_RESULT,
    require_mirror,
    serialize_file,
)
from hexhub.sites.operator.mirroring.mirror_transfer import parse_time

routes = Routes(caching_pipeline)

TEXT_LENGTH_MAX = 1000


@routes.get("/mirror/transfer/files", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns={"files": [CACHED_FILE]})
async def list_other_files(call: Call) -> object:
    """List a complete mirror's files for an export, except its entries and tarballs."""
    mirror = require_mirror(call, PUBLIC)
    complete_export.require_exportable(mirror)
    rows = await complete_export.other_files(mirror)
    return {"files": await time_slices.gather(serialize_file(mirror, row) for row in rows)}


@routes.get("/mirror/transfer/packages", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns="{files: [{path: str, sha256: str, size: int, has_flags: bool}], last: str|null}",
)
async def list_packages(call: Call, *, after: Query[str | None]) -> object:
    """List the entries and tarballs of the packages `after` a name. `last` is null at the end."""
    rows, last = await complete_export.list_packages(require_mirror(call, PUBLIC), after or "")
    files = await time_slices.gather(
        {
            "path": row.path,
            "sha256": row.checksum.hex(),
            "size": row.size,
            "has_flags": complete_export.has_flags(row),
        }
        for row in rows
    )
    return {"files": files, "last": last}


@routes.post("/mirror/transfer/read", allow=WRITE)
@Spec(scope=Scope.NODE_STATE, idempotent=True, produces=BYTES)
async def read_batch(call: Call, *, paths: list[str], lists_at: str) -> StreamResponse:
    """Return these entries and tarballs as a batch of an export whose lists have that time."""
    mirror = require_mirror(call, PUBLIC)
    complete_export.require_connected(mirror)
    if len(paths) > transfer_batch.FILES_MAX:
        raise Invalid({"paths": f"must be a list of at most {transfer_batch.FILES_MAX} paths"})
    files = await complete_export.read_batch(mirror, call.hub.storage, paths, parse_time(lists_at))
    return Response(body=transfer_batch.encode(files), content_type=BYTES)


@routes.get("/mirror/transfer", allow=READ)
@Spec(returns="{created_at: time|null, summary: str|null, missing: [str]}")
async def show_state(hub: Hub) -> object:
    """Describe the newest imported export of a complete mirror, and name the `missing` ones."""
    with hub.store.view() as view:
        state = mirror_transfers.state(view)
    return {
        "created_at": state and state.newest.created_at,
        "summary": state and state.describe(hub.now()),
        "missing": state.missing if state else [],
    }


@routes.post("/mirror/transfer", allow=WRITE)
@Spec(idempotent=True, returns="{imported: int}", audit=True)
async def begin_import(
    call: Call,
    *,
    id: str,
    name: str,
    created_at: str,
    batches: int,
    base_id: str | None,
    base_name: str | None,
) -> object:
    """Record the import of a complete mirror's export. An earlier run `imported` some batches."""
    require_mirror(call, PUBLIC)
    texts = filter(None, (id, name, base_id, base_name))
    if not (id.isalnum() and len(id) <= 64 and 0 <= batches < 1 << 31) or any(
        len(each) > TEXT_LENGTH_MAX or not each.isprintable() for each in texts
    ):
        raise Invalid({"id": "the export's description is invalid"})
    transfer = MirrorTransfer(
        id=id,
        name=name,
        created_at=parse_time(created_at),
        batches=batches,
        base_id=base_id,
        base_name=base_name,
    )
    return {"imported": await call.hub.store.transact(mirror_transfers.begin, transfer)}


@routes.post("/mirror/transfer/batch", allow=WRITE)
@Spec(
    scope=Scope.NODE_STATE,
    idempotent=True,
    returns={"counts": "{'*': int}", "problems": [FILE_RESULT]},
    upload=True,
    audit=True,
)
async def import_batch(
    call: Call, *, id: Query[str], number: Query[str], trust_tls: Query[bool]
) -> object:
    """Verify and import a batch of an export. `problems` has the failed and the skipped files."""
    mirror = require_mirror(call, PUBLIC)
    if not (number.isdecimal() and len(number) < 10 and id.isalnum() and len(id) <= 64):
        raise Invalid({"number": "the batch's ID or number is invalid"})
    data = await bodies.read_file(call, transfer_batch.SIZE_MAX)
    require_unrevoked(call)
    try:
        files = await asyncio.to_thread(transfer_batch.decode, data)
    except Malformed as error:
        raise Invalid({"body": str(error)}) from None
    results = await mirror.imports.add_batch(files, trust_tls=trust_tls)
    await mirror.facts.flush()
    if not await mirror.flush():
        raise Unavailable("the cluster cannot write; run hexhub doctor, then import again")
    counts = Counter(each.status for each in results)
    if not counts["failed"]:
        await call.hub.store.transact(mirror_transfers.record_batch, id, int(number))
    problems = [asdict(each) for each in results if each.status in ("failed", "skipped")]
    return {"counts": counts, "problems": problems}
