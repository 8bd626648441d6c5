"""The check of the schema migration, and the upgrade actions that checks can detect."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from hexhub import __version__
from hexhub.monitoring.findings.finding import Finding, unchecked
from hexhub.monitoring.findings.identity import inactivity


@dataclass(frozen=True)
class Action:
    """A step of the upgrade page. The findings of `check` detect it, and name the command."""

    release: str
    check: str
    title: str


# A check sets `Finding.action` to one of these keys. List only actions whose finding disappears
# once they are done, and mark their rows in docs/reference/upgrade-notes.md.
ACTIONS = {
    "mixed_versions": Action(__version__, "membership", "Upgrade the remaining members"),
    "client_limits": Action("0.13.0", "packages", "Replace releases that newer clients refuse"),
    "public_packages": Action("0.12.0", "packages", "Allow or refuse new public packages"),
    "exposed_keys": Action("0.12.0", "keys", "Revoke the keys that releases contain"),
    "closed_upstream": Action("0.12.0", "settings", "Choose who may read the mirror"),
    "backup_passphrase": Action("0.12.0", "backups", "Set a backup passphrase"),
    "smtp_encryption": Action("0.12.0", "mail", "Encrypt the SMTP connection"),
    "differing_settings": Action("0.6.0", "membership", "Resolve the settings that differ"),
    "unlisted_members": Action("0.6.0", "membership", "Keep voters from becoming a new hub"),
    "withheld_packages": Action("0.5.0", "names", "Review the withheld upstream packages"),
    "outside_owners": Action("0.5.0", "packages", "Review the owners outside the organization"),
    "restricted_accounts": Action("0.5.0", "sso", "Review accounts that differ from the directory"),
    "earlier_issuers": Action("0.5.0", "sso", "Confirm the change of the issuer URL"),
    "ignored_settings": Action("0.5.0", "settings", "Correct the lines that systemd ignores"),
    "removed_names": Action("0.4.0", "name clashes", "Resolve the names of removed packages"),
    "unknown_creators": Action("0.4.0", "grants", "Replace the grants without a known creator"),
    "detached_accounts": Action("0.2.0", "sso", "Resolve the accounts detached from SCIM"),
    "unreadable_values": Action("0.2.0", "encryption", "Repair values that cannot be decrypted"),
    "narrowed_keys": Action("0.1.0", "keys", "Review the organization keys that lost access"),
}
UNDETECTABLE = {
    "0.12.0": "since 0.12.0, `hexhub check` fails at high (--fail none only reports) and for unchecked "
    "releases (--third-party, --allow-incomplete), reading email addresses needs a key, a missing "
    "groups claim removes roles (HEXHUB_OIDC_MISSING_GROUPS=keep), overwriting a release needs "
    "replace=true, `mirror evict` asks first in an outage (--yes), `org member remove` fails if access "
    "may remain, `backup verify` fails for an incomplete archive, and new organizations have immutable "
    "releases (for the others, `org publishing ORG --immutable-releases`)",
}
"""Changed defaults that affect clients or the provider, which no check can observe."""


def check_schema(state: dict[str, Any]) -> Finding:
    """Report the stored schema, its migration, and which releases can still open the data."""
    if not state.get("schema"):
        return unchecked("schema", "the node did not report a schema")
    if (inactivity(state) and state["state"] != "unmigrated") or state.get("suspended"):
        return unchecked("schema", "this node lacks the hub's current data")
    stored = f"the data is at schema {state['schema']}"
    migration = state.get("migration")
    if migration is None:
        message = f"{stored}; the node is starting, so the migration is unknown"
        return Finding("schema", "note", message)
    oldest = migration["oldest_release"]
    if not migration["pending"]:
        message = f"{stored}, and no migration is pending"
        if state.get("first_release") != __version__:  # a new hub has no release to return to
            message += f"; the oldest release that can open it is {oldest}"
        return Finding("schema", "ok", message)
    pending = f"{stored}; the migration to schema {migration['target_schema']}"
    if not state["quorum"] and state.get("state") == "unmigrated":  # older members cannot form one
        message = f"{pending} waits for a quorum of upgraded voters; {oldest} can still open it"
        return Finding("schema", "note", message, "finish the upgrade, or roll this node back")
    if not state["quorum"]:  # the other members may have migrated without this one
        message = f"{pending} has not reached this node, which has no quorum"
        return Finding(
            "schema", "note", message, "restore the quorum before you downgrade a member"
        )
    if not migration["waiting_for"]:
        message = f"{pending} is in progress, so do not downgrade"
        return Finding(
            "schema", "note", message, "wait, and check the leader's log if this persists"
        )
    message = (
        f"{pending} waits for {', '.join(migration['waiting_for'])}; "
        f"until then, a member can be downgraded to {oldest}"
    )
    return Finding("schema", "note", message, "upgrade and start them, or remove a dead voter")
