"""Commands for retention policies."""

from __future__ import annotations

from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, quote_segment, show
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.cli.framework.units import Duration

RUN_TIMEOUT_S = 600.0


@click.group("retention", cls=CommandGroup, target=HUB_WIDE)
def retention() -> None:
    """Manage retention policies for old releases.

    Policies run weekly. WHERE is an organization such as acme, or a package such as acme/core. The
    latest stable release, required releases and recently downloaded releases are always kept.
    """


def _path_and_query(where: str) -> tuple[str, dict[str, str]]:
    repository, slash, package = where.partition("/")
    if slash and not package:  # an unset variable must not widen a policy to the organization
        raise Failed(f"{where} names no package: use REPOSITORY or REPOSITORY/NAME", ExitCode.USAGE)
    return f"/retention/{quote_segment(repository)}", {"package": package} if package else {}


@retention.command("list")
@as_json
@click.pass_obj
def list_all(options: Options, as_json: bool) -> None:
    """List retention policies and restorable releases."""
    value = options.request("GET", "/retention")
    rows = [
        (_name(row), "all", "-", "none", "-")
        if row["only"] == "none"
        else (_name(row), str(row["keep"]), str(row["keep_days"]), row["only"], _day(row["ran_at"]))
        for row in value["rules"]
    ]
    text = (
        format_table(rows, ("SCOPE", "KEEP NEWEST", "KEEP DAYS", "DELETES", "LAST RUN"))
        if rows
        else "no retention policies"
    )
    restorable = [
        (f"{row['repository']}/{row['package']}", row["version"], _day(row["until"]))
        for row in value["restorable"]
    ]
    if restorable:
        text += "\n\n" + format_table(restorable, ("PACKAGE", "VERSION", "RESTORABLE UNTIL"))
    show(value, as_json, text)


def _name(row: dict[str, Any]) -> str:
    return f"{row['repository']}/{row['package']}" if row["package"] else str(row["repository"])


def _day(moment: str | None) -> str:
    return (moment or "never")[:10]


@retention.command(
    "set", show_job=lambda job: show_change(job.value, job.as_json, "dry_run" in job.arguments)
)
@example("acme --keep 10 --keep-days 30 --dry-run")
@click.argument("where")
@click.option("--keep", type=int, default=20, show_default=True, help="Newest releases to keep.")
@click.option(
    "--keep-days",
    type=Duration("d", deletes=True),
    default=90,
    show_default=True,
    help="Days to keep each release, or a duration such as 2w.",
)
@click.option(
    "--only",
    type=click.Choice(["prerelease", "all"]),
    default="prerelease",
    show_default=True,
    help="Releases to delete.",
)
@click.option("--dry-run", "--plan", "dry_run", is_flag=True, help="Preview without saving.")
@as_json
@click.pass_obj
def set_rules(
    options: Options,
    where: str,
    keep: int,
    keep_days: int,
    only: str,
    dry_run: bool,
    as_json: bool,
) -> None:
    """Set a retention policy."""
    path, query = _path_and_query(where)
    body = {"keep": keep, "keep_days": keep_days, "only": only, "dry_run": dry_run}
    _warn_of_lower_defaults(options, where, {"keep": keep, "keep_days": keep_days})
    value = options.request("PUT", path, query=query, body=body, timeout_s=RUN_TIMEOUT_S)
    show_change(value, as_json, dry_run)


def _warn_of_lower_defaults(options: Options, where: str, limits: dict[str, int]) -> None:
    source = click.get_current_context().get_parameter_source
    omitted = [name for name in limits if source(name) is click.core.ParameterSource.DEFAULT]
    for row in options.request("GET", "/retention")["rules"] if omitted else ():
        for name in omitted if _name(row) == where and row["only"] != "none" else ():
            if row[name] > limits[name]:
                option = f"--{name.replace('_', '-')}"
                text = f"without {option}, its value changes from {row[name]} to {limits[name]}"
                click.echo(f"warning: {text}", err=True)


def show_change(value: dict[str, Any], as_json: bool, dry_run: bool) -> None:
    """Print the result of `retention set`."""
    first_run = "will be deleted at the first run, in one day, with any that expire by then"
    outcome = "would be deleted" if dry_run else first_run
    show(
        value,
        as_json,
        f"{_releases(value['expiring'])} {outcome}{_format_versions(value['expiring'])}",
    )


def _releases(gone: dict[str, list[str]]) -> str:
    count = sum(map(len, gone.values()))
    return "1 release" if count == 1 else f"{count} releases"


def _format_versions(gone: dict[str, list[str]]) -> str:
    rows = [(package, " ".join(versions)) for package, versions in gone.items()]
    return f":\n{format_table(rows, ('PACKAGE', 'VERSIONS'))}" if rows else ""


@retention.command("show")
@click.argument("where")
@as_json
@click.pass_obj
def show_policy(options: Options, where: str, as_json: bool) -> None:
    """Show the effective policy, its origin, and the releases it would delete now."""
    _preview(options, where, as_json)


def _preview(options: Options, where: str, as_json: bool) -> None:
    path, query = _path_and_query(where)
    value = options.request("GET", path, query=query, timeout_s=RUN_TIMEOUT_S)
    preview = (
        f"{_releases(value['expiring'])} would be deleted{_format_versions(value['expiring'])}"
    )
    show(value, as_json, f"{value['effective']['summary']}\n{preview}")


@retention.command("keep-all")
@click.argument("name", metavar="REPOSITORY/NAME")
@as_json
@click.pass_obj
def keep_all(options: Options, name: str, as_json: bool) -> None:
    """Keep all releases of a package, regardless of its organization's policy."""
    path, query = _path_and_query(name)
    if not query:
        raise click.UsageError(with_hub(f"Name a package, or run: hexhub retention remove {name}"))
    value = options.request("PUT", path, query=query, body={"only": "none"})
    show(value, as_json, f"All releases of {name} are kept.")


@retention.command("remove")
@click.argument("where")
@as_json
@click.pass_obj
def remove(options: Options, where: str, as_json: bool) -> None:
    """Remove a policy. A package then uses its organization's policy."""
    path, query = _path_and_query(where)
    value = options.request("DELETE", path, query=query)
    now = "Package policies still apply."
    if query:  # A node that was not restarted since an upgrade returns no effective policy.
        now = value.get("effective", {}).get("summary", "The organization's policy applies.")
    show(value, as_json, f"Removed the retention policy of {where}. {now}")


@retention.command("run", show_job=lambda job: show_run(job.value, job.as_json))
@example("acme --dry-run")
@click.argument("where")
@click.option("--dry-run", "--plan", "dry_run", is_flag=True, help="Preview without deleting.")
@as_json
@click.pass_obj
def run(options: Options, where: str, dry_run: bool, as_json: bool) -> None:
    """Run a policy now instead of waiting for the weekly run."""
    if dry_run:
        _preview(options, where, as_json)
        return
    path, query = _path_and_query(where)
    value = options.request("POST", f"{path}/run", query=query, timeout_s=RUN_TIMEOUT_S)
    show_run(value, as_json)


def show_run(value: dict[str, Any], as_json: bool) -> None:
    """Print the result of `retention run`."""
    text = f"{_releases(value['deleted'])} deleted, restorable for one week"
    show(value, as_json, text + _format_versions(value["deleted"]))


@retention.command("restore")
@example("acme/core 1.2.0-rc.1")
@click.argument("name", metavar="REPOSITORY/NAME")
@click.argument("version")
@as_json
@click.pass_obj
def restore(options: Options, name: str, version: str, as_json: bool) -> None:
    """Restore a release that retention deleted within the last week."""
    path, query = _path_and_query(name)
    value = options.request("POST", f"{path}/restore", query=query, body={"version": version})
    show(value, as_json, f"Restored {name} {version}")


COMMANDS = (retention,)
