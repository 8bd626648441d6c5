"""`hexhub status`: the overview's summary, from the node's stored results."""

from __future__ import annotations

from collections.abc import Sequence

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.diagnostics import finding_text
from hexhub.cli.diagnostics.cluster_state import read_state
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import Command
from hexhub.cli.framework.node import Failed, Options, as_json, show
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.formats.text.byte_counts import size
from hexhub.formats.text.times import format_time
from hexhub.health.service_state import ServiceState
from hexhub.monitoring.findings import backups, conditions
from hexhub.monitoring.findings.cluster import describe_cluster
from hexhub.monitoring.findings.finding import Finding


@click.command(cls=Command, target=HUB_WIDE)
@as_json
@click.pass_obj
def status(options: Options, as_json: bool) -> None:
    """Summarize the cluster, problems, mirror and backups.

    Starts with whether clients can download and publish. Shows the stored results of the checks;
    `hexhub doctor` runs them again. Exit code 1: the hub has a problem.
    """
    findings = [
        finding_text.address_fix(options, Finding.from_json(each))
        for each in options.request("GET", "/findings")["findings"]
    ]
    found = [each for each in conditions.group(findings) if each.impact != "note"]
    backup = (each.message for each in reversed(findings) if each.about == backups.ABOUT)
    state = read_state(options)
    service = ServiceState.from_status(state)
    summary = {
        "service": service.describe(),
        "status": conditions.summarize(found),
        "cluster": describe_cluster(state),
        "mirror": _describe_mirror(options, found),
        "backup": next(backup, "none is known on this node"),
    }
    lines = [f"{name.title() + ':':9}{text}" for name, text in summary.items()]
    lines += (finding_text.describe_condition(options, each) for each in found)
    if found:
        doctor = with_hub("hexhub doctor")
        lines.append(f"\nThese are stored results. After a fix, run `{doctor}` to check again.")
    rows = [
        {name: getattr(each, name) for name in ("id", "impact", "title", "effect", "members")}
        for each in found
    ]
    show({**summary, **service.as_json(), "conditions": rows}, as_json, "\n".join(lines))
    if service.failing() or any(each.impact == "problem" for each in found):
        raise click.exceptions.Exit(ExitCode.FAILURE)


def _describe_mirror(options: Options, found: Sequence[conditions.Condition]) -> str:
    try:
        stats = options.request("GET", "/mirror/stats")
    except Failed as error:
        return "disabled" if error.exit_code == ExitCode.INVALID else f"unknown: {error}"
    cached, upstream = (
        size(sum(each["bytes"] for each in stats["stored"].values())),
        stats["upstream"],
    )
    states = [f"{each.title}." for each in found if each.cause.startswith("upstream")]
    offline = [
        "Requests are paused." if upstream.get("paused") else "The hub is offline."
    ] * upstream["offline"]
    first = f"{cached} cached from {upstream['url']}."
    if (complete := stats.get("complete")) and complete["state"] != "off":
        cached = size(complete["bytes"]) if complete["bytes"] else cached
        first = f"{cached} cached from {upstream['url']}. Complete mirror: {complete['summary']}."
    if transfer := stats.get("last_transfer"):
        first += f" Last transfer: {transfer}."
    if (projects := stats.get("projects")) and projects["total"]:
        first += (
            f" Projects not ready for an outage: {projects['not_ready']} of {projects['total']}."
        )
    last = []
    if until := upstream.get("transparent_until"):
        since = format_time(until)
        last.append(
            f"From {since}, Hex 2.8 and rebar3 3.28.1 fail on the transparent mirror; /repo works."
        )
    return " ".join([first, *(states or offline), *last])


COMMANDS = (status,)
