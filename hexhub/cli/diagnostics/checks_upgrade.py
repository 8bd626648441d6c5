"""Summarizes the outstanding upgrade actions for `doctor`."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from hexhub.cli.common.hub_version import release_order
from hexhub.cli.diagnostics.cluster_state import read_state
from hexhub.cli.framework.node import Failed, Options
from hexhub.monitoring.findings.finding import Finding
from hexhub.monitoring.findings.upgrade import ACTIONS, UNDETECTABLE


def review_actions(options: Options, found: list[Finding], skipped: set[str]) -> Iterator[Finding]:
    """Yield the findings, and a summary of the actions. `skipped` names the checks that failed."""
    incomplete = skipped | {each.about for each in found if each.is_unchecked and each.is_local}
    # A newer hub can have the same findings, but no upgrade caused them.
    first = _first_release(options)
    applicable = {name for name, each in ACTIONS.items() if release_order(each.release) > first}
    found = [each if each.action in applicable else replace(each, action="") for each in found]
    # A state that is correct on a new hub needs a decision here, and only a note shows its fix.
    found = [replace(e, level="note") if e.action and e.level == "ok" else e for e in found]
    yield from found
    needed = {"schema", *(each.check for each in ACTIONS.values())}
    if checks := ", ".join(sorted(incomplete & needed)):
        message = f"actions may be missing, because these checks did not complete: {checks}"
        yield Finding("upgrade", "note", message, "run doctor again on a running, upgraded node")
        return
    for release, message in UNDETECTABLE.items():
        if release_order(release) > first:
            yield Finding("defaults", "ok", message)
    if count := len(list_outstanding(found)):
        fix = "complete them; docs/reference/upgrade-notes.md also lists those that doctor cannot detect"
        yield Finding("upgrade", "note", f"outstanding actions: {count}", fix)
    elif applicable:
        scope = " in the hub's data" if options.is_remote else ""  # the settings were not read
        limit = "docs/reference/upgrade-notes.md lists those that doctor cannot detect"
        yield Finding("upgrade", "ok", f"no outstanding action was detected{scope}; {limit}")
    else:
        yield Finding("upgrade", "ok", "no outstanding action was detected")


def _first_release(options: Options) -> tuple[int, ...]:
    """The release that created the hub. If it is unknown, it sorts before every release."""
    try:
        return release_order(read_state(options).get("first_release", ""))
    except Failed:
        return ()


def list_outstanding(found: list[Finding]) -> dict[str, list[Finding]]:
    """Return the findings of each outstanding action, in the order of `ACTIONS`."""
    groups = {
        name: [each for each in found if each.action == name and each.is_local] for name in ACTIONS
    }
    return {name: findings for name, findings in groups.items() if findings}
