"""The part of a complete mirror's export that has its entries and tarballs, in batches."""

from __future__ import annotations

import hashlib
import secrets
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from pathlib import Path
from typing import Any

import msgspec

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import is_unknown_route
from hexhub.cli.common.transfers import Upload
from hexhub.cli.framework.node import Failed, Options, show
from hexhub.cli.mirroring import bundle_index
from hexhub.cli.mirroring.bundle_index import ExportIndex, digest
from hexhub.cli.mirroring.mirror import FETCH_TIMEOUT_S, file_result, progress
from hexhub.clock import SYSTEM_CLOCK
from hexhub.formats.repository import transfer_batch

ROUTE = "/mirror/transfer"
DAMAGED = "it is damaged: transfer the export again"

Row = dict[str, Any]


class Batch(msgspec.Struct):
    """A member of the export. `tls_only` counts its files without a valid signature."""

    path: str
    sha256: str
    files: int
    tls_only: int = 0


class Transfer(msgspec.Struct, kw_only=True):
    """The manifest's description of a complete mirror's export. `summary` is the mirror's state."""

    id: str
    name: str
    created_at: datetime
    summary: str
    base_id: str | None = None
    base_name: str | None = None
    batches: list[Batch] = []


class CompleteExport:
    """Selects the files that changed since an earlier export, and builds this one's index."""

    def __init__(self, options: Options, file: str, status: Row, since: str | None) -> None:
        self._options = options
        self.status = status
        self.index_path = Path(file + bundle_index.SUFFIX)
        if since and bundle_index.path_of(since).resolve() == self.index_path.resolve():
            raise Failed(
                "this would replace the earlier export; choose another name", ExitCode.USAGE
            )
        base = bundle_index.read(bundle_index.path_of(since)) if since else None
        self._earlier = base.digests if base else set()
        self.index = ExportIndex(secrets.token_hex(16), Path(file).name)
        self.transfer = Transfer(
            id=self.index.id,
            name=self.index.name,
            created_at=SYSTEM_CLOCK.now(),
            summary=status["summary"],
            base_id=base.id if base else None,
            base_name=base.name if base else None,
        )
        self.size = 0

    def add(self, path: str, sha256: str) -> bool:
        """Add a file outside the batches to the index, and return whether it has changed."""
        self.index.digests.add(found := digest(path, sha256))
        return found not in self._earlier

    def write_batches(self, write: Callable[[str, bytes], None], lists_at: str) -> None:
        """Download the changed packages, and pass each batch to `write`."""
        paths, size = list[str](), 0
        for row in progress(self._list_packages(), self.status["stored"], "Exporting packages"):
            found = digest(row["path"], row["sha256"])
            if found in self._earlier and not row["has_flags"]:
                self.index.digests.add(found)
                continue
            paths.append(row["path"])
            size += row["size"]
            if size >= transfer_batch.USUAL_SIZE or len(paths) == transfer_batch.FILES_MAX:
                self._write_batch(write, paths, lists_at)
                paths, size = [], 0
        self._write_batch(write, paths, lists_at)  # even an empty one fails after a pause

    def _list_packages(self) -> Iterator[Row]:
        after = ""
        while after is not None:
            page = self._options.request("GET", f"{ROUTE}/packages", query={"after": after})
            yield from page["files"]
            after = page["last"]

    def _write_batch(self, write: Callable[[str, bytes], None], paths: list[str], at: str) -> None:
        body = {"paths": paths, "lists_at": at}
        with self._options.open(
            "POST", f"{ROUTE}/read", body=body, timeout_s=FETCH_TIMEOUT_S
        ) as response:
            data = b"".join(response.chunks)
        # The mirror keeps changing, so the index has the files that arrived, not the listed ones.
        if files := transfer_batch.decode(data):
            for each in files:
                self.add(each.path, hashlib.sha256(each.body).hexdigest())
                self.size += len(each.body)
            name, batches = f"batches/{len(self.transfer.batches)}", self.transfer.batches
            tls_only = sum(each.tls_only for each in files)
            batches.append(Batch(name, hashlib.sha256(data).hexdigest(), len(files), tls_only))
            write(name, data)


def begin_export(options: Options, file: str, since: str | None) -> CompleteExport | None:
    """Return None unless the hub has a complete mirror. Raises Failed."""
    try:
        status = options.request("GET", "/mirror/complete")
    except Failed as error:
        if not is_unknown_route(error):
            raise
    else:
        if status["state"] != "off":
            return CompleteExport(options, file, status, since)
    if since:
        raise Failed("--since needs a complete mirror: `hexhub mirror complete on`", ExitCode.USAGE)
    return None


def begin_import(options: Options, transfer: Transfer) -> int:
    """Return the number of batches that an interrupted run has imported. Raises Failed."""
    body = msgspec.to_builtins(transfer) | {"batches": len(transfer.batches)}
    del body["summary"]
    try:
        return int(options.request("POST", ROUTE, body=body)["imported"])
    except Failed as error:
        if not is_unknown_route(error):
            raise
        raise Failed(
            "nothing was imported: for a complete mirror, upgrade the hub to 0.10.0 or later"
        ) from None


def import_batches(
    options: Options, transfer: Transfer, start: int, read: Callable[[str], Upload | str]
) -> tuple[list[Row], Counter[str]]:
    """Return the results of the failed and skipped files, and the counts of the others."""
    problems, batches = list[Row](), list(enumerate(transfer.batches))
    counts = Counter(had=sum(batch.files for _, batch in batches[:start]))
    for number, batch in progress(batches[start:], len(batches) - start, "Importing packages"):
        data = read(batch.path)
        if isinstance(data, str) or is_damaged(batch.sha256, data):
            problems.append(file_result(batch.path, "failed", DAMAGED))
            counts["failed"] += max(0, batch.files - 1)
            continue
        # `require_tls_import` has checked the option.
        query = {"id": transfer.id, "number": str(number)}
        result = upload(
            options,
            f"{ROUTE}/batch",
            query | ({"trust_tls": "true"} if batch.tls_only else {}),
            data,
        )
        problems += result["problems"]
        counts += Counter(result["counts"]) - Counter(row["status"] for row in result["problems"])
    return problems, counts


def report_transfer(options: Options, transfer: Transfer, *, as_json: bool) -> None:
    """Print the hub's newest transfer. Raises Failed if it needs one that the hub lacks."""
    state = options.request("GET", ROUTE)
    if not as_json:
        show(None, False, f"Exported mirror: {transfer.summary}\nLast transfer: {state['summary']}")
    if state["missing"]:
        raise Failed(
            f"the releases of {', '.join(state['missing'])} are missing: "
            "import that too, or a new export without --since",
            ExitCode.PARTIAL,
        )


def upload(options: Options, route: str, query: Mapping[str, str], data: Upload) -> Any:
    """Send a member of an export. The hub may compare it with every package before it responds."""
    headers = {"Content-Length": str(len(data))}
    with options.open(
        "POST", route, query=query, content=data, headers=headers, timeout_s=FETCH_TIMEOUT_S
    ) as response:
        return response.json()


def is_damaged(sha256: str | None, data: Upload) -> bool:
    """Whether a member differs from the manifest's checksum, if there is one."""
    found = hashlib.sha256()
    for chunk in data:
        found.update(chunk)
    return sha256 not in (None, found.hexdigest())
