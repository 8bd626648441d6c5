"""Commands for user accounts."""

from __future__ import annotations

import sys
from typing import Any

import click

from hexhub.cli.accounts.access_review import format_block, format_report
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.deleting import Consent, confirmation_options
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, quote_segment, show
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.formats.configuration import group_advice


def _password(from_stdin: bool) -> dict[str, object]:
    """Read the password from the first line of standard input, if requested."""
    if not from_stdin:
        return {}
    return {"password": sys.stdin.readline().rstrip("\r\n")}


password_stdin = click.option(
    "--password-stdin", is_flag=True, help="Read the password from standard input."
)


@click.group("user", cls=CommandGroup, target=HUB_WIDE)
def user() -> None:
    """Manage user accounts."""


@user.command("create")
@example("mara --email mara@example.com --admin")
@click.argument("name")
@click.option("--email", required=True, help="Email address. It is marked as verified.")
@click.option("--admin", is_flag=True, help="Make the account an administrator of this hub.")
@password_stdin
@as_json
@click.pass_obj
def user_create(
    options: Options, name: str, email: str, admin: bool, password_stdin: bool, as_json: bool
) -> None:
    """Create an account.

    Without --password-stdin, prints a one-time link for setting a password.
    """
    body = {"name": name, "email": email, "admin": admin} | _password(password_stdin)
    value = options.request("POST", "/users", body=body)
    text = f"Created user {value['user']['username']}"
    if value["link"]:
        does = "sign in once" if value.get("link_signs_in") else "set a password"
        text += f". To {does}, open this link within 24 hours:\n{value['link']}"
    show(value, as_json, text)


@user.command("list")
@click.option("--without-2fa", is_flag=True, help="Only users who have not enabled 2FA.")
@as_json
@click.pass_obj
def user_list(options: Options, without_2fa: bool, as_json: bool) -> None:
    """List every account."""
    value = options.request("GET", "/users")
    if without_2fa:
        value = [row for row in value if not row["two_factor"]]
    rows = [
        (
            row["username"],
            row["email"] or "",
            "admin" if row["admin"] else "",
            "disabled" if row["disabled"] else format_block(row),
        )
        for row in value
    ]
    show(value, as_json, format_table(rows, ("NAME", "EMAIL", "ROLE", "STATE")))


@user.command("verify-email")
@click.argument("name")
@click.option("--email", help="One of the user's email addresses.", show_default="the primary one")
@as_json
@click.pass_obj
def verify_email(options: Options, name: str, email: str | None, as_json: bool) -> None:
    """Mark a user's email address as verified.

    Users cannot publish until their primary email address is verified.
    """
    value = options.request(
        "POST", f"/users/{quote_segment(name)}/verify-email", body={"email": email}
    )
    show(value, as_json, f"Verified {value['email']} for {name}")


@user.command("access")
@click.argument("name")
@as_json
@click.pass_obj
def user_access(options: Options, name: str, as_json: bool) -> None:
    """Review a user's access and grants. Also works for a deleted user."""
    value = options.request("GET", f"/users/{quote_segment(name)}/access")
    show(value, as_json, format_report(value))


@user.command("disable")
@click.argument("name")
@as_json
@click.pass_obj
def user_disable(options: Options, name: str, as_json: bool) -> None:
    """Disable an account and revoke all its keys."""
    value = options.request("POST", f"/users/{quote_segment(name)}/disable")
    show(value, as_json, f"Disabled {name} and revoked all of the account's keys")


@user.command("enable")
@click.argument("name")
@as_json
@click.pass_obj
def user_enable(options: Options, name: str, as_json: bool) -> None:
    """Enable an account again; its keys stay revoked."""
    value = options.request("POST", f"/users/{quote_segment(name)}/enable")
    show(value, as_json, _still_suspended(value["user"]) or f"{name} is enabled")


@user.command("password")
@example("mara --password-stdin < password.txt")
@click.argument("name")
@password_stdin
@as_json
@click.pass_obj
def user_password(options: Options, name: str, password_stdin: bool, as_json: bool) -> None:
    """Set a password, or print a one-time link to set one.

    With PASSWORD_SIGN_IN=false the link signs in once instead.
    """
    body = _password(password_stdin)
    value = options.request("POST", f"/users/{quote_segment(name)}/password", body=body)
    show(value, as_json, value["link"] or f"Set the password of {name}")


@user.command("admin")
@click.argument("name")
@click.option("--remove", is_flag=True, help="Revoke the role.")
@as_json
@click.pass_obj
def user_admin(options: Options, name: str, remove: bool, as_json: bool) -> None:
    """Grant or revoke the hub administrator role."""
    value = options.request(
        "POST", f"/users/{quote_segment(name)}/admin", body={"admin": not remove}
    )
    text = f"{name} is {'no longer ' if remove else ''}an administrator"
    if remove and value["user"]["admin"]:
        show(value, as_json, group_advice.still_administrator(name))
        raise Failed("the role was not revoked", ExitCode.INVALID)
    show(value, as_json, text)


@user.command("two-factor-off")
@click.argument("name")
@as_json
@click.pass_obj
def two_factor_off(options: Options, name: str, as_json: bool) -> None:
    """Disable two-factor authentication, for example after a lost device."""
    value = options.request("POST", f"/users/{quote_segment(name)}/two-factor/off")
    show(value, as_json, f"Disabled two-factor authentication for {name}")


@user.command("sign-out")
@click.argument("name")
@as_json
@click.pass_obj
def sign_out(options: Options, name: str, as_json: bool) -> None:
    """Revoke all browser and client sessions. API keys stay valid."""
    value = options.request("POST", f"/users/{quote_segment(name)}/sessions/end")
    show(value, as_json, f"{name} is signed out everywhere")


@user.command("suspend")
@click.argument("name")
@as_json
@click.pass_obj
def suspend(options: Options, name: str, as_json: bool) -> None:
    """Suspend an account and its keys until `hexhub user resume`."""
    value = options.request("POST", f"/users/{quote_segment(name)}/suspend")
    show(value, as_json, f"Suspended {name} and the account's keys")


@user.command("resume")
@click.argument("name")
@as_json
@click.pass_obj
def resume(options: Options, name: str, as_json: bool) -> None:
    """Resume a suspended account and its keys.

    Lifts an administrator's suspension. If there is none, overrides SCIM and the SSO provider.
    For a deleted account, lets its user create another one.
    """
    value = options.request("POST", f"/users/{quote_segment(name)}/resume")
    if "deleted_user" in value:
        show(value, as_json, f"Lifted the suspension of the deleted account {name}")
        return
    show(
        value,
        as_json,
        _still_suspended(value["user"]) or f"Resumed {name} and the account's keys",
    )


def _still_suspended(account: dict[str, Any]) -> str | None:
    if not account["disabled"]:
        return None
    name, sources = account["username"], " and ".join(account["suspended_by"])
    return with_hub(
        f"{name} is still suspended by {sources}. To override that, run: hexhub user resume {name}"
    )


@user.command("unlink")
@click.argument("name")
@as_json
@click.pass_obj
def unlink(options: Options, name: str, as_json: bool) -> None:
    """Unlink an account from its SSO identity."""
    value = options.request("POST", f"/users/{quote_segment(name)}/unlink")
    show(value, as_json, f"{name} is no longer linked to {value['issuer']}")


@user.command("delete")
@click.argument("name")
@as_json
@click.pass_obj
@confirmation_options
def delete(options: Options, name: str, as_json: bool, consent: Consent) -> None:
    """Permanently delete an account, its keys and sessions. Packages are kept."""
    # Fail before prompting if the user is unknown.
    options.request("GET", "/keys", query={"user": name})
    what = f"the account {name} (the username cannot be reused)"
    if not consent.confirm(what, as_json, asks_always=True):
        return
    value = options.request("POST", f"/users/{quote_segment(name)}/delete")
    show(value, as_json, f"Deleted user {name}")


COMMANDS = (user,)
