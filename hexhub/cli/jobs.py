"""Commands that list, follow and stop jobs."""

from __future__ import annotations

import click

from hexhub.cli.automation import hub_config
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.commands import find_command
from hexhub.cli.framework.groups import CommandGroup, JobResult, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, quote_segment, show
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.cli.packages import publishing
from hexhub.cli.remote import job_polling
from hexhub.formats.text.accounts import Account
from hexhub.formats.text.control_characters import for_terminal
from hexhub.formats.text.plurals import pluralize


@click.group("job", cls=CommandGroup, target=HUB_WIDE)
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
            f"{row['kind']} {row['subject']}".strip(),
            row["state"],
            f"{row['done']}/{row['total']}" if row["total"] else "",
            row["node"],
            Account(row["started_by"]).label,
        )
        for row in value
    ]
    titles = ("ID", "JOB", "STATE", "PROGRESS", "NODE", "USER")
    show(value, as_json, format_table(rows, titles) if rows else "no jobs")


@job.command("attach")
@example("JOB_ID")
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
        _show_result(ended["kind"], JobResult(response.json(), as_json, arguments))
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
                f"the job failed for {pluralize(ended['failed'], 'item')}: see /admin/jobs/{id}",
                ExitCode.PARTIAL,
            )


def _show_result(kind: str, result: JobResult) -> None:
    command = find_command(kind)
    if command is None or command.show_job is None:  # such as one page of a slow list
        raise Failed(
            f"this job has finished, but was only one step of {kind}: run it again",
            ExitCode.UNAVAILABLE,
        )
    command.show_job(result)


@job.command("stop")
@example("JOB_ID")
@click.argument("id")
@as_json
@click.pass_obj
def stop(options: Options, id: str, as_json: bool) -> None:
    """Stop a job. Completed work is not undone."""
    value = options.request("POST", f"/jobs/{quote_segment(id)}/stop")
    state = "stopping" if value["state"] == "running" else value["state"]
    show(value, as_json, f"Job {id}: {state}")


COMMANDS = (job,)
