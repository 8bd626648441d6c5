"""Commands that list, follow and stop jobs."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import click

from hexhub.cli.automation import hub_config
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.groups import CommandGroup
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, quote_segment, show
from hexhub.cli.maintenance import backup, cluster, compact, storage, tables
from hexhub.cli.mirroring import upstream
from hexhub.cli.packages import publishing, removals, retention
from hexhub.cli.remote import job_polling
from hexhub.cli.server import secret
from hexhub.formats.text.control_characters import for_terminal


@click.group("job", cls=CommandGroup)
def job() -> None:
    """List, follow and stop long-running jobs."""


@job.command("list")
@as_json
@click.pass_obj
def list_jobs(options: Options, as_json: bool) -> None:
    """List the recent jobs of all nodes, newest first."""
    value = options.request("GET", "/jobs")
    rows = [
        (
            row["id"],
            f"{row['kind']} {row['about']}".strip(),
            row["state"],
            f"{row['done']}/{row['total']}" if row["total"] else "",
            row["node"],
            row["started_by"].removeprefix("user:"),
        )
        for row in value
    ]
    titles = ("ID", "JOB", "STATE", "PROGRESS", "NODE", "USER")
    show(value, as_json, format_table(rows, titles) if rows else "no jobs")


@job.command("attach")
@click.argument("id")
@click.option(
    "--exit-code", is_flag=True, help="For `apply --plan`, exit with 11 when there are changes."
)
@as_json
@click.pass_obj
def attach(options: Options, id: str, exit_code: bool, as_json: bool) -> None:
    """Wait for a job, then print its command's output and exit with its code.

    Exit code 6: the job was stopped or lost, or its result is no longer available.
    """
    found = options.request("GET", f"/jobs/{quote_segment(id)}")
    click.echo(for_terminal(f"hexhub: node {found['node']}"), err=True)
    if found["kind"] == "release.scan":
        publishing.follow_scan(options, id, as_json)
        return
    ended = job_polling.wait(options.transport, id)
    if ended["command"]:
        response = job_polling.response_of(ended)
        response.print_warning()
        if response.status >= 400:
            raise response.failure()
        arguments = ended["response"]["arguments"]
        _show_result(ended["kind"], response.json(), arguments, as_json)
        if exit_code and "plan" in arguments and hub_config.changes_of(response.json()):
            raise SystemExit(ExitCode.PLAN_HAS_CHANGES)
    elif ended["state"] != "done":
        raise Failed(
            f"{ended['state']}: {ended['result']}",
            ExitCode.FAILURE if ended["state"] == "failed" else ExitCode.UNAVAILABLE,
        )
    else:
        show(ended, as_json, ended["result"])
        if ended["failed"]:
            raise Failed(
                f"the job failed for {ended['failed']} items: see /admin/jobs/{id}",
                ExitCode.PARTIAL,
            )


def _printers(
    value: Any, arguments: dict[str, Any], as_json: bool
) -> dict[str, Callable[[], None]]:
    return {
        "apply": lambda: hub_config.show_changes(value, as_json),
        "backup run": lambda: backup.show_run(value, as_json),
        "cluster demote": lambda: cluster.show_role(
            value, as_json, arguments["name"], "read replica"
        ),
        "cluster promote": lambda: cluster.show_role(value, as_json, arguments["name"], "voter"),
        "cluster remove": lambda: cluster.show_removal(value, as_json, arguments["name"]),
        "cluster snapshot": lambda: cluster.show_snapshot(value, as_json),
        "compact": lambda: compact.show_compaction(value, as_json),
        "org delete": lambda: removals.show_org_deletion(value, as_json, arguments["organization"]),
        "package move": lambda: removals.show_move(
            value, as_json, f"{arguments['repository']}/{arguments['name']}"
        ),
        "package remove": lambda: removals.show_removal(value, as_json),
        "retention run": lambda: retention.show_run(value, as_json),
        "retention set": lambda: retention.show_change(value, as_json, "dry_run" in arguments),
        "secret repair": lambda: secret.show_repair(value, as_json),
        "storage stats": lambda: storage.show_stats(value, as_json),
        "storage sweep": lambda: storage.show_sweep(value, as_json),
        "storage verify": lambda: storage.show_verification(value, as_json, "repair" in arguments),
        "tables check": lambda: tables.show_check(value, as_json),
        "upstream remove": lambda: upstream.show_removal(value, as_json),
    }


def _show_result(command: str, value: Any, arguments: dict[str, Any], as_json: bool) -> None:
    printers = _printers(value, arguments, as_json)
    if command not in printers:  # such as one page of a slow list
        raise Failed(
            f"this job has finished, but was only one step of {command}: run it again",
            ExitCode.UNAVAILABLE,
        )
    printers[command]()


@job.command("stop")
@click.argument("id")
@as_json
@click.pass_obj
def stop(options: Options, id: str, as_json: bool) -> None:
    """Stop a job. Completed work is not undone."""
    value = options.request("POST", f"/jobs/{quote_segment(id)}/stop")
    state = "stopping" if value["state"] == "running" else value["state"]
    show(value, as_json, f"Job {id}: {state}")


COMMANDS = (job,)
