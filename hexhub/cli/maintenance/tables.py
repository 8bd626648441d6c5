"""`hexhub tables`: check the database on every member, and the matching `doctor` findings."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import explain_unknown_route
from hexhub.cli.diagnostics.checks_local import Finding
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, show

TIMEOUT_S = 3600.0
DIGEST_LENGTH = 16
MANUAL = "docs/operations/storage-verification.md#table-integrity"


@click.group("tables", cls=CommandGroup)
def tables() -> None:
    """Check and rebuild the database tables."""


@tables.command("check")
@as_json
@click.pass_obj
@explain_unknown_route()
def check(options: Options, as_json: bool) -> None:
    """Verify each member's tables, and compare their rows at one log index.

    Reads and writes continue. A member with a damaged file rebuilds its tables automatically.
    Exit codes: 6 a member could not be compared, 7 rows differ or this node's tables are damaged.
    """
    show_check(options.request("POST", "/tables/check", timeout_s=TIMEOUT_S), as_json)


def show_check(value: dict[str, Any], as_json: bool) -> None:
    """Print the result of `tables check`. Raises Failed unless all members are intact and equal."""
    results = {name: digest[:DIGEST_LENGTH] for name, digest in value["digests"].items()}
    results |= {name: f"not checked: {why}" for name, why in value["not_compared"].items()}
    rows = sorted(results.items())
    finding = _comparison(value)
    text = format_table(rows, ("MEMBER", "DIGEST"))
    show(value, as_json, f"{text}\n{finding.message}" if finding.level == "ok" else text)
    if finding.level != "ok":
        raise Failed(
            with_hub(f"{finding.message}: {finding.fix}"),
            ExitCode.CORRUPT if finding.level == "bad" else ExitCode.UNAVAILABLE,
        )


@tables.command("rebuild")
@as_json
@click.pass_obj
@explain_unknown_route()
def rebuild(options: Options, as_json: bool) -> None:
    """Replace this member's tables with the leader's.

    Use it on a member whose rows differ from the majority's. The other voters must form a
    majority. The member keeps its objects, and serves no requests until the copy is complete.
    """
    value = options.request("POST", "/tables/rebuild")
    text = f"{value['node']} is copying the leader's tables. When it is ready, run `hexhub tables check`."
    show(value, as_json, with_hub(text))


def check_tables(options: Options) -> Iterator[Finding]:
    """Report the last comparison, a rebuild, and a failed snapshot transfer."""
    try:
        value = options.request("GET", "/tables")
    except Failed as error:
        if error.exit_code != ExitCode.NOT_FOUND:
            raise
        yield Finding("tables", "note", "not checked by this node's version", "upgrade the node")
        return
    yield _comparison(value)
    if error_text := value["snapshot_transfer_error"]:
        problem = f"this node is behind, and failed to receive a snapshot: {error_text}"
        yield Finding("tables", "bad", problem, "fix the cause; the transfer is retried")
    if rebuild := value["rebuild"]:
        problem = f"rebuilt at {rebuild['at']}, because {rebuild['reason']}"
        yield Finding("tables", "note", problem, f"check the disk, then delete {rebuild['folder']}")


def _comparison(value: dict[str, Any]) -> Finding:
    if value["damage"]:
        fix = f"the node rebuilds them automatically; check its disk ({MANUAL})"
        return Finding("tables", "bad", value["damage"], fix)
    if value["comparison"] == "different":
        names = ", ".join(value["differing"])
        if value["majority"]:
            fix = f"run `hexhub tables rebuild` on {names}"
            return Finding("tables", "bad", f"the rows of {names} differ from the majority's", fix)
        fix = f"start all voters and run `hexhub tables check`, or see {MANUAL}"
        return Finding("tables", "bad", f"rows differ ({names}), and no majority agrees", fix)
    if value["checked_at"] is None and value["comparison"] == "single":
        return Finding("tables", "ok", "no damage found at startup")
    if missing := value["not_compared"]:
        listed = ", ".join(f"{name} ({why})" for name, why in missing.items())
        problem = f"not compared: {listed}" if value["checked_at"] else "not compared yet"
        return Finding(
            "tables", "note", problem, "run `hexhub tables check` when all members are up"
        )
    result = "intact" if value["comparison"] == "single" else "equal on all members"
    return Finding("tables", "ok", f"{result} at entry {value['index']}, {value['checked_at']}")


COMMANDS = (tables,)
