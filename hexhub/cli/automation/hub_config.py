"""Commands for configuration as code."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click
import msgspec

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.local_node import warn
from hexhub.cli.framework.groups import Command, example
from hexhub.cli.framework.node import Failed, Options, as_json, print_warnings, show
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.cli.packages.package import withheld_warning
from hexhub.config import hub_config_files
from hexhub.errors import Malformed
from hexhub.formats.configuration import hub_config_file, rule_names
from hexhub.formats.network.admin_requests import ENVELOPE_HEADER

APPLY_TIMEOUT_S = 600.0


@click.command("export", cls=Command, target=HUB_WIDE)
@example("> hub.yaml")
@as_json
@click.pass_obj
def export(options: Options, as_json: bool) -> None:
    """Print the hub's configuration as YAML for `apply`.

    Includes organizations, members, rules, policies, trusted publishers and webhooks. Excludes
    accounts, passwords, keys and secrets.
    """
    value = options.request("GET", "/setup")
    show(
        value,
        as_json,
        hub_config_file.to_yaml(msgspec.convert(value, hub_config_file.HubFile)).rstrip(),
    )


@click.command(
    "apply", cls=Command, target=HUB_WIDE, show_job=lambda job: show_changes(job.value, job.as_json)
)
@example("-f hub.yaml --dry-run")
@example("-f hub.yaml --prune")
@click.option(
    "--file",
    "-f",
    "files",
    required=True,
    multiple=True,
    type=click.Path(exists=True, path_type=Path),
    help="A YAML or JSON file, or a directory of them. Repeatable.",
)
@click.option("--plan", "--dry-run", "plan", is_flag=True, help="Only show what would change.")
@click.option("--prune", is_flag=True, help="Delete managed items that the files no longer name.")
@click.option("--exit-code", is_flag=True, help="With --plan, exit with 11 when there are changes.")
@as_json
@click.pass_obj
def apply(
    options: Options,
    files: tuple[Path, ...],
    plan: bool,
    prune: bool,
    exit_code: bool,
    as_json: bool,
) -> None:
    """Apply configuration files (configuration as code).

    If any item is invalid, nothing changes. Every item in a file becomes managed, and a later
    --prune can delete it.
    """
    try:
        read = [file for each in files for file in hub_config_files.read(each, warn)]
    except Malformed as error:
        raise Failed(
            str(error),
            ExitCode.INVALID if isinstance(error, hub_config_file.InvalidRule) else ExitCode.USAGE,
        ) from None
    body = {"files": msgspec.to_builtins(read), "plan": plan, "prune": prune}
    with options.open(
        "PUT", "/setup", body=body, headers={ENVELOPE_HEADER: "1"}, timeout_s=APPLY_TIMEOUT_S
    ) as response:
        value = response.json()
    show_changes(value, as_json)
    if plan and exit_code and changes_of(value):
        raise SystemExit(ExitCode.PLAN_HAS_CHANGES)


def changes_of(value: Any) -> list[dict[str, Any]]:
    """Return the changes of a result, which has an envelope only if there are notices."""
    return list(value["result"] if isinstance(value, dict) else value)


def show_changes(value: Any, as_json: bool) -> None:
    """Print the result of `apply`."""
    changes = changes_of(value)
    lines = [_line(each) for each in changes] or ["nothing to change"]
    withheld = sorted({name for each in changes for name in each.get("withholds", ())})
    show(changes, as_json, "\n".join(lines) + withheld_warning({"withholds": withheld}))
    if isinstance(value, dict):
        print_warnings(value)


def _line(change: dict[str, Any]) -> str:
    if change["item"].startswith("rule "):
        change = _with_rule_names(change)
    line = f"{change['operation']} {change['item']}"
    if change["operation"] == "~":
        before, after = change["before"], change["after"]
        # Only its unchanged claims identify a publisher among those of its package.
        if isinstance(after, dict) and before and not change["item"].startswith("publisher "):
            return f"{line}: {', '.join(_changed_fields(before, after))}"
        return f"{line}: {_value(before)} -> {_value(after)}"
    value = change["after"]
    if change["operation"] == "-" and change["item"].startswith("publisher "):
        value = change["before"]  # A package can have several publishers.
    return line if value is None else f"{line}: {_value(value)}"


def _changed_fields(before: dict[str, Any], after: dict[str, Any]) -> Iterator[str]:
    for field in before | after:
        if field not in after:
            yield f"{field} removed"
        elif before.get(field) != after[field]:
            old, new = _value(before.get(field, "(not set)")), _value(after[field])
            # A PEM key is too long to compare by eye.
            yield f"{field} changed" if "\n" in new else f"{field} {old} -> {new}"


def _with_rule_names(change: dict[str, Any]) -> dict[str, Any]:
    """Spell a rule as users type it. JSON output has the stored ID."""
    kind, repository, id = change["item"].split(" ", 2)
    lines = {
        key: rule_names.display_name(change[key]) for key in ("before", "after") if change[key]
    }
    return change | lines | {"item": f"{kind} {repository} {rule_names.display_name(id)}"}


def _value(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


COMMANDS = (export, apply)
