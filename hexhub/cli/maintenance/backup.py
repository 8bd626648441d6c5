"""Commands that back up a hub and restore it."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any

import click

from hexhub.backup import InvalidBackup, Progress, catalog, secret as backup_secret
from hexhub.backup.archive import read
from hexhub.backup.reserve import Reserve
from hexhub.cli.common import progress, transfers
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.diagnostics.checks_local import DISK_BAD
from hexhub.cli.framework import deleting, input_files
from hexhub.cli.framework.export_report import ExportReport
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, show
from hexhub.cli.framework.targets import DATA_DIR, STANDALONE
from hexhub.cli.maintenance.backup_locations import (
    LocationType,
    Selection,
    execute,
    list_entries,
)
from hexhub.cli.maintenance.restore import Restore, warn_about_access
from hexhub.errors import StorageFull
from hexhub.formats.configuration.s3_url import S3Url
from hexhub.formats.text.plurals import pluralize

RUN_TIMEOUT_S = 7 * 86400.0
path = click.Path(path_type=Path, dir_okay=False)
passphrase_file = click.option(
    "--passphrase-file",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A file whose first line is the passphrase for the secrets in the backup.",
)


def _parse_time(
    context: click.Context, option: click.Parameter, text: str | None
) -> datetime | None:
    try:
        return None if text is None else catalog.parse_time(text)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None


at_option = click.option(
    "--at",
    callback=_parse_time,
    metavar="TIME",
    help="Use the newest backup at or before this ISO 8601 time. The default time zone is UTC.",
)
include_incomplete = click.option(
    "--include-incomplete",
    is_flag=True,
    help="In a directory, also consider archives that are missing objects.",
)


def _passphrase(file: Path | None) -> str | None:
    if file is None:
        return None
    text = input_files.read_text(file).partition("\n")[0].strip()
    if len(text) < backup_secret.PASSPHRASE_MIN:
        raise Failed(
            f"{file}: the passphrase must have at least {backup_secret.PASSPHRASE_MIN} characters",
            ExitCode.USAGE,
        )
    return text


@click.group("backup", cls=CommandGroup)
def backup() -> None:
    """Create, list, verify and restore backups."""


@backup.command("create")
@example("hub.tar.gz --passphrase-file passphrase.txt")
@click.argument("file", type=path)
@passphrase_file
@click.option(
    "--without-secrets",
    is_flag=True,
    help="Omit secrets. Restoring then requires the current SECRET_KEY_BASE.",
)
@click.option("--tables-only", is_flag=True, help="Omit tarballs and documentation.")
@click.option("--force", is_flag=True, help="Replace FILE if it exists.")
@as_json
@click.pass_obj
def create(
    options: Options,
    file: Path,
    passphrase_file: Path | None,
    without_secrets: bool,
    tables_only: bool,
    force: bool,
    as_json: bool,
) -> None:
    """Write a backup of the running node to FILE and verify it.

    Exit code 10: objects were missing or damaged on the hub and are not in the backup.
    """
    if (passphrase_file is None) == (not without_secrets):
        raise Failed("specify either --passphrase-file or --without-secrets", ExitCode.USAGE)
    if str(file) == "-":
        raise Failed(
            "a backup is verified as a file and cannot go to standard output: name one",
            ExitCode.USAGE,
        )
    if file.exists() and not force:
        raise Failed(f"{file} already exists; use --force to replace it", ExitCode.INVALID)
    body = {"passphrase": _passphrase(passphrase_file), "tables_only": tables_only}
    began = time.monotonic()
    try:
        with options.request_stream("/backup", body) as pieces:
            size, checked = _write_backup(file, _within_reserve(options, file, pieces))
    except InvalidBackup as error:
        raise Failed(f"backup failed: {error}", ExitCode.CORRUPT) from None
    if without_secrets:
        click.echo(
            "hexhub: this backup has no secrets: restoring it requires the "
            "hub's current SECRET_KEY_BASE",
            err=True,
        )
    if not checked.tables_checked:
        click.echo(
            f"hexhub: the checksums match, but the tables were not checked: upgrade this program to "
            f"{checked.header.version}, then run `hexhub backup verify`",
            err=True,
        )
    value = _describe_backup(str(file), checked.summary) | {
        "tables_checked": checked.tables_checked,
        "bytes": size,
        "seconds": round(time.monotonic() - began, 2),
    }
    show(value, as_json, _format_summary(value))
    _warn_about_omitted(len(checked.summary.omitted))
    _require_complete(value)


def _warn_about_omitted(count: int) -> None:
    if count:
        click.echo(
            with_hub(
                f"warning: cached mirror files that this backup lacks: {count}. "
                "On the running hub, `hexhub storage verify --repair` downloads them again; "
                "on an offline hub, import them again"
            ),
            err=True,
        )


def _require_complete(value: dict[str, Any]) -> None:
    if value["missing"]:
        raise Failed(
            f"{pluralize(len(value['missing']), 'object is', 'objects are')} missing from the backup",
            ExitCode.PARTIAL,
        )


def _report_missing(location: Path | S3Url, value: dict[str, Any]) -> None:
    """Fail if objects are missing. Call it last, so that it never blocks a restore."""
    _warn_about_omitted(len(value["omitted"]))
    lacking = len(value["missing"]) + value["lost_files"]
    if lacking and _is_incremental(value) and isinstance(location, Path):
        raise Failed(
            f"objects that are missing or corrupt in the backup: {lacking}. If this is a copy, "
            "copy the directory again, with `rsync --checksum`. Otherwise, run "
            "`hexhub backup run --rescan` on a hub that still has them",
            ExitCode.PARTIAL,
        )
    _require_complete(value)


def _is_incremental(value: dict[str, Any]) -> bool:
    return catalog.parse_name(Path(value["file"]).name, catalog.MANIFEST_SUFFIX) is not None


def _within_reserve(options: Options, file: Path, pieces: Iterator[bytes]) -> Iterator[bytes]:
    if options.is_remote:
        return pieces
    return map(Reserve(file.parent, options.local.data_dir, DISK_BAD).admit, pieces)


def _write_backup(file: Path, pieces: Iterator[bytes]) -> tuple[int, read.VerifiedBackup]:
    try:
        return transfers.save(file, pieces, read.verify_download)
    except (ConnectionError, TimeoutError):
        raise  # Options.request_stream reports these as an unreachable node.
    except StorageFull as error:
        raise Failed(f"backup failed: {error}") from None
    except OSError as error:
        raise Failed(f"backup failed: {error.strerror or error}") from None


def _describe_backup(file: str, checked: read.Summary) -> dict[str, Any]:
    header = checked.header
    return {
        "file": file,
        "created_at": header.created_at.isoformat(),
        "version": header.version,
        "node": header.node,
        "applied": header.applied,
        "fingerprint": header.fingerprint,
        "secrets": header.secrets,
        "tables_only": header.tables_only,
        "recovery": header.recovery,
        "objects": checked.objects,
        "content_bytes": checked.size,
        "missing": list(checked.missing),
        "omitted": list(checked.omitted),
        "unreadable": list(checked.unreadable),
        "labels": checked.labels,
        "lost_files": checked.lost_files,
    }


def _format_summary(value: dict[str, Any]) -> str:
    state = "incomplete" if value["missing"] or value["lost_files"] else "intact"
    content = (
        "tables only (no packages)"
        if value["tables_only"]
        else pluralize(value["objects"], "object")
    )
    secrets = "secrets encrypted" if value["secrets"] == "wrapped" else "no secrets"
    summary = (
        f"{value['file']}: {state}, created at {value['created_at']}, "
        f"log entry {value['applied']}, "
        f"{content}, {value['content_bytes']} bytes, {secrets}, "
        f"signed by {value['fingerprint']}"
    )
    lines = (f"missing  {each}  {value['labels'].get(each, '')}" for each in value["missing"])
    return "\n".join([summary, *map(str.rstrip, lines)])


@contextmanager
def _progress(what: str) -> Iterator[Progress]:
    bar, done = progress.Progress(f"MB {what}"), 0

    def step(size: int) -> None:
        nonlocal done
        done += size
        bar.count(done // 1_000_000)

    try:
        yield step
    finally:
        bar.end()


@backup.command("list")
@example("s3://hexhub-backups/production")
@click.argument("location", type=LocationType(file_okay=False), required=False)
@as_json
@click.pass_obj
def list_backups(options: Options, location: Path | S3Url | None, as_json: bool) -> None:
    """List scheduled backups, newest first.

    LOCATION is a directory or s3://BUCKET/PREFIX, which this machine reads without a node. By
    default, the running node lists its HEXHUB_BACKUP_DIR.
    """
    if location is None:
        value = options.request("GET", "/backups")
    elif options.hub:
        raise Failed(
            "a hub lists only its own HEXHUB_BACKUP_DIR: omit LOCATION or --hub", ExitCode.USAGE
        )
    else:
        entries = execute("listing", list_entries(options, location))
        value = {"location": str(location), "backups": [e.as_json() for e in reversed(entries)]}
    rows = [
        (
            each["created_at"],
            "complete" if each["complete"] else "incomplete",
            "-" if each["bytes"] is None else str(each["bytes"]),
            each["name"],
        )
        for each in value["backups"]
    ]
    table = format_table(rows, ("CREATED", "STATE", "BYTES", "NAME"))
    text = table if rows else f"No backups in {value['location']}."
    show(value, as_json, text + (f"\nWarning: {value['problem']}" if value.get("problem") else ""))
    for each in value["backups"]:  # on stderr, because scripts read the table's columns
        if each.get("tables_only") and not as_json:
            click.echo(f"note: {each['name']} is tables-only, and has no packages", err=True)


@backup.command("run", show_job=lambda job: show_run(job.value, job.as_json))
@example("--rescan")
@click.option(
    "--rescan",
    is_flag=True,
    help="Check an incremental destination again, replace its missing data, and prune.",
)
@as_json
@click.pass_obj
def run(options: Options, rescan: bool, as_json: bool) -> None:
    """Create a backup in the node's HEXHUB_BACKUP_DIR now.

    Exit code 10: objects were missing or damaged on the hub, or old backups were not pruned.
    """
    value = options.request("POST", "/backups", body={"rescan": rescan}, timeout_s=RUN_TIMEOUT_S)
    show_run(value, as_json)


def show_run(value: dict[str, Any], as_json: bool) -> None:
    """Print the result of `backup run`. Raises Failed if it has a warning."""
    show(value, as_json, f"{value['node']} created {value['name']} in {value['location']}.")
    _warn_about_omitted(value.get("omitted", 0))
    if value["warning"]:
        raise Failed(value["warning"], ExitCode.PARTIAL)


@backup.command("claim")
@example("--dry-run")
@click.option("--dry-run", is_flag=True, help="Only show the current owner.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation on a terminal.")
@as_json
@click.pass_obj
def claim(options: Options, dry_run: bool, yes: bool, as_json: bool) -> None:
    """Make this cluster the owner of its HEXHUB_BACKUP_DIR.

    `hexhub takeover` also claims the storage. Never run this in a drill. The previous owner can no longer create
    backups there, and its backups expire under this cluster's retention policy.
    """
    value = options.request("POST", "/backups/claim", body={"dry_run": True})
    others = ", ".join(f"cluster {m['cluster']} (node {m['node']})" for m in value["displaced"])
    used = f"Other clusters registered in {value['location']}: {others or 'none'}."
    if dry_run:
        show(value, as_json, used)
        return
    if others and not yes and deleting.at_terminal():
        deleting.confirm(f"{used}\nTheir backups will stop and expire. Claim it?", abort=True)
    value = options.request("POST", "/backups/claim", body={"dry_run": False})
    show(value, as_json, f"Cluster {value['cluster']} owns {value['location']}.")


@backup.command("verify", target=STANDALONE)
@example("hub.tar.gz --passphrase-file passphrase.txt")
@click.argument("file", type=LocationType())
@at_option
@include_incomplete
@passphrase_file
@as_json
@click.pass_obj
def verify(
    options: Options,
    file: Path | S3Url,
    at: datetime | None,
    include_incomplete: bool,
    passphrase_file: Path | None,
    as_json: bool,
) -> None:
    """Verify the integrity of a backup, and print what a recovery from it needs.

    FILE may also be a directory or s3://BUCKET/PREFIX, which selects the newest backup there.
    With --passphrase-file, also verifies its keys. Exit code 7: the backup is corrupt. Exit code
    10: objects are missing from the backup.
    """
    selection = Selection(file, at, include_incomplete)

    async def check() -> tuple[dict[str, Any], str]:
        async with selection.open(options) as (name, found):
            if passphrase_file is not None and found.header.secrets == "wrapped":
                passphrase = _passphrase(passphrase_file)
                if root := read.decrypt_root_secret(found.header, found.secret, passphrase):
                    read.verify_root_secret(found.header, root)
            elif passphrase_file is not None:
                click.echo(
                    "warning: this backup has no secrets, so the passphrase cannot restore it. Save "
                    "the root secret, or set HEXHUB_BACKUP_PASSPHRASE_FILE on every voter",
                    err=True,
                )
            with _progress("verified") as step:
                checked = await found.verify(step)
            return _describe_backup(name, checked), checked.header.describe_recovery()

    value, recovery = execute("verification", check())
    show(value, as_json, f"{_format_summary(value)}\n{recovery}")
    if value["unreadable"] and not _is_incremental(value):
        raise Failed(
            f"irreplaceable objects in this archive that are corrupt: {len(value['unreadable'])}. "
            "`hexhub backup restore` recovers everything else",
            ExitCode.CORRUPT,
        )
    _report_missing(file, value)
    selection.require_newest()


@backup.command("restore", target=DATA_DIR)
@example("hub.tar.gz --passphrase-file passphrase.txt --dry-run")
@example("s3://hexhub-backups/production --at 2026-01-31T14:30Z --passphrase-file passphrase.txt")
@click.argument("file", type=LocationType())
@at_option
@include_incomplete
@passphrase_file
@click.option("--dry-run", is_flag=True, help="Validate the backup without restoring it.")
@click.option(
    "--replace",
    is_flag=True,
    help="After the backup is verified, move the node's existing data to DATA_DIR/replaced-*.",
)
@as_json
@click.pass_obj
def restore(
    options: Options,
    file: Path | S3Url,
    at: datetime | None,
    include_incomplete: bool,
    passphrase_file: Path | None,
    dry_run: bool,
    replace: bool,
    as_json: bool,
) -> None:
    """Restore a backup into the DATA_DIR of a stopped node.

    FILE may also be a directory or s3://BUCKET/PREFIX, which selects the newest backup there.
    DATA_DIR must be empty, unless you add --replace. A warning names each access setting that is
    more open than at backup time. Objects are written to the configured STORAGE_TYPE, so a backup of
    local storage can be restored to S3.
    The restored hub neither deletes from the original's storage nor writes to its backup
    destination until you run `hexhub takeover`.
    Exit code 10: the hub was restored without the listed objects.
    """
    inputs = [each for each in (file, passphrase_file) if isinstance(each, Path)]
    job = Restore(options.local, _passphrase(passphrase_file), inputs, dry_run, replace, _progress)
    selection = Selection(file, at, include_incomplete, job.has_objects)

    async def work() -> dict[str, Any]:
        async with selection.open(options) as (name, found):
            checked = await job.run(found)
        return _describe_backup(name, checked) | {
            "data_dir": str(options.config.data_dir),
            "objects_checked": job.shortfall.error is None,
            "replaced": job.replaced and str(job.replaced),
            "more_open": warn_about_access(options.local, checked.header),
        }

    value = execute("restore", work())
    outcome = f"restored to {value['data_dir']}; start the node"
    if dry_run:
        outcome = f"the backup can be restored to {value['data_dir']}"
    text = f"{_format_summary(value)}\n{outcome}"
    if not dry_run:
        text += "\nIf this hub replaces the original, then run `hexhub takeover`."
    show(value, as_json, text)
    _report_missing(file, value)
    selection.require_newest()


@backup.command("extract", target=STANDALONE)
@example("/var/backups/hexhub recovered")
@click.argument("file", type=LocationType())
@click.argument("folder", metavar="DIR", type=click.Path(path_type=Path, file_okay=False))
@at_option
@include_incomplete
@as_json
@click.pass_obj
def extract(
    options: Options,
    file: Path | S3Url,
    folder: Path,
    at: datetime | None,
    include_incomplete: bool,
    as_json: bool,
) -> None:
    """Write a backup's packages and documentation to DIR, without its passphrase or root secret.

    FILE may also be a directory or s3://BUCKET/PREFIX, which selects the newest backup there. DIR
    must be empty. Import each DIR/repos/NAME into a new hub with `hexhub import static`. The
    objects of a tables-only backup are read from the configured storage. Exit code 10: a file was
    omitted.
    """
    from hexhub.cli.maintenance.extraction import extract_packages

    selection = Selection(file, at, include_incomplete)

    async def work() -> ExportReport:
        async with selection.open(options) as (_, found):
            with _progress("read") as step:
                return await extract_packages(options, found, folder, step)

    execute("extraction", work()).finish(folder, as_json=as_json)
    selection.require_newest()


COMMANDS = (backup,)
