"""The part of a complete mirror's export that has its entries and tarballs, in batches."""

from __future__ import annotations

import hashlib
import io
import re
import secrets
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.transfers import Upload
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.node import Failed, Options, show
from hexhub.cli.mirroring import bundle, bundle_index
from hexhub.cli.mirroring.bundle_index import ExportIndex, digest
from hexhub.cli.mirroring.mirror import FETCH_TIMEOUT_S, file_result, progress
from hexhub.clock import SYSTEM_CLOCK
from hexhub.errors import Malformed
from hexhub.formats.repository import envelope, registry, transfer_batch
from hexhub.formats.repository.resource_path import entry_path, tarball_path
from hexhub.formats.repository.transfer_batch import OTHER_FILES, RANGE

ROUTE = "/mirror/transfer"
DAMAGED = "it is damaged: transfer the export again"
EXCEPTIONS_PER_REQUEST = 500

Row = dict[str, Any]


class Batch(msgspec.Struct):
    """A member of the export. `tls_only` counts the files that 0.12.0 or earlier did not verify."""

    path: str
    sha256: str
    files: int
    tls_only: int = 0


class Transfer(msgspec.Struct, kw_only=True):
    """The manifest's description of a complete mirror's export. `summary` is the mirror's state.

    Since format 4, `exceptions` has the listed files that neither it nor its bases have.
    """

    id: str
    name: str
    created_at: datetime
    summary: str
    base_id: str | None = None
    base_name: str | None = None
    base_repeats: list[str] = []
    format: int = 3
    batches: list[Batch] = []
    exceptions: list[str] = []
    has_all_files: bool = False


class Selection(NamedTuple):
    """The options of `mirror export` that need a complete mirror."""

    since: str | None
    format: int | None
    resend: frozenset[str]


class CompleteExport:
    """Selects the files that changed since an earlier export, and builds this one's index."""

    def __init__(self, options: Options, file: str, status: Row, selection: Selection) -> None:
        self._options, self._resend, since = options, selection.resend, selection.since
        self.unmatched = set(selection.resend) - {OTHER_FILES}
        self._ranges = [each.split(RANGE) for each in self._resend if each.count(RANGE) == 1]
        self.lacking: set[str] = set()
        """The listed files that the export has not met yet."""
        self.status = status
        self.index_path = Path(file + bundle_index.SUFFIX)
        if since and bundle_index.path_of(since).resolve() == self.index_path.resolve():
            raise Failed(
                "this would replace the earlier export; choose another name", ExitCode.USAGE
            )
        if not Path(file).name.isprintable():
            raise Failed("the file name has an invisible character; choose another", ExitCode.USAGE)
        base = bundle_index.read(bundle_index.path_of(since)) if since else None
        self._earlier = base.digests if base else set()
        self.index = ExportIndex(secrets.token_hex(16), Path(file).name)
        self.index.base_id = base.id if base else None
        self.transfer = Transfer(
            id=self.index.id,
            name=self.index.name,
            created_at=SYSTEM_CLOCK.now(),
            summary=status["summary"],
            base_id=base.id if base else None,
            base_name=base.name if base else None,
            base_repeats=base.repeats if base else [],
            format=bundle.FORMAT,
            has_all_files=OTHER_FILES in self._resend,
        )
        self.size = 0

    def add(self, path: str, sha256: str) -> bool:
        """Add a file outside the batches to the index, and return whether it has changed."""
        self.index.digests.add(found := digest(path, sha256))
        is_resent = self._is_resent(re.sub(f"^({bundle.FILES}|upstreams/[^/]+/)", "", path))
        return is_resent or self.transfer.has_all_files or found not in self._earlier

    def _is_resent(self, path: str) -> bool:
        subject = transfer_batch.subject_of(path)
        names = {RANGE.join(each) for each in self._ranges if each[0] <= subject <= each[1]}
        names |= self._resend & {subject}
        self.unmatched -= names
        return bool(names)

    def expect(self, versions: bytes) -> None:
        """Note the files that the exported `versions` lists. The hub has verified it."""
        payload = envelope.read_unverified(versions, size_max=bundle.FILE_SIZE_MAX)
        for each in registry.decode_versions(payload).packages:
            self.lacking.add(entry_path(each.name))
            self.lacking.update(tarball_path(each.name, version) for version in each.versions)

    def write_batches(self, write: Callable[[str, bytes], None], lists_at: str) -> None:
        """Download the changed packages, and pass each batch to `write`."""
        paths, size = list[str](), 0
        for row in progress(self._list_packages(), self.status["stored"], "Exporting packages"):
            found = digest(row["path"], row["sha256"])
            if not (self._is_resent(row["path"]) or row["has_flags"]) and found in self._earlier:
                self.lacking.discard(row["path"])
                self.index.digests.add(found)
                continue
            paths.append(row["path"])
            size += row["size"]
            if size >= transfer_batch.USUAL_SIZE or len(paths) == transfer_batch.FILES_MAX:
                self._write_batch(write, paths, lists_at)
                paths, size = [], 0
        self._write_batch(write, paths, lists_at)  # even an empty one fails after a pause
        self.transfer.exceptions = sorted(
            e for e in self.lacking if e.isascii() and e.isprintable()
        )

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
                self.index.digests.add(digest(each.path, hashlib.sha256(each.body).hexdigest()))
                self.lacking.discard(each.path)
                self.size += len(each.body)
            batches = self.transfer.batches
            name, data = f"batches/{len(batches)}.tar", transfer_batch.to_tar(files)
            tls_only = sum(each.tls_only for each in files)
            batches.append(Batch(name, hashlib.sha256(data).hexdigest(), len(files), tls_only))
            write(name, data)


def begin_export(options: Options, file: str, selection: Selection) -> CompleteExport | None:
    """Return None unless the hub has a complete mirror. Raises Failed."""
    status = options.request("GET", "/mirror/complete")
    if status["state"] != "off":
        return CompleteExport(options, file, status, selection)
    if any(selection):
        option = "--since" if selection.since else "--format"
        problem = f"{option} needs a complete mirror: `hexhub mirror complete on`"
        raise Failed(problem, ExitCode.USAGE)
    return None


def begin_import(options: Options, transfer: Transfer) -> int:
    """Return the number of batches that an interrupted run has imported. Raises Failed."""
    body = msgspec.to_builtins(transfer) | {"batches": len(transfer.batches)}
    for name in ("summary", "base_repeats", "exceptions", "has_all_files"):
        del body[name]  # `record_manifest` sends those that the hub stores
    return int(options.request("POST", ROUTE, body=body)["imported"])


def record_manifest(options: Options, transfer: Transfer, *, is_intact: bool) -> None:
    """Send the exceptions, and whether the files outside the batches arrived undamaged."""
    paths = transfer.exceptions
    for start in reversed(range(0, max(1, len(paths)), EXCEPTIONS_PER_REQUEST)):
        body: Row = {"id": transfer.id, "base_repeats": transfer.base_repeats}
        body["exceptions"] = paths[start : start + EXCEPTIONS_PER_REQUEST]
        body["is_intact"] = None if start else is_intact
        body |= {"has_all_files": True} if transfer.has_all_files else {}
        options.request("POST", f"{ROUTE}/manifest", body=body)


def import_batches(
    options: Options,
    transfer: Transfer,
    start: int,
    read: Callable[[str], Upload | str],
    waivers: Mapping[str, str],
) -> tuple[list[Row], Counter[str]]:
    """Return the results of the failed and skipped files, and the counts of the others."""
    problems, batches = list[Row](), list(enumerate(transfer.batches))
    counts = Counter(had=sum(batch.files for _, batch in batches[:start]))
    for number, batch in progress(batches[start:], len(batches) - start, "Importing packages"):
        if (data := _read_batch(transfer, batch, member := read(batch.path))) is None:
            why = member if isinstance(member, str) else DAMAGED
            problems.append(file_result(batch.path, "failed", why))
            counts["failed"] += max(0, batch.files - 1)
            continue
        # With marked files and without --trust-tls, the command has already failed.
        query = {"id": transfer.id, "number": str(number), **waivers}
        result = upload(
            options,
            f"{ROUTE}/batch",
            query | ({"trust_tls": "true"} if batch.tls_only else {}),
            data,
        )
        problems += result["problems"]
        counts += Counter(result["counts"]) - Counter(row["status"] for row in result["problems"])
    return problems, counts


def _read_batch(transfer: Transfer, batch: Batch, data: Upload | str) -> Upload | None:
    """Return a batch as the admin API accepts it; None if it is damaged."""
    if isinstance(data, str) or is_damaged(batch.sha256, data):
        return None
    if transfer.format == 3:
        return data
    try:
        body = transfer_batch.encode(transfer_batch.from_tar(b"".join(data)))
    except Malformed:
        return None
    return Upload(io.BytesIO(body), len(body))


def report_transfer(options: Options, transfer: Transfer, *, as_json: bool) -> None:
    """Print the hub's newest transfer. Raises Failed if the hub has a gap or lacks a transfer."""
    while (state := options.request("GET", ROUTE)).get("is_comparing"):
        pass  # each request waits for the comparison
    if not as_json:
        show(None, False, f"Exported mirror: {transfer.summary}\nLast transfer: {state['summary']}")
    command = state["command"]
    remedy = f"run this on the connected hub, and import its file:\n  {command}"
    if missing := ", ".join(state["missing"]):
        problem = f"the releases of {missing} are missing: import that too, or {remedy}"
        raise Failed(problem, ExitCode.PARTIAL)
    if state.get("gaps"):
        listing = with_hub("hexhub mirror complete exceptions")
        problem = f"the mirror has gaps, which `{listing}` lists. To close them, {remedy}"
        raise Failed(problem, ExitCode.PARTIAL)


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
