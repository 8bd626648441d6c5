"""Commands that migrate a running cluster between local and S3 storage."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any, TypeVar

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.progress import Progress
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, show
from hexhub.cli.framework.units import Duration
from hexhub.formats.text.plurals import pluralize

F = TypeVar("F", bound=Callable[..., Any])

PATH = "/storage/migration"
POLL_S = 1.0
REQUEST_TIMEOUT_S = 90.0
FAILED_POLLS_MAX = 10
"""An election or a restarting node must not end the wait."""


@click.group("migration", cls=CommandGroup)
def migration() -> None:
    """Migrate a running cluster between local and S3 storage."""


def _waiting(command: F) -> F:
    wait = click.option(
        "--no-wait", is_flag=True, help="Return while the cluster is still copying."
    )
    timeout = click.option(
        "--timeout",
        type=Duration("s", least=1),
        help="Stop waiting after this time, such as 90s. The cluster continues. [default: no limit]",
    )
    return wait(timeout(command))


_force = click.option(
    "--force",
    is_flag=True,
    help="End the migration without checking members or objects, such as after losing the bucket.",
)


@migration.command("start")
@example("--to s3")
@click.option("--to", required=True, type=click.Choice(["s3", "local"]), help="The destination.")
@_waiting
@as_json
@click.pass_obj
def start(options: Options, to: str, no_wait: bool, timeout: int | None, as_json: bool) -> None:
    """Write to both storages, and copy the existing objects.

    Every member needs the S3 settings. Repeat the command to continue waiting. Afterwards, restart
    each member with the new STORAGE_TYPE, and run `hexhub storage migration finish`.
    Exit codes: 5 a member is not prepared, 6 timed out.
    """
    value = options.request("POST", f"{PATH}/start", body={"to": to}, timeout_s=REQUEST_TIMEOUT_S)
    if not no_wait:
        value = _wait_while(options, value, "copying", timeout)
        if value["state"] in ("none", "canceling"):
            raise Failed("the migration was ended by another command", ExitCode.INVALID)
    show(value, as_json, _describe(value))


@migration.command("finish")
@_force
@_waiting
@as_json
@click.pass_obj
def finish(
    options: Options, force: bool, no_wait: bool, timeout: int | None, as_json: bool
) -> None:
    """Verify the new storage, and stop writing to the old one.

    Every member must run with the new STORAGE_TYPE. The old storage is not deleted.
    Exit codes: 5 a member still uses the old storage, 6 timed out.
    """
    _end(options, "finish", force=force, no_wait=no_wait, timeout=timeout, as_json=as_json)


@migration.command("cancel")
@_force
@_waiting
@as_json
@click.pass_obj
def cancel(
    options: Options, force: bool, no_wait: bool, timeout: int | None, as_json: bool
) -> None:
    """Return to the old storage, and stop writing to the new one.

    Every member must run with the old STORAGE_TYPE. The copies are not deleted.
    Exit codes: 5 a member uses the new storage, 6 timed out.
    """
    _end(options, "cancel", force=force, no_wait=no_wait, timeout=timeout, as_json=as_json)


@migration.command("status")
@as_json
@click.pass_obj
def status(options: Options, as_json: bool) -> None:
    """Show the state of the migration, each member's storage, and the next step."""
    value = options.request("GET", PATH, timeout_s=REQUEST_TIMEOUT_S)
    show(value, as_json, _describe(value))


def _end(
    options: Options, verb: str, *, force: bool, no_wait: bool, timeout: int | None, as_json: bool
) -> None:
    body = {"force": force}
    value = options.request("POST", f"{PATH}/{verb}", body=body, timeout_s=REQUEST_TIMEOUT_S)
    if not no_wait:
        value = _wait_while(options, value, f"{verb}ing", timeout)
        if value["state"] != "none":
            raise Failed(
                f"another command changed the migration to {value['state']}", ExitCode.INVALID
            )
    text = _describe(value)
    if force:
        text += with_hub(
            "\nThe objects were not verified: run `hexhub storage verify` on each node."
        )
    elif verb == "finish" and not no_wait:
        text += with_hub(
            "\nBefore you delete the old storage, run `hexhub storage verify --deep` and create a "
            "backup: earlier backups may contain no objects."
        )
    show(value, as_json, text)


def _wait_while(
    options: Options, value: dict[str, Any], state: str, timeout: int | None
) -> dict[str, Any]:
    deadline = time.monotonic() + (timeout or float("inf"))
    bar, failures, reported = Progress("objects"), 0, None
    try:
        while value["state"] == state:
            if value["waiting_for"] and value["waiting_for"] != reported:
                bar.end()
                click.echo(f"hexhub: waiting: {value['waiting_for']}", err=True)
                reported = value["waiting_for"]
            if value["pending"] is not None:
                bar.show(value["total"] - value["pending"], value["total"])
            if time.monotonic() > deadline:
                raise Failed(
                    f"the migration is still {state}, and continues in the background: see "
                    "`hexhub storage migration status`",
                    ExitCode.UNAVAILABLE,
                )
            time.sleep(POLL_S)
            try:
                value, failures = options.request("GET", PATH, timeout_s=REQUEST_TIMEOUT_S), 0
            except Failed:
                if (failures := failures + 1) > FAILED_POLLS_MAX:
                    raise
    finally:
        bar.end()
    return value


def _describe(value: dict[str, Any]) -> str:
    state, target = value["state"], value["target"]
    lines = [
        f"Migration to {target} storage: {state}."
        if target
        else "No storage migration is in progress."
    ]
    lines += [f"  {name}: {kind or 'unknown'}" for name, kind in sorted(value["members"].items())]
    if value["pending"]:
        lines.append(
            f"{value['pending']} of {pluralize(value['total'], 'object remains', 'objects remain')} to be copied."
        )
    if value["waiting_for"]:
        lines.append(f"Waiting: {value['waiting_for']}.")
    if value["missing"]:
        lines.append(
            f"{pluralize(value['missing'], 'object was', 'objects were')} missing or corrupt in "
            "both storages: list them with `hexhub storage verify`."
        )
    if state == "copied":
        remaining = sorted(name for name, kind in value["members"].items() if kind != target)
        setting = "STORAGE_TYPE=local" if target == "local" else "STORAGE_TYPE=s3 (or hybrid)"
        restart = f"restart {', '.join(remaining)} with {setting}, one at a time, then "
        lines.append(f"Next: {restart if remaining else ''}run `hexhub storage migration finish`.")
    return with_hub("\n".join(lines))
