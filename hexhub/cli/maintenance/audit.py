"""Commands for the audit log."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.progress import Progress
from hexhub.cli.common.transfers import replacing
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, show
from hexhub.cli.framework.targets import HUB_WIDE, STANDALONE
from hexhub.domain.core import audit as audit_log
from hexhub.errors import Malformed
from hexhub.formats.text import text_file
from hexhub.formats.text.control_characters import json_for_terminal
from hexhub.formats.text.plurals import pluralize


@click.group("audit", cls=CommandGroup)
def audit() -> None:
    """Export and verify the audit log."""


@audit.command("export", target=HUB_WIDE)
@example("--since 2026-01-01 --output audit.jsonl")
@click.option("--since", metavar="DATE", help="Start at this ISO 8601 date. [default: all records]")
@click.option(
    "--output",
    "-o",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Write to this file, which is replaced only by a complete export.",
)
@click.option(
    "--standard-names",
    is_flag=True,
    help="Add `position`, `timestamp` and `actor`.",
)
@click.pass_obj
def export(options: Options, since: str | None, output: Path | None, standard_names: bool) -> None:
    """Print the audit log as JSON lines, oldest first, with hashes."""
    if output is None:
        for line in _export_lines(options, since, standard_names):
            click.echo(line)
        return
    bar = Progress("records")
    try:
        with replacing(output) as file:
            for count, line in enumerate(_export_lines(options, since, standard_names), 1):
                file.write(f"{line}\n".encode())
                bar.count(count)
    except OSError as error:
        raise Failed(f"{output}: {error.strerror or error}") from None
    finally:
        bar.end()


def _export_lines(options: Options, since: str | None, standard_names: bool) -> Iterator[str]:
    after = 0
    while True:
        query = {"after": str(after)} | ({"since": since} if since else {})
        lines = options.request("GET", "/audit", query=query)
        if not lines:
            return
        for line in lines:
            added = audit_log.standard_fields(line) if standard_names else {}
            yield json_for_terminal(json.dumps(line | added, ensure_ascii=False))
        after = lines[-1]["place"]


@audit.command("verify", target=STANDALONE)
@example("audit.jsonl")
@click.argument("file", type=click.File("rb"), default="-")
@as_json
def verify(file: BinaryIO, as_json: bool) -> None:
    """Verify that no record in an export was changed or removed."""
    try:
        count = audit_log.verify(
            json.loads(line) for line in text_file.read_lines(file) if line.strip()
        )
    except (Malformed, ValueError, AttributeError) as error:
        raise Failed(f"the hash chain is broken: {error}", ExitCode.INVALID) from None
    if not count:
        raise Failed(
            "the export has no records, so nothing was verified: export it again", ExitCode.INVALID
        )
    show(
        {"records": count, "intact": True, "holds": True},
        as_json,
        f"{pluralize(count, 'record')}, the hash chain is intact",
    )


COMMANDS = (audit,)
