"""Checks of keys, grants, owners, administrators and hub.yaml."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from hexhub.formats.text.accounts import Account
from hexhub.formats.text.shell import format_command
from hexhub.monitoring.findings.finding import Finding


def check_organization_keys(rows: list[dict[str, Any]]) -> Iterator[Finding]:
    """Report organization keys that lost administrative access in an upgrade."""
    for key in rows:
        message = (
            f"{key['name']} of {key['organization']} can no longer administer the organization, "
            "but was used for that directly or possibly through an access token"
        )
        fix = f"to restore access: {key['restore_command']}"
        yield Finding("keys", "note", message, fix, "narrowed_keys")


def check_exposed_keys(rows: list[dict[str, str]]) -> Iterator[Finding]:
    """Report active keys that every reader of a release can use."""
    for row in rows:
        owner, name = Account(row["owner"]), row["name"]
        message = f"the release {row['release']} contains the active key {name} of {owner.name}"
        fix = f"{format_command('hexhub key revoke', name)} --{owner.kind} {owner.name}"
        yield Finding("keys", "bad", message, fix, "exposed_keys", cause="exposed_key")


def check_grants(rows: list[dict[str, Any]]) -> Iterator[Finding]:
    """Report grants that their creator is no longer permitted to create."""
    for grant in rows:
        owner = f" of {grant['organization']}" if grant["organization"] else ""
        problem = f'{grant["kind"]} "{grant["name"]}"{owner} {grant["reason"]}'
        creator = grant["created_by"]
        is_known = creator == Account.OPERATOR or Account(creator).user
        fix = f"replace or remove it: {grant['command']}"
        if restart := grant["restart_command"]:
            fix = f"remove it with `{grant['command']}`, or restart it with: {restart}"
        yield Finding("grants", "note", problem, fix, "" if is_known else "unknown_creators")


def check_public_packages(rows: list[dict[str, Any]]) -> Iterator[Finding]:
    """Report public packages that follow an organization's rules, or that a non-member owns."""
    for row in rows:
        name = row["organization"]
        if row["rules"]:
            message = (
                f"since 0.5.0, the publishing rules of {name} ({', '.join(row['rules'])}) also "
                f"apply to its public packages: {', '.join(row['packages'])}"
            )
            yield Finding(
                "packages", "note", message, f"to review them: hexhub org publishing {name}"
            )
        for owner in row["non_member_owners"]:
            message = (
                f"{owner['username']} is not a member of {name}, but can publish its package "
                f"{owner['package']} as a direct owner"
            )
            fix = f"if unintended: {owner['command']}"
            action = "outside_owners" if owner["level"] == "full" else ""  # only these lost access
            yield Finding("packages", "note", message, fix, action)


def check_administrators(rows: list[dict[str, Any]]) -> Iterator[Finding]:
    """Report organizations, or the hub, whose administrators are all suspended or blocked."""
    for row in rows:
        message = f"{row['name']} has no active administrator"
        give = f"hexhub org member add {row['name']} NAME --role admin"
        if row["hub"]:
            give = "hexhub user admin NAME"
        fix = f"hexhub user resume NAME (hexhub sso exempt NAME if SSO blocks it), or {give}"
        yield Finding("administrators", "bad", message, fix)


def check_hub_config(found: dict[str, Any] | None) -> Iterator[Finding]:
    """Check that the configuration in HEXHUB_APPLY has been applied."""
    if found is not None:
        fix = f"run `hexhub apply -f {found['path']} --plan` to list pending changes"
        prefix = f"{found['path']}: "  # a syntax error already has it
        yield Finding("set-up", found["level"], prefix + found["state"].removeprefix(prefix), fix)


def check_signing_key(key: dict[str, Any]) -> Iterator[Finding]:
    """Report the fingerprint of the registry's key."""
    yield Finding("keys", "ok", f"the registry is signed by {key['fingerprint']}")
