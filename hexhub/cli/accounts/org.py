"""Commands for organizations."""

from __future__ import annotations

import click

from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Options, as_json, format_table, show
from hexhub.cli.framework.targets import HUB_WIDE


@click.group("org", cls=CommandGroup, target=HUB_WIDE)
def org() -> None:
    """Manage organizations, members and invitations."""


@org.command("create")
@example("acme --admin mara")
@click.argument("name")
@click.option("--admin", required=True, help="The username of the first administrator.")
@as_json
@click.pass_obj
def org_create(options: Options, name: str, admin: str, as_json: bool) -> None:
    """Create an organization with its private repository."""
    value = options.request("POST", "/orgs", body={"name": name, "admin": admin})
    show(value, as_json, f"Created organization {value['name']} with administrator {admin}")


@org.command("list")
@as_json
@click.pass_obj
def org_list(options: Options, as_json: bool) -> None:
    """List every organization with its members."""
    value = options.request("GET", "/orgs")
    rows = [
        (row["name"], " ".join(f"{name}({role})" for name, role in row["members"].items()))
        for row in value
    ]
    show(value, as_json, format_table(rows, ("NAME", "MEMBERS")))


COMMANDS = (org,)
