"""The schema migration and the upgrade actions, for `doctor` and `cluster status`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from hexhub import __version__
from hexhub.cli.diagnostics.checks_local import Finding
from hexhub.cli.diagnostics.cluster_state import inactivity, read_state
from hexhub.cli.framework.node import Failed, Options


@dataclass(frozen=True)
class Action:
    """A step of the upgrade page. The findings of `check` detect it, and name the command."""

    release: str
    check: str
    title: str


# A check sets `Finding.action` to one of these keys. List only actions whose finding disappears
# once they are done, and mark their rows in docs/operations/upgrade.md.
ACTIONS = {
    "mixed_versions": Action(__version__, "membership", "Upgrade the remaining members"),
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


def review_actions(options: Options, found: list[Finding], skipped: set[str]) -> Iterator[Finding]:
    """Yield the findings, and a summary of the actions. `skipped` names the checks that failed."""
    incomplete = skipped | {each.about for each in found if each.message.startswith("not checked")}
    if any(each.action for each in found):
        # A newer hub can have the same findings, but no upgrade caused them.
        first = _first_release(options)
        applicable = {name for name, each in ACTIONS.items() if release_order(each.release) > first}
        found = [each if each.action in applicable else replace(each, action="") for each in found]
    yield from found
    needed = {"schema", *(each.check for each in ACTIONS.values())}
    if checks := ", ".join(sorted(incomplete & needed)):
        message = f"actions may be missing, because these checks did not complete: {checks}"
        yield Finding("upgrade", "note", message, "run doctor again on a running, upgraded node")
    elif count := len(list_outstanding(found)):
        fix = "complete them; docs/operations/upgrade.md also lists those that doctor cannot detect"
        yield Finding("upgrade", "note", f"outstanding actions: {count}", fix)
    else:
        scope = " in the hub's data" if options.is_remote else ""  # the settings were not read
        yield Finding("upgrade", "ok", f"no outstanding action was detected{scope}")


def _first_release(options: Options) -> tuple[int, ...]:
    """The release that created the hub. If it is unknown, it sorts before every release."""
    try:
        return release_order(read_state(options).get("first_release", ""))
    except Failed:
        return ()


def release_order(release: str) -> tuple[int, ...]:
    """A sort key for version numbers."""
    return tuple(map(int, re.findall(r"\d+", release)))


def list_outstanding(found: list[Finding]) -> dict[str, list[Finding]]:
    """Return the findings of each outstanding action, in the order of `ACTIONS`."""
    groups = {name: [each for each in found if each.action == name] for name in ACTIONS}
    return {name: findings for name, findings in groups.items() if findings}


def check_schema(state: dict[str, Any]) -> Finding:
    """Report the stored schema, its migration, and which releases can still open the data."""
    if not state.get("schema"):
        return Finding("schema", "note", "not checked: the node did not report a schema")
    if inactivity(state) or state.get("suspended"):
        return Finding("schema", "note", "not checked: this node lacks the hub's current data")
    stored = f"the data is at schema {state['schema']}"
    migration = state.get("migration")
    if migration is None:
        message = f"{stored}; the node is starting or older than 0.5.0, so the migration is unknown"
        return Finding("schema", "note", message)
    oldest = migration["oldest_release"]
    if not migration["pending"]:
        message = f"{stored}, and no migration is pending"
        if state.get("first_release") != __version__:  # a new hub has no release to return to
            message += f"; the oldest release that can open it is {oldest}"
        return Finding("schema", "ok", message)
    pending = f"{stored}; the migration to schema {migration['target_schema']}"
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
