"""Checks of the upstreams, their cached files and the allowed sources."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any

from hexhub.formats.text.plurals import pluralize
from hexhub.formats.text.times import format_time
from hexhub.monitoring.findings.finding import Finding, unchecked
from hexhub.schema import PUBLIC

SHOWN_MAX = 5


def check_upstreams(rows: list[dict[str, Any]]) -> Iterator[Finding]:
    """Report the test of each named upstream. An outage is a note, since the cache covers it."""
    for row in rows:
        name, outcome = row["name"], row["test"]
        about = f"upstream {name}"
        if warning := outcome.get("warning"):
            fix = f"use an organization key from hex.pm's dashboard: hexhub vendor set {name} --key-file FILE"
            yield Finding(about, "note", warning, fix, cause="vendor_key")
        if outcome["status"] == "ok":
            yield Finding(about, "ok", outcome["message"])
        elif outcome["status"] == "skipped":
            yield Finding(about, "note", outcome["message"], cause="vendor")
        elif outcome["status"] == "unreachable":
            yield Finding(
                about, "note", outcome["message"], f"check {row['url']}", cause="vendor_outage"
            )
        else:
            option = "--key-file FILE" if outcome["field"] == "key" else "--help"
            message = f"{outcome['message']}; only cached files are served"
            yield Finding(
                about, "bad", message, f"hexhub vendor set {name} {option}", cause="vendor"
            )


def check_trust(reports: list[dict[str, Any]]) -> Iterator[Finding]:
    """Report signature failures, the verification mode, and upstreams that could forge files."""
    for report in reports:
        for each in report["findings"]:
            yield Finding("signatures", each["level"], each["message"], each["next_step"])


def check_rejected_files(rows: list[dict[str, Any]]) -> Iterator[Finding]:
    """Report upstream registry files that the node keeps rejecting, so that its cache is stale."""
    rows = [row for row in rows if not row.get("signature_failure")]  # `check_trust` has those
    for row in rows[:SHOWN_MAX]:
        message = (
            f"{row['path']} of {row['upstream']} has been rejected since {format_time(row['since'])}: "
            f"{row['reason']}"
        )
        fix = "check the upstream's public key, and any proxy that changes its files"
        if row["accepted_at"]:
            upstream = "" if row["upstream"] == PUBLIC else f" --upstream {row['upstream']}"
            fix = (
                f"purge any caching proxy. The hub accepts the file at {format_time(row['accepted_at'])}, "
                f"or immediately after hexhub mirror evict --path {row['path']}{upstream}"
            )
        yield Finding("mirror", "bad", message, fix)
    if more := len(rows[SHOWN_MAX:]):
        yield Finding(
            "mirror",
            "bad",
            f"{pluralize(more, 'more file is', 'more files are')} rejected",
            "see the node's log",
        )


def group_paths(rows: list[dict[str, Any]]) -> dict[str, list[str]]:
    """Return the paths of the evicted files by upstream."""
    found: dict[str, list[str]] = {}
    for row in rows:
        found.setdefault(row["upstream"], []).append(row["path"])
    return found


def check_prefetches(rows: list[dict[str, Any]]) -> Iterator[Finding]:
    """Report the evicted files of each upstream."""
    for upstream, paths in group_paths(rows).items():
        shown = ", ".join(paths[:SHOWN_MAX])
        if more := len(paths[SHOWN_MAX:]):
            shown += f" and {more} more"
        option = "" if upstream == PUBLIC else f" --upstream {upstream}"
        problem = f"prefetched files of {upstream} were evicted, and fail in an outage: {shown}"
        fix = (
            "raise the mirror quota and prefetch them again, or if they are not needed, "
            f"hexhub mirror evict --path PATH{option}"
        )
        yield Finding("mirror", "note", problem, fix)


def check_git(status: dict[str, Any]) -> Iterator[Finding]:
    """Report a missing git program, and mirrored repositories that can no longer be updated."""
    if status["sources"] and not status["git_installed"]:
        problem = "git is not installed, so this node cannot serve Git dependencies"
        yield Finding("sources", "bad", problem, "install git on every node")
    for each in status.get("inaccessible", ()):
        url, day = each["url"], each["since"][:10]
        problem = f"{url} is private or deleted since {day}: the hub serves its last public state"
        remedy = f"if it is private, or no project locks it: hexhub mirror source evict {url}"
        yield Finding("sources", "note", problem, remedy)


def check_read_ahead(suspension: dict[str, Any]) -> Iterator[Finding]:
    """Report a suspension that has lasted a day, and the packages that stay behind the upstream."""
    if since := suspension["since"]:
        message = f"suspended since {format_time(since)}: {suspension['reason']}"
        yield Finding("read-ahead", "note", message, "fix that cause; read-ahead then catches up")
    rows = suspension.get("lagging", [])
    finding = partial(Finding, "read-ahead", "note", cause="lag")
    for row in rows[:SHOWN_MAX]:
        retry = f"at {format_time(row['retry_at'])}" if row["retry_at"] else "after the next poll"
        message = (
            f"{row['package']} has been behind the upstream since {format_time(row['since'])} "
            f"({row['path']}: {row['reason']}); the next attempt is {retry}"
        )
        fix = f"check the upstream and any proxy. To retry now: hexhub mirror add {row['package']}"
        yield finding(message, fix)
    if more := len(rows[SHOWN_MAX:]):
        message = f"{pluralize(more, 'more package is', 'more packages are')} behind the upstream"
        yield finding(message, "check the upstream and any proxy")


def check_complete_mirror(status: dict[str, Any]) -> Iterator[Finding]:
    """Report a complete mirror that stays incomplete. A fill that advances is no finding."""
    about, message, effect = "complete mirror", status["summary"], _describe_outage(status)
    if status["is_degraded"]:
        level, cause = ("bad", "fill_stopped") if status.get("is_stopped") else ("note", "")
        fix = (
            "run hexhub mirror complete exceptions, and fix each cause or deny the release"
            if status["failed"] and not status["reason"]
            else "fix that cause, then run hexhub mirror complete status --wait"
        )
        yield Finding(about, level, message, fix, cause=cause, outage_effect=effect)
    elif status["state"] != "off":
        yield Finding(about, "ok", message, outage_effect=effect)


def _describe_outage(status: dict[str, Any]) -> str:
    """State what the complete mirror serves without its upstream."""
    if not status["stored"]:
        return ""
    as_of, files = format_time(status["complete_at"]), status["files"]
    share = "all" if status["stored"] == files else f"{status['stored']:,} of the"
    since = ", and was complete as of" if share == "all" else ". It was last complete on"
    return (
        f"The complete mirror holds {share} {files:,} files that the upstream listed"
        + (f"{since} {as_of}." if as_of else ".")
        + " Newer releases, and documentation that is not cached, are unavailable."
    )


def check_transfer(state: dict[str, Any]) -> Iterator[Finding]:
    """Report the age of the last import of a complete mirror, and the files that the hub lacks."""
    message, listing = (
        f"the last transfer is {state['summary']}",
        "hexhub mirror complete exceptions",
    )
    if state["missing"] or state.get("gaps"):
        command = state["command"]
        fix = f"on the connected hub, run `{command}`, and import that file"
        if state["missing"]:
            fix = f"let a running import finish, or import the skipped transfers. Or, {fix}"
        yield Finding("transfer", "note", message, f"{fix}. To list the gaps, run `{listing}`")
    elif state.get("is_comparing"):
        yield unchecked("transfer", "the cache is being compared with the imported lists")
    elif state.get("unconfirmed"):
        fix = f"list them with `{listing}`. A transfer in format 4 names the exceptions"
        yield Finding("transfer", "note", message, fix, cause="transfer_unconfirmed")
    elif state["summary"]:
        yield Finding("transfer", "ok", message)
