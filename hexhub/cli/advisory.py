"""Commands about security advisories."""

from __future__ import annotations

from pathlib import Path

import click

from hexhub.cli.node import Failed, Options, as_json, show, table
from hexhub.errors import Malformed
from hexhub.formats import osv
from hexhub.formats.control_characters import for_terminal

PARTIAL = 10


@click.group("advisory")
def advisory() -> None:
    """Security advisories, shown with the packages they are about."""


@advisory.command("import")
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@as_json
@click.pass_obj
def import_(options: Options, file: Path, as_json: bool) -> None:
    """Import an OSV export: a JSON object or list, JSON lines, or a ZIP of JSON files.

    If a part cannot be read, the command names it, imports the rest and exits with 10.
    """
    read, changed, about_hex = 0, 0, False
    problems: list[str] = []
    try:
        for batch in osv.read_export(file.read_bytes(), problems):
            value = options.ask("POST", "/advisories", body={"advisories": [v for v, _ in batch]})
            read, changed = read + value["read"], changed + len(value["changed"])
            about_hex = about_hex or any(entry.affected for _, entry in batch)
    except Malformed as error:
        raise Failed(f"{file}: {error}", PARTIAL if read else 5) from None
    result = {"read": read, "changed": changed} | ({"problems": problems} if problems else {})
    show(result, as_json, f"{read} read, {changed} new or changed")
    if not about_hex and not changed:
        click.echo(f"hexhub: {file}: no advisory in it names a Hex package", err=True)
    for problem in problems:
        click.echo(for_terminal(f"hexhub: {file}: {problem}"), err=True)
    if problems:
        raise SystemExit(PARTIAL)


@advisory.command("list")
@as_json
@click.pass_obj
def list_advisories(options: Options, as_json: bool) -> None:
    """List the stored advisories."""
    value = options.ask("GET", "/advisories")
    rows = [
        (row["id"], row["rating"] or "", " ".join(row["packages"]), row["summary"][:80])
        for row in value
    ]
    show(value, as_json, table(rows, ("ID", "RATING", "PACKAGES", "SUMMARY")))


COMMANDS = (advisory,)
