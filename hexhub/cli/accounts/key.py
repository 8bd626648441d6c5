"""Commands for API keys."""

from __future__ import annotations

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.deleting import Consent, confirmation_options
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import (
    Failed,
    Options,
    as_json,
    format_table,
    print_warnings,
    quote_segment,
    show,
)
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.domain.core.typed_names import suggest_keys, with_suggestions
from hexhub.formats.configuration import key_presets
from hexhub.formats.configuration.durations import describe_duration, parse_duration
from hexhub.formats.configuration.key_presets import parse_permission
from hexhub.formats.repository.download_events import key_identity
from hexhub.formats.text.accounts import Account
from hexhub.formats.text.times import format_time


@click.group("key", cls=CommandGroup, target=HUB_WIDE)
def key() -> None:
    """Manage API keys."""


owner_options = (
    click.option("--user", "user_name", help="The user who owns the key."),
    click.option("--org", help="The organization that owns the key."),
)


def _owner(user_name: str | None, org: str | None) -> dict[str, str]:
    if (user_name is None) == (org is None):
        raise click.UsageError("specify the key's owner: --user NAME or --org NAME")
    return {"user": user_name} if user_name else {"org": str(org)}


DEFAULT_PERMISSION_NOTE = (
    "this key has the permission api: it can publish and make every other API change that its "
    "owner can, but cannot fetch private packages. To choose, add --preset or --permission."
)


@key.command("create")
@example("laptop --user mara --preset publish-only --expires 90d")
@example("contractor --org acme --preset fetch-packages --package core")
@example("ci --org acme --preset fetch")
@example("docs --org acme --permission docs:acme")
@click.argument("name")
@owner_options[0]
@owner_options[1]
@click.option(
    "--preset",
    type=click.Choice(list(key_presets.LABELS)),
    help="A set of permissions. "
    + " ".join(f"{name}: {label}." for name, label in key_presets.LABELS.items())
    + " --permission adds to it.",
)
@click.option(
    "--project", metavar="[ORG/]NAME", help="The project of --preset project; `*` is all."
)
@click.option(
    "--package",
    "packages",
    multiple=True,
    metavar="[ORG/]NAME",
    help="Limit --preset fetch-packages or publish to this existing package. Repeatable.",
)
@click.option(
    "--permission",
    "permissions",
    multiple=True,
    metavar="DOMAIN[:RESOURCE]",
    help="api, api:read, api:write, package:NAME, repositories, repository:ORG, docs:ORG, "
    "fetch:ORG/NAME (fetch one package), releases (publish and retire), "
    "project:ORG/NAME (upload a lock file), mcp (coding assistants), hub (hub configuration), "
    "admin and admin:read (remote administration), or "
    "organization (administer the organization that owns the key). Repeatable. "
    "[default: api, which cannot fetch private packages]",
)
@click.option("--expires", metavar="DURATION", help="Lifetime, such as 90d. The unit is required.")
@as_json
@click.pass_obj
def key_create(
    options: Options,
    name: str,
    user_name: str | None,
    org: str | None,
    preset: str | None,
    project: str | None,
    packages: tuple[str, ...],
    permissions: tuple[str, ...],
    expires: str | None,
    as_json: bool,
) -> None:
    """Create an API key and print its secret."""
    owner = _owner(user_name, org)
    of_preset = _expand_preset(preset, org, project or "", packages)
    wanted = [*of_preset, *(text for text in permissions if text not in of_preset)]
    body: dict[str, object] = {
        "name": name,
        "permissions": [parse_permission(text) for text in wanted],
        "expires_s": _seconds(expires) if expires else None,
    }
    value = options.request("POST", "/keys", body=body | owner)
    show(value, as_json, value["secret"])
    if not wanted:
        print_warnings({"notes": [DEFAULT_PERMISSION_NOTE]})


def _expand_preset(
    preset: str | None, org: str | None, project: str, packages: tuple[str, ...]
) -> list[str]:
    """Return the preset's permissions."""
    if (preset == key_presets.PROJECT) != bool(project):
        raise click.UsageError("--preset project and --project NAME must be used together")
    if packages and preset not in (key_presets.PUBLISH, key_presets.FETCH_PACKAGES):
        raise click.UsageError("--package requires --preset publish or --preset fetch-packages")
    if preset == key_presets.FETCH_PACKAGES and not packages:
        raise click.UsageError("--preset fetch-packages requires --package NAME")
    if preset is None:
        return []
    if org is None and preset not in key_presets.PERSONAL:
        raise click.UsageError(
            f"--preset {preset} requires --org; for a user, use --preset publish"
        )
    return key_presets.expand(preset, org and org.lower(), project=project, packages=packages)


def _seconds(text: str) -> int:
    if (seconds := parse_duration(text, "s", bare=None)) is None:
        syntax = describe_duration("s", bare=None)
        raise click.BadParameter(f"{text!r} is not a duration {syntax}", param_hint="--expires")
    return seconds


@key.command("list")
@example("--org acme")
@owner_options[0]
@owner_options[1]
@as_json
@click.pass_obj
def key_list(options: Options, user_name: str | None, org: str | None, as_json: bool) -> None:
    """List the active API keys of a user, an organization, or the whole hub."""
    is_all = user_name is None and org is None
    value = options.request(
        "GET", "/keys", query={"all": "true"} if is_all else _owner(user_name, org)
    )
    rows = [
        (
            row["name"],
            " ".join(row["permissions"]),
            format_time(row["revoke_at"]) or "never",
            format_time(row["used_at"]) or "never",
            identity if key_identity(identity := row.get("identity", "")) else "",
            *[row["owner"]] * is_all,
        )
        for row in value
    ]
    titles = ("NAME", "PERMISSIONS", "EXPIRES", "LAST USED", "ID", *["OWNER"] * is_all)
    show(value, as_json, format_table(rows, titles))


@key.command("grant")
@example("ci docs:acme --org acme")
@click.argument("name")
@click.argument("permission", metavar="DOMAIN[:RESOURCE]")
@owner_options[0]
@owner_options[1]
@click.option("--remove", is_flag=True, help="Remove the permission.")
@as_json
@click.pass_obj
def key_grant(
    options: Options,
    name: str,
    permission: str,
    user_name: str | None,
    org: str | None,
    remove: bool,
    as_json: bool,
) -> None:
    """Add or remove a key permission.

    Permissions are the same as for `key create`. The `organization` permission lets an
    organization key manage members, settings, policies, owners and other keys.
    """
    body: dict[str, object] = {"permission": parse_permission(permission), "remove": remove}
    path = f"/keys/{quote_segment(name)}/permissions"
    value = options.request("POST", path, body=body | _owner(user_name, org))
    show(value, as_json, f"Permissions of {name}: {' '.join(value['key']['permissions'])}")


@key.command("revoke")
@example("laptop --user mara")
@click.argument("name")
@owner_options[0]
@owner_options[1]
@as_json
@click.pass_obj
@confirmation_options
def key_revoke(
    options: Options,
    name: str,
    user_name: str | None,
    org: str | None,
    as_json: bool,
    consent: Consent,
) -> None:
    """Revoke a key by its name, or by its ID from a log or the download history.

    An ID needs neither --user nor --org.
    """
    owner, name = _find_key(options, name, user_name, org)
    if not consent.confirm(f"the key {name} of {next(iter(owner.values()))}", as_json):
        return
    value = options.request("DELETE", f"/keys/{quote_segment(name)}", query=owner)
    show(value, as_json, f"Revoked key {name}")


def _find_key(
    options: Options, text: str, user_name: str | None, org: str | None
) -> tuple[dict[str, str], str]:
    """Return the owner and name of an active key."""
    identity = key_identity(text)
    if identity and user_name is None and org is None:
        (found,) = options.request("GET", "/keys", query={"id": identity})
        account = Account(found["owner"])
        return {account.kind: account.name}, found["name"]
    owner = _owner(user_name, org)
    rows = options.request("GET", "/keys", query=owner)
    name, names = text, [row["name"] for row in rows]
    if identity and (text == identity or text not in names):
        name = next((row["name"] for row in rows if row.get("identity") == identity), text)
    if name not in names:
        problem = f"{user_name or org} has no key {name}"
        raise Failed(with_suggestions(problem, suggest_keys(name, names)), ExitCode.NOT_FOUND)
    return owner, name


COMMANDS = (key,)
