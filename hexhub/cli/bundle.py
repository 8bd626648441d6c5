"""Commands that export and import the mirror cache, for air-gapped networks."""

from __future__ import annotations

import io
import json
import tarfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from hexhub.cli.mirror import file_result, format_size, mirror, progress, report_results
from hexhub.cli.node import Failed, Options, as_json, show

FORMAT = 1
"""The format version of new exports. All earlier versions can be imported."""
MANIFEST = "hexhub-mirror.json"
FILES = "files/"
FILE_SIZE_MAX = 512 * 1024 * 1024  # an OTP build is about 100 MB
MANIFEST_SIZE_MAX = 64 * 1024 * 1024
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
    partial = target.with_name(target.name + ".part")
    try:
        with tarfile.open(partial, "w", format=tarfile.PAX_FORMAT) as bundle:
            _write(bundle, MANIFEST, json.dumps(manifest).encode())
            for row in progress(rows, len(rows), "Exporting"):
                data = options.request_bytes("GET", "/mirror/bytes", {"path": row["path"]})
                _write(bundle, FILES + row["path"], data)
        partial.replace(target)
    except OSError as error:
        raise Failed(f"{file}: {error.strerror or error}") from None
    finally:
        partial.unlink(missing_ok=True)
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


def _write(bundle: tarfile.TarFile, name: str, data: bytes) -> None:
    entry = tarfile.TarInfo(name)
    entry.size = len(data)
    bundle.addfile(entry, io.BytesIO(data))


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
            rows = _read_manifest(bundle)
            results = [
                _import_file(options, bundle, row) for row in progress(rows, len(rows), "Importing")
            ]
    except (tarfile.TarError, OSError, EOFError) as error:
        raise Failed(f"{file}: not a mirror export: {error}", 2) from None
    report_results(results, as_json)


def _read_manifest(bundle: tarfile.TarFile) -> list[dict[str, Any]]:
    data = _read_member(bundle, MANIFEST, MANIFEST_SIZE_MAX)
    try:
        manifest = json.loads(data or b"")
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


def _read_member(bundle: tarfile.TarFile, name: str, size_max: int) -> bytes | None:
    """The content of an entry; None when it is missing, not a regular file, or too big."""
    try:
        entry = bundle.getmember(name)
    except KeyError:
        return None
    if not entry.isreg() or entry.size > size_max:
        return None
    file = bundle.extractfile(entry)
    return file.read() if file is not None else None


def _import_file(options: Options, bundle: tarfile.TarFile, row: dict[str, Any]) -> dict[str, Any]:
    path = row["path"]
    data = _read_member(bundle, FILES + path, FILE_SIZE_MAX)
    if data is None:
        return file_result(path, "failed", "missing from the export")
    query = {"path": path, "at": str(row.get("checked_at") or row["fetched_at"])}
    if isinstance(row.get("etag"), str):
        query["etag"] = row["etag"]
    try:
        found: dict[str, Any] = json.loads(
            options.request_bytes("POST", "/mirror/bring", query, data)
        )
    except Failed as error:
        if error.exit_code == 6:
            raise
        return file_result(path, "failed", str(error))
    return found


COMMANDS = (mirror,)
