"""Commands that export and import the mirror cache, for air-gapped networks."""

from __future__ import annotations

import json
import tarfile
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import click

from hexhub.cli.mirror import file_result, format_size, mirror, progress, report_results
from hexhub.cli.node import Failed, Options, as_json, show
from hexhub.cli.transfers import Upload, replacing

FORMAT = 1
"""The format version of new exports. All earlier versions can be imported."""
MANIFEST = "hexhub-mirror.json"
FILES = "files/"
FILE_SIZE_MAX = 512 * 1024 * 1024  # an OTP build is about 100 MB
MANIFEST_SIZE_MAX = 64 * 1024 * 1024
IN_MEMORY_MAX = 1024 * 1024
ORDER = ("names", "versions", "packages", "installs", "builds", "tarballs", "docs")
"""Files that others are checked against come first."""


@mirror.command("export")
@click.argument("file", type=click.Path(dir_okay=False))
@as_json
@click.pass_obj
def mirror_export(options: Options, file: str, as_json: bool) -> None:
    """Export the cache and its upstream signatures for an air-gapped hub."""
    rows = [
        row
        for row in options.request("GET", "/mirror/kept")
        if row["path"].partition("/")[0] in ORDER
    ]
    rows.sort(key=_export_order)
    manifest = {
        "format": FORMAT,
        "files": rows,
    }
    target = Path(file)
    try:
        with (
            replacing(target, mode=0o666) as partial,
            tarfile.open(fileobj=partial, mode="w", format=tarfile.PAX_FORMAT) as bundle,
        ):
            _write(bundle, MANIFEST, [json.dumps(manifest).encode()], target.parent)
            for row in progress(rows, len(rows), "Exporting"):
                with options.open("GET", "/mirror/bytes", query={"path": row["path"]}) as response:
                    _write(bundle, FILES + row["path"], response.chunks, target.parent)
    except OSError as error:
        raise Failed(f"{file}: {error.strerror or error}") from None
    size = sum(row["size"] for row in rows)
    value = {"files": len(rows), "bytes": size}
    show(value, as_json, f"Exported {len(rows)} files ({format_size(size)}) to {file}")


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
@as_json
@click.pass_obj
def mirror_import(options: Options, file: str, as_json: bool) -> None:
    """Import a mirror export from another hub.

    Each file is verified like a download from the upstream.
    """
    try:
        with tarfile.open(file, "r:") as bundle:
            entries = {entry.name: entry for entry in bundle}
            rows = _read_manifest(_open_member(bundle, entries.get(MANIFEST), MANIFEST_SIZE_MAX))
            results = []
            for row in progress(rows, len(rows), "Importing"):
                data = _open_member(bundle, entries.get(FILES + row["path"]), FILE_SIZE_MAX)
                results.append(_import_file(options, row, data))
    except (tarfile.TarError, OSError, EOFError) as error:
        raise Failed(f"{file}: not a mirror export: {error}", 2) from None
    report_results(results, as_json)


def _read_manifest(data: Upload | None) -> list[dict[str, Any]]:
    try:
        manifest = json.loads(b"".join(data or ()))
        rows = manifest["files"]
        number = manifest["format"]
        known = all(isinstance(row["path"], str) and row["fetched_at"] for row in rows)
    except (ValueError, TypeError, KeyError, RecursionError):
        raise Failed("not a mirror export: the manifest is missing or invalid", 2) from None
    if number not in range(1, FORMAT + 1):
        raise Failed(f"unsupported export format {number} (supported: {FORMAT}); upgrade HexHub", 2)
    if not known:
        raise Failed("not a mirror export: a manifest entry is incomplete", 2)
    return sorted(rows, key=_export_order)


def _open_member(
    bundle: tarfile.TarFile, entry: tarfile.TarInfo | None, size_max: int
) -> Upload | None:
    """The content of an entry; None when it is missing, not a regular file, or too big."""
    if entry is None or not entry.isreg() or entry.size > size_max:
        return None
    file = bundle.extractfile(entry)
    return Upload(file, entry.size) if file is not None else None


def _import_file(options: Options, row: dict[str, Any], data: Upload | None) -> dict[str, Any]:
    path = row["path"]
    if data is None:
        return file_result(path, "failed", "missing from the export")
    query = {"path": path, "at": str(row.get("checked_at") or row["fetched_at"])}
    if isinstance(row.get("etag"), str):
        query["etag"] = row["etag"]
    try:
        found: dict[str, Any] = options.upload("/mirror/bring", query, data)
    except Failed as error:
        if error.aborts_batch:
            raise
        return file_result(path, "failed", str(error))
    return found


COMMANDS = (mirror,)
