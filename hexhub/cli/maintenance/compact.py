"""`hexhub compact`: reclaim unused space in the database files."""

from __future__ import annotations

from typing import Any

import click

from hexhub.cli.framework.groups import Command
from hexhub.cli.framework.node import Options, as_json, show

TIMEOUT_S = 3600.0


@click.command("compact", cls=Command, show_job=lambda job: show_compaction(job.value, job.as_json))
@as_json
@click.pass_obj
def compact(options: Options, as_json: bool) -> None:
    """Reclaim unused disk space in the database and Raft log.

    The node keeps running, and needs free space for a temporary copy of the database. Compaction
    also runs automatically after a snapshot when more than half of the database file is unused.
    """
    value = options.request("POST", "/compact", timeout_s=TIMEOUT_S)
    show_compaction(value, as_json)


def show_compaction(value: dict[str, Any], as_json: bool) -> None:
    """Print the result of `compact`."""
    text = f"{value['bytes_before']} bytes on disk before, {value['bytes_after']} after"
    show(value, as_json, text)


COMMANDS = (compact,)
