"""Commands for organization members."""

from __future__ import annotations

import click

from hexhub.cli.accounts.org import org
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, quote_segment, show
from hexhub.formats.configuration import group_advice
from hexhub.formats.text.control_characters import for_terminal

role_option = click.option(
    "--role",
    type=click.Choice(["read", "write", "admin"]),
    default="read",
    show_default=True,
    help="The role in the organization.",
)


@org.group("member")
def member() -> None:
    """Manage members and their roles."""


@member.command("add")
@example("acme nora --role write")
@click.argument("organization")
@click.argument("username")
@role_option
@as_json
@click.pass_obj
def add(options: Options, organization: str, username: str, role: str, as_json: bool) -> None:
    """Add a member."""
    body = {"name": username, "role": role}
    value = options.request("POST", f"/orgs/{quote_segment(organization)}/members", body=body)
    show(value, as_json, f"{value['username']} has the {value['role']} role in {organization}")


@member.command("role")
@example("acme nora admin")
@click.argument("organization")
@click.argument("username")
@click.argument("role", type=click.Choice(["read", "write", "admin"]))
@as_json
@click.pass_obj
def set_role(options: Options, organization: str, username: str, role: str, as_json: bool) -> None:
    """Change the role of a member."""
    path = f"/orgs/{quote_segment(organization)}/members/{quote_segment(username)}"
    value = options.request("POST", path, body={"role": role})
    text = f"{value['username']} has the {value['role']} role in {organization}"
    if value["role"] != role:
        text = group_advice.still_has_role(value["username"], value["role"])
    show(value, as_json, text)
    if value["role"] != role:
        raise Failed("the role was not lowered", ExitCode.INVALID)


@member.command("remove")
@example("acme nora")
@click.argument("organization")
@click.argument("username")
@as_json
@click.pass_obj
def remove(options: Options, organization: str, username: str, as_json: bool) -> None:
    """Remove a member.

    Cancels their invitations and approvals, and lists their remaining grants and the
    organization's public packages that they still own.
    """
    path = f"/orgs/{quote_segment(organization)}/members/{quote_segment(username)}"
    value = options.request("DELETE", path)
    text = for_terminal(value.get("not_removed") or f"Removed {username} from {organization}")
    commands = [grant["command"] for grant in value.get("remaining_grants", ())]
    commands += [each["command"] for each in value.get("remaining_ownerships", ())]
    warned = {each.rpartition("run: ")[2] for each in value.get("warnings", ())}
    if commands := [each for each in commands if each not in warned]:
        text += "\nTo remove the access that remains:"
        text += "".join(f"\n  {for_terminal(with_hub(command))}" for command in commands)
    for kind in ("invitations", "approvals"):
        if canceled := value.get(f"canceled_{kind}"):
            text += f"\nCanceled {kind}: {for_terminal(', '.join(canceled))}"
    show(value, as_json, text)
    if value.get("may_have_access"):
        raise Failed("no membership was revoked", ExitCode.INVALID)


@member.command("list")
@click.argument("organization")
@as_json
@click.pass_obj
def list_members(options: Options, organization: str, as_json: bool) -> None:
    """List the members with their roles."""
    value = options.request("GET", f"/orgs/{quote_segment(organization)}/members")
    rows = [(row["username"], row["role"], ", ".join(row["groups"])) for row in value]
    text = format_table(rows, ("NAME", "ROLE", "SSO GROUPS"))
    if expected := options.request("GET", f"/orgs/{quote_segment(organization)}/expected"):
        rows = [(row["name"], row["role"]) for row in expected]
        text += "\n\n" + format_table(rows, ("PENDING", "ROLE"))
    show(value, as_json, text)


COMMANDS: tuple[click.Command, ...] = ()
