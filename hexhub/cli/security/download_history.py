"""The command that searches the download history."""

from __future__ import annotations

from typing import Any

import click

from hexhub.cli.framework.node import Options, as_json, format_table, show
from hexhub.formats.repository.download_events import HistoryEntry
from hexhub.formats.text.control_characters import for_terminal
from hexhub.formats.text.spreadsheet import csv_line

HEADINGS = ("RELEASE", "SOURCE", "OWNER", "CREDENTIAL", "FIRST DAY", "LAST DAY", "LAST IP")


@click.command("downloads")
@click.option("--package", metavar="[REPOSITORY/]NAME", help="List downloads of this package.")
@click.option("--version", metavar="VERSION", help="List downloads of this exact version.")
@click.option(
    "--key", metavar="NAME", help="List downloads with keys of this name, even if revoked."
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
    result = _fetch_all(options, {name: value for name, value in filters.items() if value})
    rows = result["downloads"]
    if as_csv:
        click.echo(csv_line(HistoryEntry._fields).decode(), nl=False)
        for row in rows:
            cells = (for_terminal(row[name]) for name in HistoryEntry._fields)
            click.echo(csv_line(cells).decode(), nl=False)
    else:
        table = format_table([_cells(row) for row in rows], HEADINGS)
        show(result, as_json, table if rows else "No recorded downloads match.")
    if not as_json:
        for limit in result["limits"]:
            click.echo(for_terminal(f"note: {limit}"), err=True)


def _fetch_all(options: Options, query: dict[str, str]) -> dict[str, Any]:
    rows = []
    while True:
        page = options.request("GET", "/downloads", query=query)
        rows += page["downloads"]
        if (cursor := page.pop("next")) is None:
            return {**page, "downloads": rows}
        query = query | {"after": cursor}


def _cells(row: dict[str, str]) -> tuple[str, ...]:
    return (
        f"{row['repository']}/{row['package']} {row['version']}",
        row["source"],
        row["owner"] or "-",
        f"{row['credential_type']} {row['credential_name']}",
        row["first_day"],
        row["last_day"],
        row["last_ip"],
    )


COMMANDS = (downloads,)
