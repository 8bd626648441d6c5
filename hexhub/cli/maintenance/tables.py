"""`hexhub tables`: check the database on every member."""

from __future__ import annotations

from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, show
from hexhub.monitoring.findings.tables import describe_comparison

TIMEOUT_S = 3600.0
DIGEST_LENGTH = 16


@click.group("tables", cls=CommandGroup)
def tables() -> None:
    """Check and rebuild the database tables."""


@tables.command("check", show_job=lambda job: show_check(job.value, job.as_json))
@as_json
@click.pass_obj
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
    finding = describe_comparison(value)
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
def rebuild(options: Options, as_json: bool) -> None:
    """Replace this member's tables with the leader's.

    Use it on a member whose rows differ from the majority's. The other voters must form a
    majority. The member keeps its objects, and serves no requests until the copy is complete.
    """
    value = options.request("POST", "/tables/rebuild")
    text = f"{value['node']} is copying the leader's tables. When it is ready, run `hexhub tables check`."
    show(value, as_json, with_hub(text))


COMMANDS = (tables,)
