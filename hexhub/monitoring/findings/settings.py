"""Checks how the members' settings differ."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from hexhub.monitoring.findings.finding import Finding

CHECK = "cluster settings"
FIXES = {
    "conflict": "set the same value on every member, or list the setting in HEXHUB_LOCAL_SETTINGS "
    "on a member that must differ",
    "inherited": "set it there too, because the value lapses when those voters leave",
    "loosened": "set it on every voter: to that value, or to its default if this is intended",
    "unknown": "start and upgrade those members",
}
LOOPBACK_PREFIXES = ("127.", "localhost:", "[::1]:")


def settings_findings(state: Mapping[str, Any]) -> Iterator[Finding]:
    """Yield the differences between members, and the voters that could become a new hub."""
    if "setting_differences" not in state:
        return
    for each in state["setting_differences"]:
        if each["kind"] == "deliberate":
            yield Finding(CHECK, "ok", each["message"])
        elif each["kind"] == "retained":
            yield Finding(CHECK, "ok", f"{each['message']}, until you set it")
        elif each["kind"] == "conflict":
            yield Finding(CHECK, "bad", each["message"], FIXES["conflict"], "differing_settings")
        else:
            yield Finding(CHECK, "note", each["message"], FIXES.get(each["kind"], ""))
    if len(state["members"]) == 1:
        return
    if not state["setting_differences"]:
        yield Finding(CHECK, "ok", "the members agree")
    yield from _find_possible_new_hubs(state)


def _find_possible_new_hubs(state: Mapping[str, Any]) -> Iterator[Finding]:
    fix = (
        "set HEXHUB_CLUSTER_JOIN there to the list of all voters. With "
        "HEXHUB_CLUSTERING_ENABLED, set HEXHUB_CLUSTER_EXPECT to the number of voters instead"
    )
    for member in state["members"]:
        behavior = state["empty_start"].get(member["name"])
        problem = f"{member['name']} could become a new hub on an empty disk"
        # A sole voter has no other voter to join.
        if behavior == "searches" and len(state["empty_start"]) > 1:
            yield Finding("identity", "note", f"{problem} while its peers are down", fix)
        elif behavior == "creates" and member["address"].startswith(LOOPBACK_PREFIXES):
            yield Finding("identity", "note", problem, fix)  # an evaluation on one machine
        elif behavior == "creates":
            yield Finding("identity", "bad", problem, fix, "unlisted_members")
