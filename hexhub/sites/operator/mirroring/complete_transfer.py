"""Operator routes that export and import a complete mirror's packages, in batches."""

from __future__ import annotations

import asyncio
from collections import Counter
from unicodedata import category

from aiohttp.web import Response, StreamResponse

from hexhub.derived import time_slices
from hexhub.domain.operations import mirror_transfers
from hexhub.errors import Invalid, Malformed
from hexhub.formats.repository import transfer_batch
from hexhub.http import bodies
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.mirror.complete.imported_mirror import TransferStatus
from hexhub.mirror.operator_tasks import complete_export
from hexhub.schema import PUBLIC, MirrorTransfer
from hexhub.sites.operator.framework.pipeline import (
    READ,
    WRITE,
    caching_pipeline,
    operator_origin,
    require_unrevoked,
)
from hexhub.sites.operator.framework.specs import BYTES, Query, Scope, Spec
from hexhub.sites.operator.mirroring.mirror import (
    CACHED_FILE,
    FILE_RESULT,
    TRANSFER_STATUS,
    require_mirror,
    serialize_file,
)
from hexhub.sites.operator.mirroring.mirror_transfer import parse_time

routes = Routes(caching_pipeline)

TEXT_LENGTH_MAX = 1000
ITEMS_MAX = 1000


@routes.get("/mirror/transfer/files", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns={"files": [CACHED_FILE], "lacking": "[str]"})
async def list_other_files(call: Call) -> object:
    """List a complete mirror's files for an export, except its entries and tarballs.

    `lacking` has the installers that its lists select, and that it has not stored.
    """
    mirror = require_mirror(call, PUBLIC)
    complete_export.require_exportable(mirror)
    lacking = await complete_export.lacking_installers(mirror)
    rows = await complete_export.other_files(mirror)
    files = await time_slices.gather(serialize_file(mirror, row) for row in rows)
    return {"files": files, "lacking": lacking}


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
@Spec(returns=TRANSFER_STATUS)
async def show_state(hub: Hub) -> object:
    """Describe the newest imported export of a complete mirror, and what an offline hub lacks."""
    return (await hub.mirror.imported.current() if hub.mirror else TransferStatus()).as_json()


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
    format: int | None,
) -> object:
    """Record the import of a complete mirror's export. An earlier run `imported` some batches."""
    require_mirror(call, PUBLIC)
    texts = filter(None, (id, name, base_id, base_name))
    if (
        not (id.isalnum() and len(id) <= 64 and 0 <= batches < 1 << 31)
        or any(
            len(each) > TEXT_LENGTH_MAX or any(category(char)[0] == "C" for char in each)
            for each in texts
        )
        or format not in (None, 3, 4)
    ):
        raise Invalid({"id": "the export's description is invalid"})
    transfer = MirrorTransfer(
        id=id,
        name=name,
        created_at=parse_time(created_at),
        batches=batches,
        base_id=base_id,
        base_name=base_name,
        format=format or 3,
    )
    begin = mirror_transfers.begin
    return {
        "imported": await call.hub.store.transact(begin, operator_origin(call), transfer, call.now)
    }


@routes.post("/mirror/transfer/manifest", allow=WRITE)
@Spec(idempotent=True, returns="{}", audit=True, may_be_empty=("exceptions", "base_repeats"))
async def record_manifest(
    call: Call,
    *,
    id: str,
    exceptions: list[str],
    base_repeats: list[str],
    is_intact: bool | None,
    has_all_files: bool | None,
) -> object:
    """Record listed files that a transfer's hub lacked, and the earlier runs of its base's export.

    The last call states whether the files outside the batches arrived undamaged. With
    `has_all_files`, the transfer also has those of its bases.
    """
    require_mirror(call, PUBLIC)
    is_valid = all(each.isalnum() and len(each) <= 64 for each in (id, *base_repeats))
    is_valid = is_valid and all(
        each and each.isascii() and each.isprintable() for each in exceptions
    )
    if not is_valid or len(exceptions) + len(base_repeats) > ITEMS_MAX:
        raise Invalid({"id": "the export's description is invalid"})
    await call.hub.store.transact(
        mirror_transfers.record_manifest,
        id,
        exceptions,
        base_repeats,
        is_intact,
        bool(has_all_files),
    )
    return {}


@routes.post("/mirror/transfer/batch", allow=WRITE)
@Spec(
    scope=Scope.NODE_STATE,
    idempotent=True,
    returns={"counts": "{'*': int}", "problems": [FILE_RESULT]},
    upload=True,
    audit=True,
)
async def import_batch(
    call: Call,
    *,
    id: Query[str],
    number: Query[str],
    allow_rsa: Query[bool],
    trust_tls: Query[bool],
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
    mirror.imported.batch_at = mirror.now()
    results = await mirror.imports.add_batch(files, allow_rsa=allow_rsa, trust_tls=trust_tls)
    await mirror.imports.commit()
    counts = Counter(each.status for each in results)
    if not counts["failed"]:
        await call.hub.store.transact(mirror_transfers.record_batch, id, int(number))
    problems = [each.as_json() for each in results if each.status in ("failed", "skipped")]
    return {"counts": counts, "problems": problems}
