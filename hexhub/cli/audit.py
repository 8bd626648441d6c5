"""Commands for the audit log."""

from __future__ import annotations

import json
from typing import BinaryIO

import click

from hexhub.cli.groups import CommandGroup
from hexhub.cli.node import Failed, Options, as_json, show
from hexhub.domain.core import audit as audit_log
from hexhub.errors import Malformed
from hexhub.formats import text_file
from hexhub.formats.control_characters import json_for_terminal


@click.group("audit", cls=CommandGroup)
def audit() -> None:
    """Export and verify the audit log."""


@audit.command("export")
@click.option("--since", metavar="DATE", help="Start at this ISO 8601 date. [default: all records]")
@click.pass_obj
def export(options: Options, since: str | None) -> None:
    """Print the audit log as JSON lines, oldest first, with hashes."""
    after = 0
    while True:
        query = {"after": str(after)} | ({"since": since} if since else {})
        lines = options.request("GET", "/audit", query=query)
        if not lines:
            return
        for line in lines:
            click.echo(json_for_terminal(json.dumps(line, ensure_ascii=False)))
        after = lines[-1]["place"]


@audit.command("verify")
@click.argument("file", type=click.File("rb"), default="-")
@as_json
def verify(file: BinaryIO, as_json: bool) -> None:
    """Verify that no record in an export was changed or removed."""
    try:
        count = audit_log.verify(
            json.loads(line) for line in text_file.read_lines(file) if line.strip()
        )
    except (Malformed, ValueError, AttributeError) as error:
        raise Failed(f"the hash chain is broken: {error}", 5) from None
    show({"records": count, "holds": True}, as_json, f"{count} records, the hash chain is intact")


COMMANDS = (audit,)
