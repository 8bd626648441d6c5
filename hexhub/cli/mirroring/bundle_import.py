"""The command that imports another hub's mirror export."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

import click
import msgspec

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.tar_files import READ_ERRORS
from hexhub.cli.common.transfers import Upload
from hexhub.cli.framework.node import Failed, Options, as_json
from hexhub.cli.mirroring import (
    bundle,
    bundle_advisories,
    bundle_batches,
    bundle_index,
    bundle_members,
    source_requests,
    trust,
)
from hexhub.cli.mirroring.bundle_batches import Transfer
from hexhub.cli.mirroring.mirror import (
    file_result,
    label_results,
    mirror,
    progress,
    report_results,
    select_upstream,
)
from hexhub.formats.text.plurals import pluralize
from hexhub.schema import PUBLIC

FACTS_PER_REQUEST = 50
MISSING = "missing from the export"
DEFERRED_ADVICE = (
    "request it on the connected hub, and export again with --resend installs/ or without --since"
)
TRUNCATED = "If the file is truncated or damaged, transfer it again"


@mirror.command("import")
@click.argument("file", type=click.Path(exists=True))
@click.option(
    "--allow-rsa",
    is_flag=True,
    help="Accept registry files that have only the upstream's RSA signature, as in an old export.",
)
@click.option(
    "--trust-tls",
    is_flag=True,
    help="Accept the unverified files in an export from before 0.13.0, which the exporting hub "
    "admitted over HTTPS.",
)
@as_json
@click.pass_obj
def mirror_import(
    options: Options, file: str, allow_rsa: bool, trust_tls: bool, as_json: bool
) -> None:
    """Import a mirror export from another hub.

    FILE is the export, or the directory into which it was extracted. Each file is verified like a download from the upstream. A cached file that was validated more
    recently is retained, and upstream removals are applied. After an interruption, repeat the command.
    Exit code 10: after the import of a complete mirror, the hub has a gap or lacks an earlier export.
    """
    if file.endswith(bundle_index.SUFFIX):
        raise Failed(
            f"{file} is only for `mirror export --since`; import the export", ExitCode.USAGE
        )
    results, unlisted = [], None
    try:
        with bundle_members.open_export(file) as members:
            manifest = members(bundle.MANIFEST)
            if manifest is not None and len(manifest) > bundle.MANIFEST_SIZE_MAX:
                raise Failed(
                    f"the export's manifest exceeds the limit of {bundle.MANIFEST_SIZE_MAX >> 20} MiB: "
                    "evict unused files on the exporting hub, and export again",
                    ExitCode.USAGE,
                )
            sections, sources, transfer = _read_manifest(manifest)
            unsigned = [name for name, each in sections.items() if each.has_tls_only]
            if (
                transfer
                and PUBLIC not in unsigned
                and any(each.tls_only for each in transfer.batches)
            ):
                unsigned.append(PUBLIC)
            if not trust_tls:
                trust.require_trust_tls(unsigned)
            with_files = {name: each for name, each in sections.items() if each.files}
            trust.import_lists(options, {name: each.key_lists for name, each in with_files.items()})
            waivers = {"allow_rsa": "true"} if allow_rsa else {}
            start = bundle_batches.begin_import(options, transfer) if transfer else 0

            def read(name: str) -> Upload | str:
                """Return a member, or the reason why it cannot be imported."""
                data = members(name)
                if data is not None and len(data) > bundle.FILE_SIZE_MAX:
                    return f"it exceeds the limit of {bundle.FILE_SIZE_MAX >> 20} MiB"
                return MISSING if data is None else data

            for name, section in sections.items():
                results += label_results(
                    name, _import_section(options, name, section, read, waivers)
                )
            for row in progress(sources, len(sources), "Importing sources"):
                results.append(_import_source(options, row, read(row["path"])))
            if transfer:
                is_intact = not any(
                    r["reason"] in (MISSING, bundle_batches.DAMAGED) for r in results
                )
                bundle_batches.record_manifest(options, transfer, is_intact=is_intact)
            # With a wrong key, every file of the batches would fail too.
            if transfer and not any(
                r["path"] in bundle.LISTS and r["status"] == "failed" for r in results
            ):
                problems, unlisted = bundle_batches.import_batches(
                    options, transfer, start, read, waivers
                )
                results += problems
    except READ_ERRORS as error:
        raise Failed(f"{file}: not a mirror export: {error}. {TRUNCATED}", ExitCode.USAGE) from None
    if stale := sum(section.stale for section in sections.values()):
        click.echo(
            f"hexhub: {pluralize(stale, 'file was', 'files were')} stale when exported, and may lack "
            "recent advisories, retirements and removals",
            err=True,
        )
    has_skipped = transfer and options.request("GET", bundle_batches.ROUTE)["missing"]
    for row in results:
        if has_skipped:  # the skipped transfer can have had the removal, and has its own remedy
            row.pop("repeated", None)
        elif row["status"] == "deferred":
            row["reason"] = f"{row['reason']}: {DEFERRED_ADVICE}"
    report_results(results, as_json, unlisted)
    if transfer:
        bundle_batches.report_transfer(options, transfer, as_json=as_json)


def _import_section(
    options: Options,
    upstream: str,
    section: Section,
    read: Callable[[str], Upload | str],
    waivers: Mapping[str, str],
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
    by_path, superseded = {row["path"]: row for row in rows}, set[str]()

    def read_intact(path: str) -> Upload | str:
        data = read(bundle.folder_of(upstream) + path)
        is_unsigned = path.startswith(("installs/", "builds/", "docs/"))
        if is_unsigned and not isinstance(data, str):
            is_damaged = bundle_batches.is_damaged(by_path[path].get("sha256"), data)
            return bundle_batches.DAMAGED if is_damaged else data
        return data

    def send(path: str) -> dict[str, Any]:
        # Mix rejects a list whose signature is another list's.
        other = path.removesuffix(".signed") if path.endswith(".signed") else f"{path}.signed"
        if other in by_path and isinstance(problem := read_intact(other), str):
            return file_result(path, "failed", problem)
        is_superseded = _checksum_subject(path) in superseded
        result = _import_file(
            options, {**query, **waivers}, by_path[path], read_intact(path), is_superseded
        )
        if result["status"] in ("superseded", "removed"):
            superseded.update(_subjects_listed_in(path))
        return result

    sent = {path: send(path) for path in progress(by_path, len(by_path), "Importing")}
    # A list awaits its builds, and a build that replaces one awaits the list's other builds.
    deferred = [path for path, result in sent.items() if result["status"] == "deferred"]
    for path in sorted(deferred, key=lambda path: not _checksum_subject(path)):
        sent[path] = send(path)
        if sent[path]["status"] == "had":
            sent[path] = file_result(path, "fetched")
    results = list(sent.values())
    results += _import_facts(options, query, section.facts)
    results += bundle_advisories.import_records(options, query, section.advisories)
    for name, version, at in section.removals:
        results.append(result := _import_removal(options, query, name, version, at))
        if result["status"] == "removed" and (name, version) in section.repeated:
            result["repeated"] = True
    return results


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
    advisories: object
    repeated: set[tuple[str, str]]
    """The removals that the export named by `--since` had too."""
    key_lists: object | None

    @property
    def has_tls_only(self) -> bool:
        """Whether a file to import was admitted without a valid signature."""
        return any(map(bundle.needs_trust_tls, self.files))


def _read_manifest(
    data: Upload | None,
) -> tuple[dict[str, Section], list[dict[str, Any]], Transfer | None]:
    """Return each upstream's section, the allowed sources' content, and a complete mirror's part."""
    try:
        manifest = json.loads(b"".join(data or ()))
        if (number := manifest["format"]) not in range(1, bundle.FORMAT + 1):
            problem = (
                f"unsupported export format {number} (supported: {bundle.FORMAT}); upgrade HexHub"
            )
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
    listed = section.get("removed", ())
    removals |= {(row["name"], row["version"]): row["at"] for row in listed}
    removed = [(name, version, at) for (name, version), at in removals.items()]
    return Section(
        sorted(rows, key=bundle.export_order),
        removed,
        list(section.get("facts", ())),
        len(section.get("stale", ())),
        section.get("advisories"),
        {(row["name"], row["version"]) for row in listed if row.get("repeated")},
        section.get("key_lists"),
    )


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
    if row.get("tls_only"):  # without --trust-tls, the command has already failed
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
    """Return a result only for a failure."""
    for start in range(0, len(facts), FACTS_PER_REQUEST):
        body = {"facts": facts[start : start + FACTS_PER_REQUEST]}
        try:
            options.request("POST", "/mirror/facts", query=query, body=body)
        except Failed as error:
            if error.aborts_batch:
                raise
            return [file_result("facts", "failed", str(error))]
    return []


def _import_removal(
    options: Options, query: Mapping[str, str], name: str, version: str, at: str
) -> dict[str, Any]:
    body = {"name": name, "version": version, "at": at}

    def record() -> Any:
        return options.request("POST", "/mirror/removed", query=query, body=body)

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
