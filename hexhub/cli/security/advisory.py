"""Commands for security advisories."""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, quote_segment, show
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.clock import SYSTEM_CLOCK
from hexhub.domain.core.typed_names import abbreviate
from hexhub.errors import Malformed
from hexhub.formats.advisories import osv, osv_ranges
from hexhub.formats.dependencies import package_urls
from hexhub.formats.packages.version import Requirement
from hexhub.formats.text.control_characters import for_terminal

DESCRIBED_MAX = 20


@click.group("advisory", cls=CommandGroup, target=HUB_WIDE)
def advisory() -> None:
    """Add security advisories and accept known risks."""


@advisory.command("add")
@example("acme/core --version '< 1.4.1' --severity high --summary 'Leaks tokens'")
@click.argument("package", metavar="[REPOSITORY/]PACKAGE")
@click.option(
    "--version",
    "requirement",
    required=True,
    metavar="REQ",
    help='The affected versions, e.g. "< 1.4.1".',
)
@click.option(
    "--severity", required=True, type=click.Choice(osv.RATINGS[1:]), help="The advisory's rating."
)
@click.option("--summary", required=True, metavar="TEXT", help="The problem, in one line.")
@click.option("--id", metavar="ID", help="The advisory to correct or extend. [default: a new ID]")
@as_json
@click.pass_obj
def add(
    options: Options,
    package: str,
    requirement: str,
    severity: str,
    summary: str,
    id: str | None,
    as_json: bool,
) -> None:
    """Add an advisory for one package, and list the known releases that it affects.

    It is stored like an imported OSV record. Repeating the command adds no second advisory.
    """
    if (target := package_urls.parse("", package)) is None:
        raise click.BadParameter("write NAME or REPOSITORY/NAME", param_hint="PACKAGE")
    if not 0 < len(summary.strip()) <= osv.SUMMARY_LENGTH_MAX:
        problem = f"must have 1 to {osv.SUMMARY_LENGTH_MAX} characters"
        raise click.BadParameter(problem, param_hint="--summary")
    try:
        ranges = osv_ranges.from_requirement(Requirement.parse(requirement))
    except Malformed as error:
        problem = f"{error}. Write a range as '>= 1.0.0 and < 1.4.1'"
        raise click.BadParameter(problem, param_hint="--version") from None
    purl = f"{package_urls.PREFIX}{package.lower()}"
    if id is None:
        digest = hashlib.sha256(ascii((purl, ranges, summary)).encode()).hexdigest()
        id = f"HUB-{digest[:4]}-{digest[4:8]}-{digest[8:12]}"
    named = {"ecosystem": "Hex", "name": target.name, "purl": purl}
    record = {
        "id": id,
        "modified": SYSTEM_CLOCK.now().isoformat(),
        "summary": summary,
        "database_specific": {"severity": severity},
        "affected": [{"package": named, "ranges": ranges}],
    }
    try:
        if problems := osv.read(record).problems:
            raise Malformed("; ".join(problems))
    except Malformed as error:
        raise Failed(f"invalid advisory: {error}", ExitCode.INVALID) from None
    value = options.request("POST", "/advisories", body={"advisories": [record], "partial": True})
    matched = value["matched"].get(id, [])
    result = {"id": id, "matched": matched, "warnings": list(value["warnings"].values())}
    effect = abbreviate(matched) or "no known release"
    show(result, as_json, f"Added advisory {id}, which affects {effect}")


@advisory.command("import")
@example("all.zip")
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@as_json
@click.pass_obj
def import_(options: Options, file: Path, as_json: bool) -> None:
    """Import an OSV export: a JSON object or list, JSON lines, or a ZIP of JSON files.

    For a file with up to 20 records, the command lists the known releases that each affects.
    If a part cannot be read, the command names it, imports the rest and exits with 10.
    """
    read, changed, about_hex = 0, 0, False
    problems: list[str] = []
    effects: list[str] = []
    warnings: dict[str, str] = {}
    try:
        for batch in osv.read_export(file.read_bytes(), problems):
            value = options.request(
                "POST", "/advisories", body={"advisories": [v for v, _ in batch]}
            )
            effects += _describe_effects(value)
            read, changed = read + value["read"], changed + len(value["changed"])
            warnings |= value.get("warnings", {})
            about_hex = about_hex or any(entry.affected for _, entry in batch)
    except MemoryError:
        raise Failed(f"{file} does not fit in memory: use the export for Hex only") from None
    except Malformed as error:
        raise Failed(f"{file}: {error}", ExitCode.PARTIAL if read else ExitCode.INVALID) from None
    result: dict[str, object] = {"read": read, "changed": changed}
    result |= {"problems": problems} if problems else {}
    result |= {"warnings": warnings} if warnings else {}
    show(result, as_json, f"advisories: {read} read, {changed} new or changed")
    if not as_json and read <= DESCRIBED_MAX:
        for line in effects:  # on stderr, because scripts read the line above
            click.echo(for_terminal(f"  {line}"), err=True)
    if not about_hex and not changed:
        click.echo(f"hexhub: {file}: no advisory in this file affects a Hex package", err=True)
    for id, warning in warnings.items():
        click.echo(for_terminal(f"hexhub: warning: {id}: {warning}"), err=True)
    for problem in problems:
        click.echo(for_terminal(f"hexhub: {file}: {problem}"), err=True)
    if problems:
        raise SystemExit(ExitCode.PARTIAL)


def _describe_effects(value: dict[str, Any]) -> list[str]:
    lines = [
        f"{id} affects {abbreviate(releases) or 'no known release'}"
        for id, releases in value.get("matched", {}).items()
    ]
    return lines + [f"{id} is withdrawn" for id in value.get("withdrawn", ())]


@advisory.command("list")
@as_json
@click.pass_obj
def list_advisories(options: Options, as_json: bool) -> None:
    """List the stored advisories."""
    value = options.request("GET", "/advisories")
    rows = [
        (
            row["id"],
            row["rating"] or "",
            " ".join(row["packages"]),
            ("(withdrawn) " if row["withdrawn"] else "") + row["summary"][:80],
        )
        for row in value
    ]
    show(value, as_json, format_table(rows, ("ID", "RATING", "PACKAGES", "SUMMARY")))


def _scope(scope: str) -> tuple[str, dict[str, str]]:
    """The path and query for `ORG` or `ORG/PROJECT`."""
    organization, slash, project = scope.lower().partition("/")
    if not organization or (slash and not project):  # an unset variable must not widen the scope
        raise Failed("SCOPE must be ORG or ORG/PROJECT", ExitCode.USAGE)
    return f"/accepted-advisories/{quote_segment(organization)}", {"project": project}


@advisory.command("accept")
@example("acme/shop GHSA-xxxx-xxxx-xxxx --reason 'Not reachable' --expires 2030-01-31")
@click.argument("scope")
@click.argument("id")
@click.option("--reason", required=True, help="Why the risk is acceptable.")
@click.option("--expires", required=True, metavar="YYYY-MM-DD", help="The last valid day, in UTC.")
@as_json
@click.pass_obj
def accept(options: Options, scope: str, id: str, reason: str, expires: str, as_json: bool) -> None:
    """Accept an advisory, so that it does not fail the gate. SCOPE is ORG or ORG/PROJECT."""
    path, query = _scope(scope)
    body = {"reason": reason, "expires_on": expires}
    value = options.request("PUT", f"{path}/{quote_segment(id)}", query=query, body=body)
    show(value, as_json, f"accepted {value['advisory']} for {scope} until {value['expires_on']}")


@advisory.command("revoke")
@example("acme/shop GHSA-xxxx-xxxx-xxxx")
@click.argument("scope")
@click.argument("id")
@as_json
@click.pass_obj
def revoke(options: Options, scope: str, id: str, as_json: bool) -> None:
    """Revoke the acceptance of an advisory. SCOPE is ORG or ORG/PROJECT."""
    path, query = _scope(scope)
    value = options.request("DELETE", f"{path}/{quote_segment(id)}", query=query)
    show(value, as_json, f"revoked the acceptance of {id} for {scope}")


@advisory.command("accepted")
@click.argument("scope")
@as_json
@click.pass_obj
def list_accepted(options: Options, scope: str, as_json: bool) -> None:
    """List accepted advisories. SCOPE is ORG or ORG/PROJECT."""
    path, query = _scope(scope)
    value = options.request("GET", path, query=query)
    rows = [
        (
            row["advisory"],
            row["project"] or "(all)",
            row["expires_on"] + (" (expired)" if row["expired"] else ""),
            row["reason"],
        )
        for row in value
    ]
    show(value, as_json, format_table(rows, ("ID", "PROJECT", "EXPIRES", "REASON")))


COMMANDS = (advisory,)
