"""Commands for dependency policies."""

from __future__ import annotations

from typing import BinaryIO

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework import input_files
from hexhub.cli.framework.deleting import Consent, confirmation_options
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, quote_segment, show
from hexhub.cli.framework.targets import HUB_WIDE


@click.group("policy", cls=CommandGroup, target=HUB_WIDE)
def policy() -> None:
    """Manage signed dependency policies."""


@policy.command("put")
@example("acme strict policy.json")
@click.argument("organization")
@click.argument("name")
@click.argument("file", type=click.File("rb"))
@as_json
@click.pass_obj
def put(options: Options, organization: str, name: str, file: BinaryIO, as_json: bool) -> None:
    """Create or change a policy from a JSON file (- reads standard input).

    Its fields: description, visibility (private or public) and repositories, a list of objects with
    repository, advisory_min_severity, retirement_reasons, cooldown and overrides.
    """
    given = input_files.read_json_object(file)
    path = f"/orgs/{quote_segment(organization)}/policies/{quote_segment(name)}"
    value = options.request("PUT", path, body=given)
    show(value, as_json, f"Saved policy {name} of {organization}")


@policy.command("list")
@click.argument("organization")
@as_json
@click.pass_obj
def list_policies(options: Options, organization: str, as_json: bool) -> None:
    """List an organization's policies."""
    value = options.request("GET", f"/orgs/{quote_segment(organization)}/policies")
    rows = [(row["name"], row["visibility"], row["description"] or "") for row in value]
    show(value, as_json, format_table(rows, ("NAME", "VISIBILITY", "DESCRIPTION")))


@policy.command("delete")
@example("acme strict")
@click.argument("organization")
@click.argument("name")
@as_json
@click.pass_obj
@confirmation_options
def delete(options: Options, organization: str, name: str, as_json: bool, consent: Consent) -> None:
    """Delete a policy."""
    there = options.request("GET", f"/orgs/{quote_segment(organization)}/policies")
    if not any(row["name"] == name for row in there):
        raise Failed(f"{organization} has no policy {name}", ExitCode.NOT_FOUND)
    if not consent.confirm(f"the policy {name} of {organization}", as_json):
        return
    value = options.request(
        "DELETE", f"/orgs/{quote_segment(organization)}/policies/{quote_segment(name)}"
    )
    show(value, as_json, f"Deleted policy {name} of {organization}")


COMMANDS = (policy,)
