"""Commands for object storage: statistics, garbage collection, ownership, verification, migration."""

from __future__ import annotations

import asyncio
import json
import sys
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

import click

from hexhub.cli.common import node_files
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.progress import Progress
from hexhub.cli.framework.deleting import confirm
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, show
from hexhub.cli.framework.targets import DATA_DIR
from hexhub.cli.framework.units import Duration
from hexhub.cli.maintenance.storage_migration import migration
from hexhub.errors import HubError
from hexhub.formats.text.plurals import pluralize

STATS_LABELS = {
    "objects": "objects",
    "bytes": "bytes",
    "referenced": "referenced",
    "unreferenced": "unreferenced",
    "unreferenced_bytes": "unreferenced bytes",
    "damaged": "damaged",
    "missing": "missing",
    "pending_objects": "awaiting replication",
}


@click.group("storage", cls=CommandGroup)
def storage() -> None:
    """Verify, clean up and migrate object storage."""


@storage.command("stats", show_job=lambda job: show_stats(job.value, job.as_json))
@as_json
@click.pass_obj
def stats(options: Options, as_json: bool) -> None:
    """Show total and unused storage."""
    value = options.request("GET", "/storage", timeout_s=600)
    show_stats(value, as_json)


def show_stats(value: dict[str, Any], as_json: bool) -> None:
    """Print the result of `storage stats`."""
    lines = [f"{label}: {value[name]}" for name, label in STATS_LABELS.items() if name in value]
    if entries := value.get("data_directory"):  # a member of 0.12 omits it
        lines.append(f"data directory bytes: {sum(entries.values())}")
        largest_first = sorted(entries.items(), key=lambda each: -each[1])
        lines += [f"  {name}: {size}" for name, size in largest_first if size]
    show(value, as_json, "\n".join(lines))


@storage.command("sweep", show_job=lambda job: show_sweep(job.value, job.as_json))
@example("--dry-run")
@click.option("--dry-run", is_flag=True, help="Only show what would be deleted.")
@click.option(
    "--older-than",
    "hours",
    type=Duration("h"),
    default=24,
    show_default=True,
    help="Minimum age in hours, at least 1, or a duration such as 7d.",
)
@as_json
@click.pass_obj
def sweep(options: Options, dry_run: bool, hours: int, as_json: bool) -> None:
    """Delete unused objects (garbage collection).

    Recent objects are kept, because they may belong to uploads in progress.
    Exit code 5: this cluster is not the owner and only writer of the storage.
    """
    body = {"dry_run": dry_run, "older_than_s": hours * 3600}
    value = options.request("POST", "/storage/sweep", body=body, timeout_s=600)
    show_sweep(value, as_json)


def show_sweep(value: dict[str, Any], as_json: bool) -> None:
    """Print the result of `storage sweep`."""
    if skipped := value.get("skipped"):
        click.echo(f"hexhub: sweep skipped: {skipped}", err=True)
    if "would_delete" in value:
        lines = [f"{each['object']}  {each['bytes']} bytes" for each in value["objects"]]
        show(value, as_json, "\n".join([*lines, f"{value['would_delete']} would be deleted"]))
    else:
        show(value, as_json, f"{value['deleted']} deleted")


@storage.command("claim")
@example("--dry-run")
@click.option("--dry-run", is_flag=True, help="Only list the other clusters that use the storage.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation on a terminal.")
@as_json
@click.pass_obj
def claim(options: Options, dry_run: bool, yes: bool, as_json: bool) -> None:
    """Make this cluster the owner of its bucket or STORAGE_PATH.

    This enables garbage collection, which deletes every object that this cluster does not
    reference. Stop all other clusters that use the storage first.
    """
    value = options.request("POST", "/storage/claim", body={"dry_run": True})
    others = ", ".join(f"cluster {m['cluster']} (node {m['node']})" for m in value["displaced"])
    used = f"Other clusters registered in this storage: {others or 'none'}."
    if dry_run:
        show(value, as_json, used)
        return
    if value["problem"] and not yes and sys.stdin.isatty():
        question = "Objects that this cluster does not reference will be deleted. Claim it?"
        confirm(f"{used}\n{question}", abort=True)
    value = options.request("POST", "/storage/claim", body={"dry_run": False})
    if value["problem"]:
        raise Failed(
            f"{value['problem']}. Stop that cluster and run this command again.", ExitCode.INVALID
        )
    text = f"Cluster {value['cluster']} owns the storage. Garbage collection is enabled."
    show(value, as_json, text + (f"\nUnregistered: {others}" if others else ""))


@storage.command(
    "verify",
    show_job=lambda job: show_verification(job.value, job.as_json, "repair" in job.arguments),
)
@example("--deep --repair")
@click.option("--deep", is_flag=True, help="Also read every object and verify its checksum.")
@click.option("--repair", is_flag=True, help="Replace damaged objects from peers or the upstream.")
@as_json
@click.pass_obj
def verify(options: Options, deep: bool, repair: bool, as_json: bool) -> None:
    """Check that every referenced object exists. With local storage, run it on each node.

    Exit codes: 6 the check could not be completed, 7 objects are missing or corrupt.
    """
    show_verification(_run_verification(options, {"deep": deep, "repair": repair}), as_json, repair)


def show_verification(last: dict[str, Any], as_json: bool, repair: bool) -> None:
    """Print the last line of a verification. Raises Failed unless every object is intact."""
    if "result" not in last:
        reason = last.get("error", "the node closed the connection")
        raise Failed(f"verification could not be completed: {reason}", ExitCode.UNAVAILABLE)
    report = last["result"]
    damaged, repaired = report["damaged"], report["repaired"]
    lines = [_describe(each, "repaired") for each in repaired]
    lines += [_describe(each, each["problem"]) for each in damaged]
    lines.append(f"{report['checked']} checked, {len(repaired)} repaired, {len(damaged)} damaged")
    show(report, as_json, "\n".join(lines))
    if damaged:
        remedy = "restore them from a backup, or repeat an unfinished storage migration"
        advice = remedy if repair else "run this command with --repair"
        raise Failed(f"objects are missing or corrupt: {advice}", ExitCode.CORRUPT)


def _describe(finding: dict[str, Any], state: str) -> str:
    reason = f" ({finding['error']})" if finding["error"] else ""
    return f"{state}  {finding['object']}  {', '.join(finding['used_by'])}{reason}"


def _run_verification(options: Options, body: dict[str, bool]) -> Any:
    bar = Progress("objects")
    last: dict[str, Any] = {}
    try:
        with options.request_stream("/storage/verify", body) as pieces:
            for last in _json_lines(pieces):
                if "checked" in last:
                    bar.show(last["checked"], last["total"], f", {last['repaired']} repaired")
    finally:
        bar.end()
    return last


def _json_lines(pieces: Iterator[bytes]) -> Iterator[dict[str, Any]]:
    pending = bytearray()
    for piece in pieces:
        pending += piece
        if b"\n" in piece:
            *lines, pending = pending.split(b"\n")
            yield from map(json.loads, lines)


@storage.command("migrate", target=DATA_DIR)
@example("--to s3")
@click.option("--to", required=True, type=click.Choice(["s3", "local"]), help="The destination.")
@click.option("--no-read-back", is_flag=True, help="Skip verification of the copies.")
@as_json
@click.pass_obj
def migrate(options: Options, to: str, no_read_back: bool, as_json: bool) -> None:
    """Copy one node's objects between local storage and S3.

    The node can keep running, and rerunning the command resumes the copy. To finish, stop the node,
    run the command once more, set STORAGE_TYPE and start the node. To migrate a running cluster,
    use `hexhub storage migration` instead.
    Exit code 10: some objects were not copied.
    """
    with node_files.writing(options.local, options.config.storage_path):
        value = asyncio.run(_migrate(options, to, not no_read_back))
    corrupt = set(value.pop("corrupt"))
    value["omitted"] = sorted(_find_cached(options, corrupt)) if corrupt else []
    for name in value["omitted"]:
        del value["failed"][name]
        click.echo(
            f"warning: omitted the corrupt cached file {name}; "
            "`hexhub storage verify --repair` downloads it again",
            err=True,
        )
    text = (
        f"{pluralize(value['wanted'], 'object')}: {value['there']} already present, {value['copied']} copied "
        f"({value['copied_bytes']} bytes), {len(value['failed'])} failed"
    )
    show(value, as_json, text)
    if not value["wanted"]:
        where = options.config.storage_path if to == "s3" else "the bucket"
        setting = "STORAGE_PATH" if to == "s3" else "the S3 settings"
        click.echo(f"hexhub: {where} has no objects; check {setting}", err=True)
    for name, reason in value["failed"].items():
        click.echo(f"hexhub: {name}: {reason}", err=True)
    if value["failed"]:
        advice = "run this again"
        if corrupt.intersection(value["failed"]):
            advice = (
                f"repair the corrupt ones (docs/operations/storage-verification.md), then {advice}"
            )
        raise Failed(f"some objects were not copied; {advice}", ExitCode.PARTIAL)


def _find_cached(options: Options, corrupt: set[str]) -> set[str]:
    """Return the corrupt objects that only the mirror uses; none if the tables cannot be read."""
    from cluster import ClusterError, DataInUse
    from cluster.offline import view_unchanged
    from hexhub.domain.core import objects
    from hexhub.schema import schema

    directory = options.config.data_dir / "cluster"
    if not directory.is_dir():
        return set()
    try:
        with view_unchanged(directory, schema) as view:
            used = corrupt.intersection(map(bytes.hex, objects.referenced_checksums(view)))
            return used.difference(map(bytes.hex, objects.hosted_checksums(view)))
    except DataInUse:
        return _query_cached(options, corrupt)
    except (ClusterError, OSError):
        return set()


def _query_cached(options: Options, corrupt: set[str]) -> set[str]:
    """Like `_find_cached`, for a running node. It hashes objects only if the damage is new to it."""
    uses: dict[str, list[str]] = {}
    with suppress(Failed):
        for deep in (False, True):
            result = _run_verification(options, {"deep": deep, "repair": False}).get("result", {})
            uses |= {each["object"]: each["used_by"] for each in result.get("damaged", ())}
            if corrupt.issubset(uses):
                break
    return {
        name
        for name in corrupt.intersection(uses)
        if all(label.startswith("mirror ") for label in uses[name])
    }


async def _migrate(options: Options, to: str, read_back: bool) -> dict[str, Any]:
    from hexhub.node.wiring import components
    from hexhub.storage.copying.migrate import MigrationReport, migrate
    from hexhub.storage.disk.local import LocalStorage, is_read_only
    from hexhub.storage.s3.storage import S3Storage
    from hexhub.storage.spool import Spool

    config = options.config
    bar = Progress("objects")

    def progress(report: MigrationReport) -> None:
        done = report.there + report.copied + len(report.failed)
        bar.show(done, report.wanted, f", {report.copied_bytes} bytes copied")

    try:
        config.storage_path.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise Failed(f"{config.storage_path} cannot be created: {error.strerror}") from None
    read_only = is_read_only(config.storage_path)
    if read_only and to == "local":
        raise Failed(f"{config.storage_path} is not writable: correct STORAGE_PATH or its disk")
    bucket = await S3Storage.connect(components.bucket_of(config))
    local = LocalStorage(config.storage_path)
    try:
        await bucket.check()
        source, target = (local, bucket) if to == "s3" else (bucket, local)
        # A copy can be renamed into place from STORAGE_PATH. Its parent may not be writable.
        with tempfile.TemporaryDirectory(dir=None if read_only else config.storage_path) as folder:
            spool = Spool(Path(folder) / "spool")
            report = await migrate(source, target, spool, progress, read_back=read_back)
    except HubError as error:
        raise Failed(str(error)) from None
    finally:
        bar.end()
        await bucket.close()
        await local.close()
    return asdict(report) | {"total": report.wanted, "already_present": report.there}


storage.add_command(migration)

COMMANDS = (storage,)
