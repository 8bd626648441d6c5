"""Commands for single sign-on (SSO)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import click

from hexhub.cli.framework import deleting
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, show
from hexhub.cli.framework.targets import HUB_WIDE, ONE_NODE
from hexhub.formats.text.control_characters import for_terminal
from hexhub.formats.text.times import format_time
from hexhub.monitoring.findings.sso import GAPS

BULK_TIMEOUT_S = 600.0
AFTER_MOVE = "Ask them to sign in again: the provider may reject their earlier refresh tokens."
AFTER_REPLACEMENT = (
    "Their earlier groups apply until they link, or you run `hexhub sso prune`.\n"
    "To link, a user without a password needs a password reset by email, or a link from "
    "`hexhub user password NAME`. `hexhub sso status` shows any deadlines."
)


@click.group("sso", cls=CommandGroup, target=HUB_WIDE)
def sso() -> None:
    """Manage single sign-on (SSO) and SCIM."""


admin_option = click.option("--admin", is_flag=True, help="The hub administrator role.")


def _right(right: str | None, admin: bool) -> str | None:
    if admin and right is not None:
        raise click.UsageError("specify either --admin or ORGANIZATION:ROLE")
    return "admin" if admin else right


@sso.command("map")
@example("developers acme:write")
@example("platform --admin")
@click.argument("group")
@click.argument("right", required=False, metavar="[ORGANIZATION:ROLE]")
@admin_option
@as_json
@click.pass_obj
def map_group(options: Options, group: str, right: str | None, admin: bool, as_json: bool) -> None:
    """Map an identity provider group to a role.

    GROUP must match the name that the provider sends. A test sign-in at /admin/sso shows it.
    """
    wanted = _right(right, admin)
    if wanted is None:
        raise click.UsageError("specify a role such as acme:write, or --admin")
    value = options.request("POST", "/sso/groups", body={"group": group, "right": wanted})
    show(value, as_json, f"{for_terminal(group)} grants {value['permission']}{_people(value)}")


def _people(value: Any) -> str:
    count = value["changed_users"]
    return f"; permissions changed for {count} {'user' if count == 1 else 'users'}"


@sso.command("list")
@as_json
@click.pass_obj
def list_groups(options: Options, as_json: bool) -> None:
    """List group mappings."""
    value = options.request("GET", "/sso/groups")
    rows = [(row["group"], row["permission"]) for row in value]
    show(value, as_json, format_table(rows, ("GROUP", "ROLE")))


@sso.command("remove")
@example("developers acme:write")
@click.argument("group")
@click.argument("right", required=False, metavar="[ORGANIZATION:ROLE]")
@admin_option
@as_json
@click.pass_obj
def remove_group(
    options: Options, group: str, right: str | None, admin: bool, as_json: bool
) -> None:
    """Remove one or all role mappings of a group."""
    body = {"group": group, "right": _right(right, admin)}
    value = options.request("POST", "/sso/groups/remove", body=body)
    rights = ", ".join(row["permission"] for row in value["removed"])
    show(value, as_json, f"{for_terminal(group)} no longer grants {rights}{_people(value)}")


@sso.command("move")
@example("--from https://login.example.org")
@example("--new-provider")
@click.option("--from", "earlier", metavar="URL", help="The earlier issuer, if there are several.")
@click.option("--new-provider", is_flag=True, help="The issuer is a different provider.")
@as_json
@click.pass_obj
def move(options: Options, earlier: str | None, new_provider: bool, as_json: bool) -> None:
    """Confirm a change of HEXHUB_OIDC_ISSUER.

    Users retain their accounts, so their subjects must be unchanged. With --new-provider, they link
    their accounts again.
    """
    body = {"from": earlier, "new_provider": new_provider}
    value = options.request("POST", "/sso/move", body=body, timeout_s=BULK_TIMEOUT_S)
    text = "No earlier issuer needs confirmation."
    if urls := for_terminal(", ".join(value["from"])):
        result = "must link their accounts to" if new_provider else "now sign in at"
        text = f"The users of {urls} {result} {for_terminal(value['issuer'])}"
        text += "\n" + with_hub(AFTER_REPLACEMENT if new_provider else AFTER_MOVE)
    if names := ", ".join(value.get("administrators", ())):
        advice = with_hub("Map the new provider's group, or run `hexhub user admin NAME`.")
        text += f"\nAdministrators who depend on the replaced provider's groups: {names}. {advice}"
    show(value, as_json, text)


@sso.command("prune")
@example("--dry-run")
@example("--yes")
@click.option(
    "--group",
    "groups",
    multiple=True,
    metavar="GROUP",
    help="Also remove the members of unknown origin from this group (name or ID). Repeatable.",
)
@deleting.confirmation_options
@as_json
@click.pass_obj
def prune(
    options: Options, groups: tuple[str, ...], consent: deleting.Consent, as_json: bool
) -> None:
    """Revoke access that an earlier provider granted.

    Removes the groups of replaced providers. After an issuer URL has moved, also suspends the
    accounts without a SCIM user until their next SSO sign-in.
    """
    body: dict[str, object] = {"groups": groups}
    value = options.request(
        "POST", "/sso/prune", body=body | {"dry_run": True}, timeout_s=BULK_TIMEOUT_S
    )
    if value["users"] and not consent.dry_run:
        if value["refusal"]:
            raise Failed(with_hub(value["refusal"]))
        if not consent.yes:
            click.echo(_format_pruned(value), err=True)
            deleting.confirm("Revoke this access?", abort=True)
        value = options.request("POST", "/sso/prune", body=body, timeout_s=BULK_TIMEOUT_S)
    show(value | {"dry_run": consent.dry_run}, as_json, _format_pruned(value))


def _format_pruned(value: Any) -> str:
    sections = [_format_revoked(value)] if value["users"] else []
    if value["unattributed"]:
        sections.append(_format_unattributed(value["unattributed"]))
    return "\n\n".join(sections) or "No access depends on an earlier provider."


def _format_unattributed(grants: list[Any]) -> str:
    rows = [
        (row["name"], row["group"], row["group_id"] or "", " ".join(row["roles"])) for row in grants
    ]
    table = format_table(rows, ("USER", "GROUP", "ID", "ROLES"))
    title, advice = GAPS["unattributed_groups"]
    return f"{title} (not revoked):\n{table}\nNext step: {with_hub(advice)}."


def _format_revoked(value: Any) -> str:
    rows = [
        (row["username"], " ".join(row["roles"]), "yes" if row["suspended"] else "")
        for row in value["users"]
    ]
    lines = [
        "Would revoke:" if value["dry_run"] else "Revoked:",
        format_table(rows, ("USER", "ROLES", "SUSPENDED")),
    ]
    if value["refusal"]:
        lines.append(with_hub(value["refusal"]))
    return "\n".join(lines)


@sso.command("require")
@example("30d")
@example("off")
@click.argument("duration")
@as_json
@click.pass_obj
def require(options: Options, duration: str, as_json: bool) -> None:
    """Require a recent SSO confirmation for personal credentials.

    An account's keys, sessions and password work only if a sign-in or re-check confirmed its SSO
    link within DURATION (1h to 365d, or off). `hexhub sso status` previews the effect.

    A looser setting names the accounts that it readmits, and ends no lasting block.
    """
    value = options.request("POST", "/sso/require", body={"duration": duration})
    text = _describe_requirement(value["requirement"])
    if start := value["enforced_from"]:
        text += f"\nNo account is blocked before {format_time(start)}. "
        text += with_hub("`hexhub sso status` lists those that need a sign-in.")
    show(value, as_json, text)


def _describe_requirement(duration: str) -> str:
    if duration == "off":
        return "The SSO requirement is off."
    return f"Personal credentials need an SSO confirmation within the last {duration}."


@sso.command("exempt")
@example("release-bot")
@example("release-bot --remove")
@click.argument("username")
@click.option("--remove", is_flag=True, help="Remove the exemption.")
@as_json
@click.pass_obj
def exempt(options: Options, username: str, remove: bool, as_json: bool) -> None:
    """Exempt an account, such as a bot, from the SSO requirement.

    This also ends a lasting block.
    """
    value = options.request("POST", "/sso/exempt", body={"username": username, "remove": remove})
    state = "is no longer" if remove else "is"
    show(value, as_json, f"{value['username']} {state} exempt from the SSO requirement")


def _format_requirement(status: Any) -> Iterator[str]:
    duration = status.get("requirement", "off")
    if is_on := duration != "off":
        yield _describe_requirement(duration)
    elif status.get("first_period_ended"):
        yield "The SSO requirement is off. Its first period has ended, so it would apply immediately."
    if problem := status.get("requirement_problem"):
        yield f"Problem: {problem}."
    if accounts := status.get("unconfirmed_accounts"):
        title = "Accounts that need" if is_on else "Accounts that `sso require` would block without"
        if not is_on and any(row["is_blocked"] for row in accounts):
            title = "Accounts that need, or with `sso require` would need,"
        rows = [
            (row["name"], _format_block(row), row["reason"], ", ".join(row["keys"]))
            for row in accounts
        ]
        yield f"{title} an SSO sign-in:\n" + format_table(
            rows, ("USER", "BLOCKED", "REASON", "KEYS")
        )
    if stopped := [(row["name"], row["reason"]) for row in status.get("stopped_publishers", ())]:
        yield "Trusted publishers that a block stops:\n" + format_table(
            stopped, ("PUBLISHER", "REASON")
        )
    if exempt := [(row["name"], row["reason"]) for row in status.get("exempt_accounts", ())]:
        yield "Accounts exempt from the SSO requirement:\n" + format_table(
            exempt, ("USER", "STATE")
        )


def _format_block(account: Any) -> str:
    if account["blocked_at"] is None:
        return "no"
    state = "blocked since" if account["is_blocked"] else "from"
    return f"{state} {format_time(account['blocked_at'])}"


ACCOUNT_LISTS = {
    "deprovisioned_administrators": (
        "Administrators whom the directory deprovisioned",
        "appoint another hub administrator, and run `hexhub user suspend NAME`",
    ),
    "uncontrolled_accounts": (
        "Active accounts that the directory does not control",
        "suspend the users who have left, and ask the others to link SSO",
    ),
    "suspended_deleted_accounts": (
        "Deleted accounts that remain suspended",
        "to let such a user create another account, run `hexhub user resume NAME`",
    ),
}


@sso.command("status", target=ONE_NODE)
@as_json
@click.pass_obj
def status(options: Options, as_json: bool) -> None:
    """List users whom re-checks or SCIM cannot deprovision.

    Also lists the accounts and keys that the SSO requirement blocks or would block, and its
    exemptions.
    """
    value = options.request("GET", "/sso/status")
    sections = [
        f"{title}:\n"
        + format_table([(row["name"], row["reason"]) for row in value[key]], ("USER", "REASON"))
        + f"\nNext step: {with_hub(advice)}."
        for key, (title, advice) in (GAPS | ACCOUNT_LISTS).items()
        if value.get(key)
    ]
    has_deadlines = any(row["blocked_at"] for row in value.get("unconfirmed_accounts", ()))
    if not sections and not has_deadlines:
        sections.append("No users need attention.")
    show(value, as_json, "\n\n".join((*sections, *_format_requirement(value))))


COMMANDS: tuple[click.Command, ...] = (sso,)
