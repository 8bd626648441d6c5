"""Commands about signing in with the company's account."""

from __future__ import annotations

from typing import Any

import click

from hexhub.cli.checks_sso import GAPS
from hexhub.cli.node import Options, as_json, show, table
from hexhub.formats.control_characters import for_terminal


@click.group("sso")
def sso() -> None:
    """Manage single sign-on (SSO) and SCIM."""


admin_option = click.option("--admin", is_flag=True, help="Administrators of this hub.")


def _right(right: str | None, admin: bool) -> str | None:
    if admin and right is not None:
        raise click.UsageError("give either --admin or a role in an organization")
    return "admin" if admin else right


@sso.command("map")
@click.argument("group")
@click.argument("right", required=False, metavar="[ORGANIZATION:ROLE]")
@admin_option
@as_json
@click.pass_obj
def map_group(options: Options, group: str, right: str | None, admin: bool, as_json: bool) -> None:
    """Give the members of a group a role, such as acme:write, or --admin.

    Name the group as the provider sends it; a test on /admin/identity shows that.
    """
    wanted = _right(right, admin)
    if wanted is None:
        raise click.UsageError("say what the group gets: acme:write, or --admin")
    value = options.ask("POST", "/sso/groups", body={"group": group, "right": wanted})
    show(value, as_json, f"{for_terminal(group)} gives {value['right']}{_people(value)}")


def _people(value: Any) -> str:
    count = value["people"]
    return f"; {count} {'person has' if count == 1 else 'people have'} other rights now"


@sso.command("list")
@as_json
@click.pass_obj
def list_groups(options: Options, as_json: bool) -> None:
    """List the groups and their roles."""
    value = options.ask("GET", "/sso/groups")
    rows = [(row["group"], row["right"]) for row in value]
    show(value, as_json, table(rows, ("GROUP", "RIGHT")))


@sso.command("remove")
@click.argument("group")
@click.argument("right", required=False, metavar="[ORGANIZATION:ROLE]")
@admin_option
@as_json
@click.pass_obj
def remove_group(
    options: Options, group: str, right: str | None, admin: bool, as_json: bool
) -> None:
    """Remove one role of a group, or all of them."""
    body = {"group": group, "right": _right(right, admin)}
    value = options.ask("POST", "/sso/groups/remove", body=body)
    rights = ", ".join(row["right"] for row in value["removed"])
    show(value, as_json, f"{for_terminal(group)} no longer gives {rights}{_people(value)}")


@sso.command("status")
@as_json
@click.pass_obj
def status(options: Options, as_json: bool) -> None:
    """List users whom re-checks or SCIM cannot deprovision."""
    value = options.ask("GET", "/sso/status")
    sections = [
        f"{title}:\n"
        + table([(row["name"], row["reason"]) for row in value[key]], ("USER", "REASON"))
        for key, (title, _) in GAPS.items()
        if value[key]
    ]
    show(value, as_json, "\n\n".join(sections) or "No users need attention.")


COMMANDS: tuple[click.Command, ...] = (sso,)
