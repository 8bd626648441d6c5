"""The command that searches the download history."""

from __future__ import annotations

import json
from collections.abc import Iterator
from itertools import chain, islice
from textwrap import indent
from typing import Any

import click

from hexhub.cli.framework.groups import Command, example
from hexhub.cli.framework.node import Options, as_json, format_table, print_warnings
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.domain.core.typed_names import MATCHED_MAX
from hexhub.formats.repository.download_events import HistoryEntry, credential_identity
from hexhub.formats.text.control_characters import for_terminal
from hexhub.formats.text.spreadsheet import csv_line

HEADINGS = (
    "RELEASE",
    "SOURCE",
    "OWNER",
    "CREDENTIAL",
    "FIRST DAY",
    "LAST DAY",
    "LAST IP",
    "IDENTITY",
)


@click.command("downloads", cls=Command, target=HUB_WIDE)
@example("--package jason --version 1.4.0")
@example("--org acme --key ci --csv")
@click.option("--package", metavar="[REPOSITORY/]NAME", help="List downloads of this package.")
@click.option("--version", metavar="VERSION", help="List downloads of this exact version.")
@click.option(
    "--key",
    metavar="NAME",
    help="List downloads with keys of this name or identity, even if revoked.",
)
@click.option("--user", metavar="NAME", help="List downloads with this user's credentials.")
@click.option("--org", metavar="NAME", help="List downloads with this organization's credentials.")
@click.option("--csv", "as_csv", is_flag=True, help="Print CSV.")
@as_json
@click.pass_obj
def downloads(options: Options, /, as_csv: bool, as_json: bool, **filters: str | None) -> None:
    """List which credentials downloaded which releases.

    Notes on standard error state which downloads the result cannot include.
    """
    if as_csv and as_json:
        raise click.UsageError("use either --csv or --json")
    summary: dict[str, Any] = {}
    rows = _fetch(options, {name: value for name, value in filters.items() if value}, summary)
    rows = chain(list(islice(rows, 1)), rows)  # a refused filter must print nothing
    if as_csv:
        click.echo(csv_line(HistoryEntry._fields).decode(), nl=False)
        for row in rows:
            cells = (for_terminal(row[name]) for name in HistoryEntry._fields)
            click.echo(csv_line(cells).decode(), nl=False)
    elif as_json:
        _print_json(rows, summary)
    else:
        table = [_cells(row) for row in rows]
        click.echo(format_table(table, HEADINGS) if table else "No recorded downloads match.")
    if not as_json:
        for limit in summary["limits"]:
            click.echo(for_terminal(f"note: {limit}"), err=True)
    print_warnings(summary)


def _fetch(
    options: Options, query: dict[str, str], summary: dict[str, Any]
) -> Iterator[dict[str, str]]:
    """Yield the rows page by page, because a full history is large. `summary` gets the other keys."""
    while True:
        page = options.request("GET", "/downloads", query=query)
        yield from page.pop("downloads")
        cursor = page.pop("next")
        for key in page.keys() & {"matched", "suggestions", "warnings"}:
            page[key] = list(dict.fromkeys(summary.get(key, []) + page[key]))[:MATCHED_MAX]
        summary |= page
        if cursor is None:
            return
        query = query | {"after": cursor}


def _print_json(rows: Iterator[dict[str, str]], summary: dict[str, Any]) -> None:
    click.echo('{\n  "downloads": [', nl=False)
    separator = "\n"
    for row in rows:
        click.echo(separator + indent(json.dumps(row, indent=2), "    "), nl=False)
        separator = ",\n"
    click.echo("\n  ]," + json.dumps(summary, indent=2).removeprefix("{"))


def _cells(row: dict[str, str]) -> tuple[str, ...]:
    return (
        f"{row['repository']}/{row['package']} {row['version']}",
        row["source"],
        row["owner"] or "-",
        f"{row['credential_type']} {row['credential_name']}",
        row["first_day"],
        row["last_day"],
        row["last_ip"],
        credential_identity(row["credential_type"], row["credential_id"], row["credential_name"]),
    )


COMMANDS = (downloads,)
