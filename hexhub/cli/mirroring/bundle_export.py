"""The command that exports the mirror cache, for air-gapped networks."""

from __future__ import annotations

import hashlib
import json
import shlex
import tarfile
import tempfile
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from functools import partial
from itertools import chain, groupby
from pathlib import Path
from typing import Any, NamedTuple

import click
import msgspec

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.local_node import warn
from hexhub.cli.common.transfers import replacing
from hexhub.cli.framework.groups import example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, show
from hexhub.cli.mirroring import (
    bundle,
    bundle_advisories,
    bundle_batches,
    bundle_entries,
    evicted_prefetches,
    source_requests,
    trust,
)
from hexhub.cli.mirroring.bundle_batches import CompleteExport, Row, Selection
from hexhub.cli.mirroring.mirror import (
    CONCURRENCY,
    FETCH_TIMEOUT_S,
    is_public_disabled,
    label_results,
    mirror,
    progress,
    select_upstream,
    upstream_query,
)
from hexhub.clock import SYSTEM_CLOCK
from hexhub.formats.text.byte_counts import size as format_size
from hexhub.formats.text.plurals import pluralize
from hexhub.formats.text.times import format_time
from hexhub.schema import PUBLIC

IN_MEMORY_MAX = 1024 * 1024


class Content(NamedTuple):
    """The part of an export outside the batches. `files` has each section's, with its upstream."""

    sections: dict[str, Row]
    files: list[tuple[str, Row]]
    sources: list[Row]
    omitted: list[Row]


@mirror.command("export")
@example("mirror.tar")
@example("mirror.tar --upstream oban")
@example("week-2.tar --since week-1.tar.index")
@example("week-3.tar --since week-2.tar.index --resend plug,jason")
@example("project.tar --requested")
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
@click.option(
    "--resend",
    multiple=True,
    metavar="NAME,...",
    help="With --since, export all files of these packages again. FIRST..LAST is a range of names, "
    "`installs/` names the Hex and rebar3 installers, `builds/` Elixir and OTP, and `files/` "
    "everything but the public packages. Repeatable.",
)
@click.option(
    "--format",
    "number",
    type=int,
    metavar="NUMBER",
    help="Require a complete mirror's export in this format. Only 4, the default, is supported.",
)
@click.option(
    "--requested",
    is_flag=True,
    help="Export only the requested and prefetched files, even from a complete mirror.",
)
@as_json
@click.pass_obj
def mirror_export(
    options: Options,
    file: str,
    upstreams: tuple[str, ...],
    since: str | None,
    resend: tuple[str, ...],
    number: int | None,
    requested: bool,
    as_json: bool,
) -> None:
    """Export the cache and its upstream signatures for an air-gapped hub.

    Upstream files are revalidated first. The output lists those that could not be. Git repositories
    from sources are exported as last fetched. A complete mirror exports every package without
    revalidating each, and also writes FILE.index.
    """
    selection = Selection(since, number, frozenset(" ".join(resend).replace(",", " ").split()))
    if requested and any(selection):
        raise Failed("use --requested without --since, --resend and --format", ExitCode.USAGE)
    if resend and not since:
        raise Failed("--resend needs --since: a full export has every package", ExitCode.USAGE)
    if number not in (None, bundle.FORMAT):
        problem = (
            f"format {number} cannot be written: omit --format, and import with 0.11.0 or later"
        )
        raise Failed(problem, ExitCode.USAGE)
    named = [name for name in dict.fromkeys(upstreams) if select_upstream(options, name)]
    complete = None if requested else bundle_batches.begin_export(options, file, selection)
    try:
        content = _select_content(options, named, complete)
        _write_export(options, file, content, complete)
        _report_export(options, file, content, complete, as_json)
    except Failed as error:
        if complete is None or error.aborts_batch:
            raise
        advice = "To export only the requested files, use --requested instead"
        raise Failed(f"{str(error).rstrip('.')}. {advice}", error.exit_code) from None


def _select_content(options: Options, named: list[str], complete: CompleteExport | None) -> Content:
    sources, omitted = source_requests.exportable(options)
    is_skipped = (named or sources) and is_public_disabled(options)
    sections = {PUBLIC: {"files": []} if is_skipped else _section(options, complete=complete)}
    sections |= {name: _section(options, name) for name in named}
    for name, section in sections.items():
        # Not in the manifest, because the name may be withheld.
        omitted += label_results(name, section.pop("omitted", []))
        if complete:
            _omit_unchanged(complete, name, section)
    if complete:
        sources = [
            row for row in sources if "sha256" not in row or complete.add(row["url"], row["sha256"])
        ]
    files = [(name, row) for name, section in sections.items() for row in section["files"]]
    return Content(sections, files, sources, omitted)


def _omit_unchanged(complete: CompleteExport, upstream: str, section: Row) -> None:
    """Add a section to the index, and remove the files and facts that an earlier export had."""
    section["files"] = [
        row
        for row in section["files"]
        if _is_index(row) or complete.add(bundle.folder_of(upstream) + row["path"], row["sha256"])
    ]
    for row in section.get("removed", ()):
        row["repeated"] = not complete.add(f"{upstream}/{row['name']}", row["version"])
    if "facts" in section:
        section["facts"] = [
            row for row in section["facts"] if _is_new_fact(complete, upstream, row)
        ]


def _write_export(
    options: Options, file: str, content: Content, complete: CompleteExport | None
) -> None:
    manifest: Row = {"format": 1, **content.sections[PUBLIC]}
    if named := {name: each for name, each in content.sections.items() if name != PUBLIC}:
        manifest |= {"format": 2, "upstreams": named}
    if content.sources:
        manifest |= {"format": 2, "sources": content.sources}
    try:
        with (
            replacing(Path(file), mode=0o600 if named else 0o666) as output,
            tarfile.open(fileobj=output, mode="w", format=tarfile.PAX_FORMAT) as archive,
        ):
            _write_members(options, archive, Path(file).parent, manifest, content.files, complete)
        if complete:
            complete.index.include_repeated(complete.index_path)
            complete.index.write(complete.index_path)
    except OSError as error:
        raise Failed(f"{file}: {error.strerror or error}") from None


def _report_export(
    options: Options, file: str, content: Content, complete: CompleteExport | None, as_json: bool
) -> None:
    sections, files, sources, omitted = content
    stale = [
        row for name, each in sections.items() for row in label_results(name, each.get("stale", []))
    ]
    rows = [*(row for _, row in files), *sources]
    batches = complete.transfer.batches if complete else []
    count = len(rows) + sum(each.files for each in batches)
    size = sum(row["size"] for row in rows) + (complete.size if complete else 0)
    text = f"Exported {pluralize(count, 'file')} ({format_size(size)}) to {file}"
    if complete:
        text += f"\nMirror: {complete.transfer.summary}"
        text += (
            f"\nTo export only later changes, add --since {shlex.quote(str(complete.index_path))}"
        )
    if complete and complete.unmatched:
        warn(f"--resend matches no stored file of {', '.join(sorted(complete.unmatched))}")
    if stale:
        text = f"{_describe_stale(stale)}\n{text}"
    text = bundle_entries.describe_omitted(omitted) + text
    trust.warn_about_unconfirmed(options, sections)
    value = {
        "files": count,
        "bytes": size,
        "tls_only": sum(map(bundle.needs_trust_tls, rows)) + sum(each.tls_only for each in batches),
        "stale": stale,
        "omitted": omitted,
    }
    if complete:
        value |= {"complete": complete.status, "index": str(complete.index_path)}
    show(value, as_json, text)


def _write_members(
    options: Options,
    archive: tarfile.TarFile,
    folder: Path,
    manifest: dict[str, Any],
    files: list[tuple[str, dict[str, Any]]],
    complete: CompleteExport | None,
) -> None:
    """A complete mirror's manifest comes last, so a truncated export has none."""
    if complete is None:
        _write(archive, bundle.MANIFEST, [_encode_manifest(manifest)], folder)
    for name, row in progress(files, len(files), "Exporting"):
        query = upstream_query(name) | {"path": row["path"]}
        with options.open("GET", "/mirror/bytes", query=query) as response:
            chunks: Iterable[bytes] = response.chunks
            if complete and _is_index(row):  # it may have changed since it was listed
                chunks = [body := b"".join(chunks)]
                row["sha256"] = hashlib.sha256(body).hexdigest()
                if (name, row["path"]) == (PUBLIC, "versions"):
                    complete.expect(body)
            _write(archive, bundle.folder_of(name) + row["path"], chunks, folder)
    sources = manifest.get("sources", [])
    for row in progress(sources, len(sources), "Exporting sources"):
        query = {"url": row["url"], "kind": row["kind"]}
        with options.open(
            "GET", "/sources/bytes", query=query, timeout_s=FETCH_TIMEOUT_S
        ) as response:
            _write(archive, row["path"], response.chunks, folder)
    if complete is not None:
        times = [row["checked_at"] for row in manifest["files"] if row["path"] in bundle.LISTS]
        if len(times) < len(bundle.LISTS):
            raise Failed(
                "the upstream's lists are not cached; run hexhub doctor, then export again"
            )
        lists_at = max(times, key=datetime.fromisoformat)
        complete.transfer.created_at = min(map(datetime.fromisoformat, times))
        complete.write_batches(lambda name, data: _write(archive, name, [data], folder), lists_at)
        # The batches may have files of a signing key that was added meanwhile.
        manifest = manifest | trust.export_lists(options, PUBLIC)
        manifest |= {"format": bundle.FORMAT, "transfer": msgspec.to_builtins(complete.transfer)}
        _write(archive, bundle.MANIFEST, [_encode_manifest(manifest)], folder)


def _encode_manifest(manifest: Mapping[str, Any]) -> bytes:
    if len(data := json.dumps(manifest).encode()) > bundle.MANIFEST_SIZE_MAX:
        raise Failed(
            "no hub could import this export, because it has too many files: evict unused ones, "
            "or export from a connected hub with a complete mirror"
        )
    return data


def _is_new_fact(complete: CompleteExport, upstream: str, row: Mapping[str, Any]) -> bool:
    """An advisory of a package with 900 releases has 900 records, but the entry has it once."""
    path = f"facts/{upstream}/{row['package']}/{row['version']}"
    return not row.get("is_in_entry") and complete.add(path, json.dumps(row))


def _is_index(row: Mapping[str, Any]) -> bool:
    """Whether a file lists others. Its time matters even if its content is unchanged."""
    is_list = row["path"].endswith((".csv", ".signed", "/builds.txt"))
    return is_list or bundle.kind_of(row) in (*bundle.LISTS, "packages")


def _section(
    options: Options, upstream: str = PUBLIC, *, complete: CompleteExport | None = None
) -> dict[str, Any]:
    """Revalidate an upstream's files, and return its part of the manifest."""
    query = upstream_query(upstream)
    list_files = partial(_cached_files, options, query, complete)
    cached = [row for row in list_files() if not row.get("unrequested")]  # the fill renews those
    if complete:  # a newer list would select installers that the fill has yet to download
        cached = [row for row in cached if not row["path"].endswith((".csv", ".csv.signed"))]
    evicted = bundle_entries.missing_entries(cached)
    refreshed = _refresh(options, query, sorted(cached + evicted, key=bundle.export_order))
    obsolete = {path for path, result in refreshed.items() if result["status"] == "obsolete"}
    obsolete -= {row["path"] for row in evicted}  # their tarballs are reported as omitted
    rows = [row for row in list_files() if not _is_obsolete(row, obsolete)]
    rows, omitted = bundle_entries.omit_unverifiable(rows)
    for path in evicted_prefetches.by_upstream(options).get(upstream, ()):
        omitted.append({"path": path, "reason": evicted_prefetches.REASON})
    stale = [
        {"path": row["path"], "checked_at": row["checked_at"], "reason": result["reason"]}
        for row in rows
        if (result := refreshed.get(row["path"]))
        and result["status"] != "obsolete"
        and result["reason"]
    ]
    _backdate_lists(rows, refreshed)
    removed, facts = (_records(options, query, each) for each in ("removed", "facts"))
    facts = [row for row in facts if row["flags"] or row["listing"]]
    section = {"files": rows, "stale": stale, "removed": removed, "facts": facts}
    return (
        section
        | trust.export_lists(options, upstream)
        | {
            "omitted": omitted,
            "advisories": bundle_advisories.export_records(options, query),
        }
    )


def _cached_files(
    options: Options, query: Mapping[str, str], complete: CompleteExport | None
) -> list[dict[str, Any]]:
    if complete:  # the batches have its packages
        listed = options.request("GET", f"{bundle_batches.ROUTE}/files")
        rows, complete.lacking = listed["files"], set(listed.get("lacking", ()))
    else:
        rows = options.request("GET", "/mirror/kept", query=query)
    return sorted(
        (row for row in rows if bundle.kind_of(row) in bundle.ORDER), key=bundle.export_order
    )


def _is_obsolete(row: Mapping[str, Any], obsolete: set[str]) -> bool:
    """A tarball follows its registry entry, unless its row records a removal for older hubs."""
    path = row["path"]
    if bundle.kind_of(row) == "tarballs" and not row.get("removed_at"):
        path = "packages/" + path.removeprefix("tarballs/").partition("-")[0]
    return path in obsolete


def _refresh(
    options: Options, query: Mapping[str, str], rows: list[dict[str, Any]]
) -> dict[str, dict[str, str]]:
    """Revalidate the files that can change, and return the results by path."""

    def refresh(row: dict[str, Any]) -> Any:
        body = {"path": row["path"]}
        return options.request(
            "POST", "/mirror/refresh", query=query, body=body, timeout_s=FETCH_TIMEOUT_S
        )

    rows = [row for row in rows if bundle.kind_of(row) != "tarballs"]
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        # Lists precede the files that they describe, so they are never the newer evidence.
        groups = groupby(rows, key=lambda row: bundle.export_order(row)[:3])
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
        if bundle.kind_of(row) == "packages"
        and refreshed.get(row["path"], {}).get("status") != "stale"
    ]
    for row in rows:
        if row["path"] in bundle.LISTS:
            row["checked_at"] = min([row["checked_at"], *times], key=datetime.fromisoformat)


def _records(options: Options, query: Mapping[str, str], kind: str) -> Any:
    return options.request("GET", f"/mirror/{kind}", query=query)


def _describe_stale(stale: list[dict[str, Any]]) -> str:
    rows = [(row["path"], format_time(row["checked_at"]), row["reason"]) for row in stale]
    table = format_table(rows, ("STALE FILE", "LAST VALIDATED", "REASON"))
    return f"{table}\n\n{pluralize(len(stale), 'file')} may lack recent advisories, retirements and removals"


def _write(archive: tarfile.TarFile, name: str, chunks: Iterable[bytes], folder: Path) -> None:
    # A tar header needs the size first, and a registry file may have changed since it was listed.
    with tempfile.SpooledTemporaryFile(IN_MEMORY_MAX, dir=str(folder)) as spooled:
        for chunk in chunks:
            spooled.write(chunk)
        entry = tarfile.TarInfo(name)
        entry.size, entry.mtime = spooled.tell(), int(SYSTEM_CLOCK.timestamp())
        spooled.seek(0)
        archive.addfile(entry, spooled)


COMMANDS = (mirror,)
