"""Commands that turn the complete mirror on or off, and report its state."""

from __future__ import annotations

import time
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.progress import Progress
from hexhub.cli.framework.deleting import Consent, confirmation_options
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, show
from hexhub.cli.mirroring.mirror import mirror
from hexhub.formats.text.byte_counts import size
from hexhub.formats.text.remaining_work import describe_remaining
from hexhub.formats.text.times import format_time

PATH = "/mirror/complete"
POLL_EVERY_S = 1.0

wait_option = click.option(
    "--wait", is_flag=True, help="Show the progress until no file is pending."
)


@mirror.group("complete", cls=CommandGroup)
def complete() -> None:
    """Cache every package and release of the public upstream."""


@complete.command("on")
@example("--wait")
@wait_option
@as_json
@click.pass_obj
def turn_on(options: Options, wait: bool, as_json: bool) -> None:
    """Turn on the complete mirror for all nodes.

    Allow 50 GB for all of hex.pm. Exit code 1 with --wait: the fill needs an operator.
    """
    _report(options, options.request("POST", PATH, body={"enabled": True}), wait, as_json)


@complete.command("off")
@confirmation_options
@as_json
@click.pass_obj
def turn_off(options: Options, consent: Consent, as_json: bool) -> None:
    """Turn off the complete mirror, and delete the files that only it fetched.

    An offline or paused hub deletes them when it resumes.
    """
    if consent.confirm("the files that only the complete mirror fetched", as_json):
        _report(options, options.request("POST", PATH, body={"enabled": False}), False, as_json)


@complete.command("status")
@example("--wait")
@wait_option
@as_json
@click.pass_obj
def show_status(options: Options, wait: bool, as_json: bool) -> None:
    """Show whether the mirror is complete, or the progress of its fill.

    Exit code 1 with --wait: the complete mirror is off, or the fill needs an operator.
    """
    _report(options, options.request("GET", PATH), wait, as_json)


@complete.command("exceptions")
@as_json
@click.pass_obj
def list_exceptions(options: Options, as_json: bool) -> None:
    """List the files that failed or are excluded, with their reasons.

    An offline hub that imports transfers lists its gaps, and the exporting hub's exceptions.
    """
    value = options.request("GET", f"{PATH}/exceptions")
    rows = [(each["path"], each["reason"], format_time(each["retry_at"])) for each in value]
    table = format_table(rows, ("FILE", "REASON", "NEXT ATTEMPT"))
    show(value, as_json, table if rows else "no exceptions")


def _report(options: Options, status: dict[str, Any], wait: bool, as_json: bool) -> None:
    status = _wait(options, status) if wait else status
    text = f"complete mirror: {status['summary']}"
    if status["failed"] or status["excluded"]:
        text += f"\nTo list the exceptions, run `{with_hub('hexhub mirror complete exceptions')}`."
    show(status, as_json, text)
    if wait and status["state"] == "off":
        raise Failed(f"turn it on with `{with_hub('hexhub mirror complete on')}`", ExitCode.FAILURE)
    if wait and status["needs_action"]:
        raise click.exceptions.Exit(ExitCode.FAILURE)


def _wait(options: Options, status: dict[str, Any]) -> dict[str, Any]:
    bar = Progress("files")
    try:
        while status["state"] not in ("off", "complete") and not status["needs_action"]:
            bar.show(status["stored"], status["files"], _describe_rest(status))
            time.sleep(POLL_EVERY_S)
            status = options.request("GET", PATH)
    finally:
        bar.end()
    Progress.reached = ""
    return status


def _describe_rest(status: dict[str, Any]) -> str:
    if status["reason"]:
        return f": {status['reason']}"
    if status.get("lacking_bytes"):
        return f": about {size(status['lacking_bytes'])} more space is needed"
    left = describe_remaining(status["remaining_bytes"], status["remaining_seconds"])
    return f", {left}" if left else ""
