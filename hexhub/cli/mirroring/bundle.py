"""Commands that export and import the mirror cache, for air-gapped networks."""

from __future__ import annotations

import json
import shlex
import tarfile
import tempfile
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from itertools import chain, groupby
from pathlib import Path
from typing import Any

import click
import msgspec

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import UPGRADE_ADVICE, is_unknown_route
from hexhub.cli.common.tar_files import READ_ERRORS, open_tar
from hexhub.cli.common.transfers import Upload, replacing
from hexhub.cli.framework.groups import example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, show
from hexhub.cli.mirroring import (
    bundle_advisories,
    bundle_batches,
    bundle_entries,
    bundle_index,
    evicted_prefetches,
    source_requests,
    trust,
)
from hexhub.cli.mirroring.bundle_batches import CompleteExport, Transfer
from hexhub.cli.mirroring.mirror import (
    CONCURRENCY,
    FETCH_TIMEOUT_S,
    file_result,
    format_size,
    is_public_disabled,
    label_results,
    mirror,
    progress,
    report_results,
    select_upstream,
    upstream_query,
)
from hexhub.schema import PUBLIC

FORMAT = 3
"""The newest export format, for a complete mirror. Other exports use 1, which every release imports,
or 2 with vendors or sources. Earlier releases refuse a format instead of ignoring its new parts."""
MANIFEST = "hexhub-mirror.json"
FILES = "files/"
FILE_SIZE_MAX = 512 * 1024 * 1024  # an OTP build is about 100 MB
MANIFEST_SIZE_MAX = 64 * 1024 * 1024
FACTS_PER_REQUEST = 50
IN_MEMORY_MAX = 1024 * 1024
LISTS = ("names", "versions")
ORDER = (*LISTS, "packages", "installs", "builds", "tarballs", "docs")
"""Files that others are checked against come first."""
TRUNCATED = "If the file is truncated or damaged, transfer it again"
FRESHNESS_UNKNOWN = f"freshness is unknown: {UPGRADE_ADVICE}"


@mirror.command("export")
@example("mirror.tar")
@example("mirror.tar --upstream oban")
@example("week-2.tar --since week-1.tar.index")
@click.argument("file", type=click.Path(dir_okay=False))
@click.option(
    "--upstream",
    "upstreams",
    multiple=True,
    metavar="NAME",
    help="Also export this vendor repository or hex.pm organization. Repeatable.",
)
@click.option(
    "--since",
    metavar="INDEX",
    help="Omit the files of an earlier export of a complete mirror, given its .index file.",
)
@as_json
@click.pass_obj
def mirror_export(
    options: Options, file: str, upstreams: tuple[str, ...], since: str | None, as_json: bool
) -> None:
    """Export the cache and its upstream signatures for an air-gapped hub.

    Upstream files are revalidated first. The output lists those that could not be. Git repositories
    from sources are exported as last fetched. A complete mirror exports every package without
    revalidating each, and also writes FILE.index.
    """
    named = [name for name in dict.fromkeys(upstreams) if select_upstream(options, name)]
    sources, evicted = source_requests.exportable(options)
    complete = bundle_batches.begin_export(options, file, since)
    is_skipped = (named or sources) and is_public_disabled(options)
    sections = {
        PUBLIC: {"files": []} if is_skipped else _section(options, is_complete=bool(complete))
    }
    sections |= {name: _section(options, name) for name in named}
    if complete:
        sources = [
            row for row in sources if "sha256" not in row or complete.add(row["url"], row["sha256"])
        ]
        for name, section in sections.items():
            section["files"] = [
                row
                for row in section["files"]
                if _is_index(row) or complete.add(_folder(name) + row["path"], row["sha256"])
            ]
    # Not in the manifest, because the name may be withheld.
    omitted = evicted + [
        row
        for name, each in sections.items()
        for row in label_results(name, each.pop("omitted", []))
    ]
    manifest: dict[str, Any] = {"format": 1, **sections[PUBLIC]}
    if named:
        manifest |= {"format": 2, "upstreams": {name: sections[name] for name in named}}
    if sources:
        manifest |= {"format": 2, "sources": sources}
    files = [(name, row) for name, section in sections.items() for row in section["files"]]
    try:
        with (
            replacing(Path(file), mode=0o600 if named else 0o666) as output,
            tarfile.open(fileobj=output, mode="w", format=tarfile.PAX_FORMAT) as bundle,
        ):
            _write_members(options, bundle, Path(file).parent, manifest, files, complete)
        if complete:
            complete.index.write(complete.index_path)
    except OSError as error:
        raise Failed(f"{file}: {error.strerror or error}") from None
    stale = [
        row for name, each in sections.items() for row in label_results(name, each.get("stale", []))
    ]
    rows = [*(row for _, row in files), *sources]
    batches = complete.transfer.batches if complete else []
    count = len(rows) + sum(each.files for each in batches)
    size = sum(row["size"] for row in rows) + (complete.size if complete else 0)
    text = f"Exported {count} files ({format_size(size)}) to {file}"
    if complete:
        text += f"\nMirror: {complete.transfer.summary}"
        text += (
            f"\nTo export only later changes, add --since {shlex.quote(str(complete.index_path))}"
        )
    if failed := [row for row in stale if row["why"] != FRESHNESS_UNKNOWN]:
        text = f"{_describe_stale(failed)}\n{text}"
    if unknown := len(stale) - len(failed):
        click.echo(f"hexhub: {unknown} files were not revalidated; {FRESHNESS_UNKNOWN}", err=True)
    listed = [row | {"reason": row["why"]} for row in stale]
    text = bundle_entries.describe_omitted(omitted) + text
    if tls_only := sum(map(_needs_trust_tls, rows)) + sum(each.tls_only for each in batches):
        text += f"\n{tls_only} have no valid signature, and require {trust.IMPORT_REQUIREMENTS}"
    value = {
        "files": count,
        "bytes": size,
        "tls_only": tls_only,
        "stale": listed,
        "omitted": omitted,
    }
    if complete:
        value |= {"complete": complete.status, "index": str(complete.index_path)}
    show(value, as_json, text)


def _write_members(
    options: Options,
    bundle: tarfile.TarFile,
    folder: Path,
    manifest: dict[str, Any],
    files: list[tuple[str, dict[str, Any]]],
    complete: CompleteExport | None,
) -> None:
    """A complete mirror's manifest comes last, so a truncated export has none."""
    if complete is None:
        _write(bundle, MANIFEST, [_encode_manifest(manifest)], folder)
    for name, row in progress(files, len(files), "Exporting"):
        query = upstream_query(name) | {"path": row["path"]}
        with options.open("GET", "/mirror/bytes", query=query) as response:
            _write(bundle, _folder(name) + row["path"], response.chunks, folder)
    sources = manifest.get("sources", [])
    for row in progress(sources, len(sources), "Exporting sources"):
        query = {"url": row["url"], "kind": row["kind"]}
        with options.open(
            "GET", "/sources/bytes", query=query, timeout_s=FETCH_TIMEOUT_S
        ) as response:
            _write(bundle, row["path"], response.chunks, folder)
    if complete is not None:
        times = [row["checked_at"] for row in manifest["files"] if row["path"] in LISTS]
        if len(times) < len(LISTS):
            raise Failed(
                "the upstream's lists are not cached; run hexhub doctor, then export again"
            )
        lists_at = max(times, key=datetime.fromisoformat)
        complete.transfer.created_at = min(map(datetime.fromisoformat, times))
        complete.write_batches(lambda name, data: _write(bundle, name, [data], folder), lists_at)
        manifest = manifest | {"format": FORMAT, "transfer": msgspec.to_builtins(complete.transfer)}
        _write(bundle, MANIFEST, [_encode_manifest(manifest)], folder)


def _encode_manifest(manifest: Mapping[str, Any]) -> bytes:
    if len(data := json.dumps(manifest).encode()) > MANIFEST_SIZE_MAX:
        raise Failed(
            "no hub could import this export, because it has too many files: evict unused ones, "
            "or export from a connected hub with a complete mirror"
        )
    return data


def _is_index(row: Mapping[str, Any]) -> bool:
    """Whether a file lists others. Its time matters even if its content is unchanged."""
    is_list = row["path"].endswith((".csv", ".signed", "/builds.txt"))
    return is_list or _kind(row) in (*LISTS, "packages")


def _needs_trust_tls(row: Mapping[str, Any]) -> bool:
    return bool(row.get("tls_only")) and not row.get("removed_at")


def _folder(upstream: str) -> str:
    return FILES if upstream == PUBLIC else f"upstreams/{upstream}/"


def _section(
    options: Options, upstream: str = PUBLIC, *, is_complete: bool = False
) -> dict[str, list[dict[str, Any]]]:
    """Revalidate an upstream's files, and return its part of the manifest."""
    query = upstream_query(upstream)
    list_files = partial(_cached_files, options, query, is_complete=is_complete)
    cached = [row for row in list_files() if not row.get("unrequested")]  # the fill renews those
    evicted = bundle_entries.missing_entries(cached)
    refreshed = _refresh(options, query, sorted(cached + evicted, key=_export_order))
    obsolete = {path for path, result in refreshed.items() if result["status"] == "obsolete"}
    obsolete -= {row["path"] for row in evicted}  # their tarballs are reported as omitted
    rows = [row for row in list_files() if not _is_obsolete(row, obsolete)]
    rows, omitted = bundle_entries.omit_unverifiable(rows)
    for path in evicted_prefetches.by_upstream(options).get(upstream, ()):
        omitted.append({"path": path, "reason": evicted_prefetches.REASON})
    stale = [
        {"path": row["path"], "checked_at": row["checked_at"], "why": result["why"]}
        for row in rows
        if (result := refreshed.get(row["path"]))
        and result["status"] != "obsolete"
        and result["why"]
    ]
    _backdate_lists(rows, refreshed)
    removed, facts = (_records(options, query, each) for each in ("removed", "facts"))
    facts = [row for row in facts if row["flags"] or row["listing"]]
    section = {"files": rows, "stale": stale, "removed": removed, "facts": facts}
    return section | {
        "omitted": omitted,
        "advisories": bundle_advisories.export_records(options, query),
    }


def _cached_files(
    options: Options, query: Mapping[str, str], *, is_complete: bool
) -> list[dict[str, Any]]:
    if is_complete:  # the batches have its packages
        rows = options.request("GET", f"{bundle_batches.ROUTE}/files")["files"]
    else:
        rows = options.request("GET", "/mirror/kept", query=query)
    return sorted((row for row in rows if _kind(row) in ORDER), key=_export_order)


def _is_obsolete(row: Mapping[str, Any], obsolete: set[str]) -> bool:
    """A tarball follows its registry entry, unless its row records a removal for older hubs."""
    path = row["path"]
    if _kind(row) == "tarballs" and not row.get("removed_at"):
        path = "packages/" + path.removeprefix("tarballs/").partition("-")[0]
    return path in obsolete


def _refresh(
    options: Options, query: Mapping[str, str], rows: list[dict[str, Any]]
) -> dict[str, dict[str, str]]:
    """Revalidate the files that can change, and return the results by path."""

    def refresh(row: dict[str, Any]) -> Any:
        body = {"path": row["path"]}
        try:
            return options.request(
                "POST", "/mirror/refresh", query=query, body=body, timeout_s=FETCH_TIMEOUT_S
            )
        except Failed as error:
            if not is_unknown_route(error):
                raise
            return file_result(row["path"], "stale", FRESHNESS_UNKNOWN)

    rows = [row for row in rows if _kind(row) != "tarballs"]
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        # Lists precede the files that they describe, so they are never the newer evidence.
        groups = groupby(rows, key=lambda row: _export_order(row)[:3])
        results = chain.from_iterable(pool.map(refresh, list(group)) for _, group in groups)
        return {each["path"]: each for each in progress(results, len(rows), "Revalidating")}


def _backdate_lists(rows: list[dict[str, Any]], refreshed: Mapping[str, Mapping[str, str]]) -> None:
    """Date the lists no later than the registry entries that were just revalidated.

    Polling can revalidate the lists during an export. They may lag behind an entry, and an import
    takes a release that newer lists lack for a removal.
    """
    times = [
        row["checked_at"]
        for row in rows
        if _kind(row) == "packages" and refreshed.get(row["path"], {}).get("status") != "stale"
    ]
    for row in rows:
        if row["path"] in LISTS:
            row["checked_at"] = min([row["checked_at"], *times], key=datetime.fromisoformat)


def _records(options: Options, query: Mapping[str, str], kind: str) -> Any:
    try:
        return options.request("GET", f"/mirror/{kind}", query=query)
    except Failed as error:
        if not is_unknown_route(error):
            raise
        return []  # an earlier release; an import also reads the marks of its retained tarballs


def _describe_stale(stale: list[dict[str, Any]]) -> str:
    rows = [(row["path"], row["checked_at"][:16], row["why"]) for row in stale]
    table = format_table(rows, ("STALE FILE", "LAST VALIDATED", "REASON"))
    return f"{table}\n\n{len(stale)} files may lack recent advisories, retirements and removals"


def _kind(row: Mapping[str, Any]) -> str:
    return str(row["path"]).partition("/")[0]


def _export_order(row: Mapping[str, Any]) -> tuple[int, bool, int, str]:
    """Sort key for an export. Build indexes precede the builds that they list."""
    path = str(row["path"])
    kind = path.partition("/")[0]
    place = ORDER.index(kind) if kind in ORDER else len(ORDER)
    listed = kind == "builds" and not path.endswith("/builds.txt")
    return place, listed, path.count("/"), path


def _write(bundle: tarfile.TarFile, name: str, chunks: Iterable[bytes], folder: Path) -> None:
    # A tar header needs the size first, and a registry file may have changed since it was listed.
    with tempfile.SpooledTemporaryFile(IN_MEMORY_MAX, dir=str(folder)) as spooled:
        for chunk in chunks:
            spooled.write(chunk)
        entry = tarfile.TarInfo(name)
        entry.size = spooled.tell()
        spooled.seek(0)
        bundle.addfile(entry, spooled)


@mirror.command("import")
@click.argument("file", type=click.Path(exists=True, dir_okay=False))
@click.option(
    "--trust-tls",
    is_flag=True,
    help="Import the files that the exporting hub admitted without a valid signature. "
    "Requires HEXHUB_UPSTREAM_VERIFY=tls.",
)
@as_json
@click.pass_obj
def mirror_import(options: Options, file: str, trust_tls: bool, as_json: bool) -> None:
    """Import a mirror export from another hub.

    Each file is verified like a download from the upstream. A cached file that was validated more
    recently is retained, and upstream removals are applied. After an interruption, repeat the command.
    Exit code 10: the export of a complete mirror needs an earlier one, which the hub lacks.
    """
    if file.endswith(bundle_index.SUFFIX):
        raise Failed(
            f"{file} is only for `mirror export --since`; import the export", ExitCode.USAGE
        )
    results, unlisted = [], None
    try:
        with open_tar(file) as bundle:
            # A transfer may have compressed the export, or repacked it with `tar -C DIR .`.
            entries = {entry.name.removeprefix("./"): entry for entry in bundle}
            if MANIFEST in entries and entries[MANIFEST].size > MANIFEST_SIZE_MAX:
                raise Failed(
                    f"the export's manifest exceeds the limit of {MANIFEST_SIZE_MAX >> 20} MiB: "
                    "evict unused files on the exporting hub, and export again",
                    ExitCode.USAGE,
                )
            sections, sources, transfer = _read_manifest(
                _open_member(bundle, entries.get(MANIFEST), MANIFEST_SIZE_MAX)
            )
            unsigned = [name for name, each in sections.items() if each.has_tls_only]
            if (
                transfer
                and PUBLIC not in unsigned
                and any(each.tls_only for each in transfer.batches)
            ):
                unsigned.append(PUBLIC)
            trust.require_tls_import(options, unsigned, trust_tls=trust_tls)
            start = bundle_batches.begin_import(options, transfer) if transfer else 0

            def read(name: str) -> Upload | str:
                """Return a member, or the reason why it cannot be imported."""
                if name in entries and entries[name].size > FILE_SIZE_MAX:
                    return f"it exceeds the limit of {FILE_SIZE_MAX >> 20} MiB"
                data = _open_member(bundle, entries.get(name), FILE_SIZE_MAX)
                return "missing from the export" if data is None else data

            for name, section in sections.items():
                results += label_results(name, _import_section(options, name, section, read))
            for row in progress(sources, len(sources), "Importing sources"):
                results.append(_import_source(options, row, read(row["path"])))
            # With a wrong key, every file of the batches would fail too.
            if transfer and not any(
                r["path"] in LISTS and r["status"] == "failed" for r in results
            ):
                problems, unlisted = bundle_batches.import_batches(options, transfer, start, read)
                results += problems
    except READ_ERRORS as error:
        raise Failed(f"{file}: not a mirror export: {error}. {TRUNCATED}", ExitCode.USAGE) from None
    if stale := sum(section.stale for section in sections.values()):
        click.echo(
            f"hexhub: {stale} files were stale when they were exported, and may lack "
            "recent advisories, retirements and removals",
            err=True,
        )
    report_results(results, as_json, unlisted)
    if transfer:
        bundle_batches.report_transfer(options, transfer, as_json=as_json)


def _import_section(
    options: Options, upstream: str, section: Section, read: Callable[[str], Upload | str]
) -> list[dict[str, Any]]:
    try:
        query = select_upstream(options, upstream)
    except Failed as error:
        if error.aborts_batch:
            raise
        # The export cannot supply the public key, or it would verify itself.
        return [file_result("*", "failed", f"{error}: add it first with `hexhub vendor add`")]
    # Retained tarballs are not imported: no signed file has their checksums.
    rows = [row for row in section.files if not row.get("removed_at")]
    results, superseded = [], set[str]()
    for row in progress(rows, len(rows), "Importing"):
        data, subject = read(_folder(upstream) + row["path"]), _checksum_subject(row["path"])
        results.append(_import_file(options, query, row, data, subject in superseded))
        if results[-1]["status"] in ("superseded", "removed"):
            superseded |= _subjects_listed_in(row["path"])
    results += _import_facts(options, query, section.facts)
    results += bundle_advisories.import_records(options, query, section.advisories)
    return results + [_import_removal(options, query, *each) for each in section.removals]


def _import_source(options: Options, row: dict[str, Any], data: Upload | str) -> dict[str, Any]:
    if isinstance(data, str):
        return file_result(row["url"], "failed", data)
    return _result_of(row["url"], lambda: source_requests.import_content(options, row, data))


def _checksum_subject(path: str) -> str:
    """Name the group of files whose checksums are in the same list as this file's."""
    if path.startswith("tarballs/"):
        return path.partition("-")[0]
    if path.startswith("builds/") and not path.endswith("/builds.txt"):
        return path.rpartition("/")[0]
    return "installs" if path.startswith("installs/") and path.count("/") > 1 else ""


def _subjects_listed_in(path: str) -> set[str]:
    """Return the `_checksum_subject` that a file has the checksums of, if any."""
    if path.startswith("packages/"):
        return {path.replace("packages/", "tarballs/", 1)}
    return {path.rpartition("/")[0]} if path.endswith(("/builds.txt", ".csv")) else set()


@dataclass(frozen=True, slots=True)
class Section:
    """An upstream's files in import order, removals (name, version, time), facts and stale count."""

    files: list[dict[str, Any]]
    removals: list[tuple[str, str, str]]
    facts: list[Any]
    stale: int
    advisories: object = None

    @property
    def has_tls_only(self) -> bool:
        """Whether a file to import was admitted without a valid signature."""
        return any(map(_needs_trust_tls, self.files))


def _read_manifest(
    data: Upload | None,
) -> tuple[dict[str, Section], list[dict[str, Any]], Transfer | None]:
    """Return each upstream's section, the allowed sources' content, and a complete mirror's part."""
    try:
        manifest = json.loads(b"".join(data or ()))
        if (number := manifest["format"]) not in range(1, FORMAT + 1):
            problem = f"unsupported export format {number} (supported: {FORMAT}); upgrade HexHub"
            raise Failed(problem, ExitCode.USAGE)
        sections = {**manifest.get("upstreams", {}), PUBLIC: manifest}
        sources = [
            row | {key: str(row[key]) for key in ("path", "url", "fetched_at")}
            for row in manifest.get("sources", ())
        ]
        transfer = msgspec.convert(manifest.get("transfer"), Transfer | None)
        return {name: _read_section(each) for name, each in sections.items()}, sources, transfer
    except (
        msgspec.ValidationError,
        ValueError,
        TypeError,
        KeyError,
        AttributeError,
        RecursionError,
    ):
        raise Failed(
            f"not a mirror export: the manifest is missing or invalid. {TRUNCATED}", ExitCode.USAGE
        ) from None


def _read_section(section: Any) -> Section:
    rows = section["files"]
    if not all(isinstance(row["path"], str) and row["fetched_at"] for row in rows):
        raise Failed("not a mirror export: a manifest entry is incomplete", ExitCode.USAGE)
    # Before 0.4.0, only retained tarballs recorded a removal.
    removals = {
        tuple(row["path"].removeprefix("tarballs/").removesuffix(".tar").partition("-")[::2]): at
        for row in rows
        if (at := row.get("removed_at"))
    }
    removals |= {(row["name"], row["version"]): row["at"] for row in section.get("removed", ())}
    removed = [(name, version, at) for (name, version), at in removals.items()]
    return Section(
        sorted(rows, key=_export_order),
        removed,
        list(section.get("facts", ())),
        len(section.get("stale", ())),
        section.get("advisories"),
    )


def _open_member(
    bundle: tarfile.TarFile, entry: tarfile.TarInfo | None, size_max: int
) -> Upload | None:
    """The content of an entry; None when it is missing, not a regular file, or too big."""
    if entry is None or not entry.isreg() or entry.size > size_max:
        return None
    file = bundle.extractfile(entry)
    return Upload(file, entry.size) if file is not None else None


def _import_file(
    options: Options,
    upstream: Mapping[str, str],
    row: dict[str, Any],
    data: Upload | str,
    superseded: bool,
) -> dict[str, Any]:
    path = row["path"]
    if isinstance(data, str):
        return file_result(path, "failed", data)
    query = {**upstream, "path": path, "at": str(row.get("checked_at") or row["fetched_at"])}
    if path == "versions":
        query["since"] = str(row["fetched_at"])
    if isinstance(row.get("etag"), str):
        query["etag"] = row["etag"]
    if row.get("tls_only"):  # `require_tls_import` has checked the option
        query["trust_tls"] = "true"
    if superseded:
        # The hub accepts a mismatch with its newer checksums, so it would not report the damage.
        if bundle_batches.is_damaged(row.get("sha256"), data):
            return file_result(path, "failed", bundle_batches.DAMAGED)
        query["superseded"] = "true"

    return _result_of(path, lambda: bundle_batches.upload(options, "/mirror/bring", query, data))


def _import_facts(
    options: Options, query: Mapping[str, str], facts: list[Any]
) -> list[dict[str, Any]]:
    """Return a result only for a failure. An earlier release uses the signed files alone."""
    for start in range(0, len(facts), FACTS_PER_REQUEST):
        body = {"facts": facts[start : start + FACTS_PER_REQUEST]}
        try:
            options.request("POST", "/mirror/facts", query=query, body=body)
        except Failed as error:
            if is_unknown_route(error):
                return [file_result("facts", "skipped", f"to apply them, {UPGRADE_ADVICE}")]
            if error.aborts_batch:
                raise
            return [file_result("facts", "failed", str(error))]
    return []


def _import_removal(
    options: Options, query: Mapping[str, str], name: str, version: str, at: str
) -> dict[str, Any]:
    body = {"name": name, "version": version, "at": at}

    def record() -> Any:
        try:
            return options.request("POST", "/mirror/removed", query=query, body=body)
        except Failed as error:
            if not is_unknown_route(error):
                raise
            raise Failed(f"removed upstream; to apply this, {UPGRADE_ADVICE}") from None

    return _result_of(f"tarballs/{name}-{version}.tar", record)


def _result_of(path: str, send: Callable[[], Any]) -> dict[str, Any]:
    try:
        found: dict[str, Any] = send()
    except Failed as error:
        if error.aborts_batch:
            raise
        return file_result(path, "failed", str(error))
    return found


COMMANDS = (mirror,)
