"""Checks of SSO deprovisioning and encrypted values."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from hexhub.monitoring.findings.finding import Finding
from hexhub.monitoring.findings.upgrade import ACTIONS

NAMES_SHOWN = 10
FAILING = ("deprovisioned_administrators", "earlier_issuers")
GAPS = {
    "deprovisioned_administrators": (
        "Administrators who left the directory, but remain active",
        "appoint another hub administrator, and run `hexhub user suspend NAME`",
    ),
    "unmanaged_accounts": (
        "Accounts that the provider cannot deprovision",
        "suspend the users who have left, exempt bots with `hexhub sso exempt NAME`, "
        "and run `hexhub sso require 30d`",
    ),
    "unchecked_users": (
        "Users who cannot be re-checked",
        "ask them to sign in with SSO again; if that stores no refresh token, "
        "set HEXHUB_OIDC_PROMPT_CONSENT=true first (not for Entra ID)",
    ),
    "unmatched_scim_users": (
        "SCIM users without a matching account",
        "ask them to sign in with SSO; if they have, check that HEXHUB_OIDC_SCIM_CLAIM names the "
        "claim that equals their externalId. A rehire whose account was deleted needs "
        "`hexhub user resume NAME` first",
    ),
    "address_conflicts": (
        "SCIM users whose address belongs to another account",
        "have its user link SSO, or delete the obsolete account; suspend it if its user has left",
    ),
    "detached_accounts": ("Accounts detached from SCIM", "ask them to link SSO, or suspend them"),
    "restricted_accounts": (
        "Accounts that differ from the directory",
        "suspend those who are not entitled to access, and ask the others to sign in with SSO",
    ),
    "earlier_issuers": (
        "Earlier issuer URLs",
        "run `hexhub sso move` if the provider only moved, or `hexhub sso move --new-provider`",
    ),
    "unattributed_groups": (
        "Users with groups of unknown origin",
        "have the current provider send its groups again, and remove the others with "
        "`hexhub sso prune --group GROUP`",
    ),
}


def _names(rows: list[dict[str, str]]) -> str:
    names = ", ".join(row["name"] for row in rows[:NAMES_SHOWN])
    return f"{names} and {len(rows) - NAMES_SHOWN} more" if len(rows) > NAMES_SHOWN else names


def check_deprovisioning(status: dict[str, Any]) -> Iterator[Finding]:
    """Report users who would retain access after leaving."""
    for key, (title, advice) in GAPS.items():
        if status.get(key):
            fix = f"{advice}; for details run `hexhub sso status`"
            level = "bad" if key in FAILING else "note"
            action = key if key in ACTIONS else ""
            yield Finding("sso", level, f"{title}: {_names(status[key])}", fix, action)
    if problem := status.get("requirement_problem"):
        fix = "repair the provider or its settings, or run `hexhub sso require off`"
        yield Finding("sso", "bad", problem, fix, cause="sso_requirement")
    if exempt := status.get("exempt_accounts"):
        yield Finding("sso", "ok", f"Accounts exempt from the SSO requirement: {_names(exempt)}")


def check_encrypted_values(status: dict[str, Any]) -> Iterator[Finding]:
    """Report a stale root secret, and values that the current one does not decrypt."""
    if status["stale"]:
        fix = "restart every node with the new HEXHUB_SECRET_KEY_BASE"
        yield Finding("encryption", "bad", "this node still uses the previous root secret", fix)
    elif status["unreadable"]:
        problem = f"encrypted with another root secret: {_names(status['unreadable'])}"
        yield Finding("encryption", "bad", problem, "hexhub secret repair", "unreadable_values")
