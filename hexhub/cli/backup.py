"""Commands that back up a hub and restore it."""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click

from cluster import ClusterError
from hexhub.backup import (
    InvalidBackup,
    read,
    restore as backup_restore,
    secret as backup_secret,
)
from hexhub.cli import input_files, transfers
from hexhub.cli.groups import CommandGroup
from hexhub.cli.node import Failed, Options, as_json, show
from hexhub.errors import HubError
from hexhub.local.ownership import restore_ownership

CORRUPT, PARTIAL = 7, 10
path = click.Path(path_type=Path, dir_okay=False)
passphrase_file = click.option(
    "--passphrase-file",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A file whose first line is the passphrase for the secrets in the backup.",
)


def _passphrase(file: Path | None) -> str | None:
    if file is None:
        return None
    text = input_files.read_text(file).partition("\n")[0].strip()
    if len(text) < backup_secret.PASSPHRASE_MIN:
        raise Failed(
            f"{file}: the passphrase must have at least {backup_secret.PASSPHRASE_MIN} characters",
            2,
        )
    return text


@click.group("backup", cls=CommandGroup)
def backup() -> None:
    """Create, verify and restore backups."""


@backup.command("create")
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
        raise Failed("specify either --passphrase-file or --without-secrets", 2)
    if file.exists() and not force:
        raise Failed(f"{file} already exists; use --force to replace it", 5)
    body = {"passphrase": _passphrase(passphrase_file), "tables_only": tables_only}
    began = time.monotonic()
    try:
        with options.request_stream("/backup", body) as pieces:
            size, checked = _write_backup(file, pieces)
    except InvalidBackup as error:
        raise Failed(f"backup failed: {error}", CORRUPT) from None
    if without_secrets:
        click.echo(
            "hexhub: this backup has no secrets: restoring it requires the "
            "hub's current SECRET_KEY_BASE",
            err=True,
        )
    value = _describe_backup(file, checked) | {
        "bytes": size,
        "seconds": round(time.monotonic() - began, 2),
    }
    show(value, as_json, _format_summary(value))
    if checked.manifest.missing:
        raise Failed(
            f"{len(checked.manifest.missing)} objects are missing from the backup", PARTIAL
        )


def _write_backup(file: Path, pieces: Iterator[bytes]) -> tuple[int, read.VerifiedBackup]:
    try:
        return transfers.save(file, pieces, read.verify)
    except (ConnectionError, TimeoutError):
        raise  # Options.request_stream reports these as an unreachable node.
    except OSError as error:
        raise Failed(f"backup failed: {error.strerror or error}") from None


def _describe_backup(file: Path, checked: read.VerifiedBackup) -> dict[str, Any]:
    header = checked.header
    return {
        "file": str(file),
        "created_at": header.created_at.isoformat(),
        "version": header.version,
        "node": header.node,
        "applied": header.applied,
        "fingerprint": header.fingerprint,
        "secrets": header.secrets,
        "tables_only": header.tables_only,
        "objects": checked.objects,
        "content_bytes": checked.size,
        "missing": list(checked.manifest.missing),
    }


def _format_summary(value: dict[str, Any]) -> str:
    state = "incomplete" if value["missing"] else "intact"
    summary = (
        f"{value['file']}: {state}, created at {value['created_at']}, "
        f"log entry {value['applied']}, "
        f"{value['objects']} objects, {value['content_bytes']} bytes, secrets {value['secrets']}, "
        f"signed by {value['fingerprint']}"
    )
    return "\n".join([summary, *(f"missing  {checksum}" for checksum in value["missing"])])


@backup.command("verify")
@click.argument("file", type=click.Path(path_type=Path, exists=True, dir_okay=False))
@passphrase_file
@as_json
def verify(file: Path, passphrase_file: Path | None, as_json: bool) -> None:
    """Verify the integrity of a backup.

    With --passphrase-file, also verifies its keys. Exit code 7: the backup is corrupt.
    """
    try:
        checked = read.verify(file)
        if passphrase_file is not None and checked.header.secrets == "wrapped":
            root = read.decrypt_root_secret(
                checked.header, checked.locked, _passphrase(passphrase_file)
            )
            if root is not None:
                read.verify_root_secret(checked.header, root)
    except InvalidBackup as error:
        raise Failed(str(error), CORRUPT) from None
    value = _describe_backup(file, checked)
    show(value, as_json, _format_summary(value))


@backup.command("restore")
@click.argument("file", type=click.Path(path_type=Path, exists=True, dir_okay=False))
@passphrase_file
@click.option("--dry-run", is_flag=True, help="Validate the backup without restoring it.")
@as_json
@click.pass_obj
def restore(
    options: Options, file: Path, passphrase_file: Path | None, dry_run: bool, as_json: bool
) -> None:
    """Restore a backup into an empty DATA_DIR.

    The node must be stopped. Objects are written to the configured STORAGE_TYPE, so a backup of
    local storage can be restored to S3.
    If a bucket or shared STORAGE_PATH already holds objects, the restored hub deletes nothing
    there until you run `hexhub storage claim`.
    """
    try:
        value = asyncio.run(_restore(options, file, _passphrase(passphrase_file), dry_run))
    except InvalidBackup as error:
        raise Failed(str(error), CORRUPT) from None
    except (HubError, ClusterError) as error:
        raise Failed(f"restore failed: {error}") from None
    except OSError as error:
        raise Failed(f"restore failed: {error.strerror or error}") from None
    word = "can be restored" if dry_run else "restored; start the node"
    show(value, as_json, f"{_format_summary(value)}\n{word}, data in {value['data_dir']}")


async def _restore(
    options: Options, file: Path, passphrase: str | None, dry_run: bool
) -> dict[str, Any]:
    from hexhub.node import components, keyring, storage_ownership

    config = options.config
    header, wrapped = read.read_header(file)
    carried = read.decrypt_root_secret(header, wrapped, passphrase)
    given = keyring.existing_root_secret(config)
    old = carried or given
    if old is None:
        raise InvalidBackup(
            "this backup has no secrets: set the SECRET_KEY_BASE of the original hub"
        )
    read.verify_root_secret(header, old)
    backup_restore.check_empty(config.data_dir)
    checked = read.verify(file)
    value = _describe_backup(file, checked) | {"data_dir": str(config.data_dir)}
    if dry_run:
        return value
    config.data_dir.mkdir(parents=True, exist_ok=True, mode=0o700)
    backup_restore.begin(config.data_dir)
    if given is None:
        keyring.save_root_secret(config, old)
    storage = await components.open_storage(config)
    done = 0
    last = time.monotonic()

    def progress(size: int) -> None:
        nonlocal done, last
        done += size
        if sys.stderr.isatty() and time.monotonic() - last > 0.2:
            last = time.monotonic()
            print(f"\r{done * 100 // max(1, checked.size)} %", end="", file=sys.stderr, flush=True)

    try:
        target = backup_restore.Target(
            data_dir=config.data_dir,
            node=config.node_name,
            storage=storage,
            root=given or old,
            shared_storage=not storage_ownership.is_private(config),
        )
        await backup_restore.restore(file, header, old, target, progress)
    finally:
        await storage.close()
        for folder in (config.data_dir, config.storage_path):
            restore_ownership(folder)
    return value


COMMANDS = (backup,)
