"""Commands for organization invitations."""

from __future__ import annotations

import click

from hexhub.cli.accounts.members import role_option
from hexhub.cli.accounts.org import org
from hexhub.cli.framework.groups import example
from hexhub.cli.framework.node import Options, as_json, format_table, quote_segment, show
from hexhub.formats.text.times import format_time


@org.group("invitation")
def invitation() -> None:
    """Manage email invitations."""


@invitation.command("send")
@example("acme nora@example.com --role write")
@click.argument("organization")
@click.argument("email")
@role_option
@as_json
@click.pass_obj
def send(options: Options, organization: str, email: str, role: str, as_json: bool) -> None:
    """Send or resend an invitation.

    Prints the invitation link if email is not configured.
    """
    path, body = f"/orgs/{quote_segment(organization)}/invitations", {"email": email, "role": role}
    value = options.request("POST", path, body=body)
    show(value, as_json, value.get("link") or f"Invited {email} to {organization}")


@invitation.command("list")
@click.argument("organization")
@as_json
@click.pass_obj
def list_invitations(options: Options, organization: str, as_json: bool) -> None:
    """List pending invitations."""
    value = options.request("GET", f"/orgs/{quote_segment(organization)}/invitations")
    rows = [(row["email"], row["role"], format_time(row["expires_at"])) for row in value]
    show(value, as_json, format_table(rows, ("EMAIL", "ROLE", "EXPIRES")))


@invitation.command("withdraw")
@example("acme nora@example.com")
@click.argument("organization")
@click.argument("email")
@as_json
@click.pass_obj
def withdraw(options: Options, organization: str, email: str, as_json: bool) -> None:
    """Cancel an invitation."""
    path = f"/orgs/{quote_segment(organization)}/invitations/{quote_segment(email)}"
    value = options.request("DELETE", path)
    show(value, as_json, f"{email} is no longer invited to {organization}")
