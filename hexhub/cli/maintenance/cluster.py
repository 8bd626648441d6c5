"""Commands for cluster membership and maintenance."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.local_node import warn
from hexhub.cli.diagnostics.checks_member_list import check_member_list
from hexhub.cli.diagnostics.checks_settings import warn_about_loosened
from hexhub.cli.diagnostics.cluster_state import read_any_state, read_state
from hexhub.cli.framework import deleting
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, quote_segment, show
from hexhub.cli.framework.targets import HUB_WIDE, LOCAL_NODE
from hexhub.cli.framework.units import Duration
from hexhub.cli.maintenance.cluster_waiting import (
    print_lost,
    request_change,
    request_removal,
    wait_until_safe,
)
from hexhub.formats.text.plurals import pluralize
from hexhub.monitoring.findings.cluster import problem_findings
from hexhub.monitoring.findings.identity import identity_findings, inactivity
from hexhub.monitoring.findings.upgrade import check_schema

JOIN_S = 300.0
"""Allows time for a joining node to copy the cluster's data."""
REOPEN_S = 60.0
WAIT_S = 3600
CANCEL_S = 10

skip_copy = click.option(
    "--skip-copy",
    is_flag=True,
    help="Do not copy objects to the remaining voters first. Releases may be lost.",
)


@click.group("cluster", cls=CommandGroup)
def cluster() -> None:
    """Manage cluster membership and node maintenance."""


@cluster.command("status", target=HUB_WIDE)
@click.option("--wait", is_flag=True, help="Wait until it is safe to stop a voter.")
@click.option(
    "--mirror",
    is_flag=True,
    help="With --wait, also wait until every voter has copied the complete mirror's files.",
)
@click.option(
    "--leaving",
    metavar="NAME",
    multiple=True,
    help="With --wait, a member that you will remove, which needs no copies; repeatable.",
)
@click.option(
    "--timeout",
    type=Duration("s", least=0),
    help=f"How long --wait waits. The default is {WAIT_S} (seconds).",
)
@as_json
@click.pass_obj
def status(
    options: Options,
    wait: bool,
    mirror: bool,
    leaving: tuple[str, ...],
    timeout: int | None,
    as_json: bool,
) -> None:
    """Show the cluster's members, leader and quorum.

    With --wait, return once every voter responds and has all earlier writes and their objects.
    Add --mirror and --leaving before you replace or remove a member.

    Exit code 6: this node does not accept writes, or --wait timed out. Exit code 7: --wait found
    releases that no member stores.
    """
    if (mirror or leaving or timeout is not None) and not wait:
        option = "--mirror" if mirror else "--leaving" if leaving else "--timeout"
        raise click.UsageError(f"{option} requires --wait")
    timeout_s = WAIT_S if timeout is None else timeout
    safety = wait_until_safe(options, timeout_s, mirror=mirror, leaving=leaving) if wait else None
    value = read_any_state(options, objects=True)
    if safety is not None:
        value["lost"] = safety["lost"]
    rows = [
        (
            member["name"],
            member["role"],
            "yes" if member["reachable"] else "no",
            str(member["applied"]),
            str(member["lag"]),
            _missing_objects(member),
            member.get("version") or "unknown",
        )
        for member in value["members"]
    ]
    own = value["members"][0]
    behind = own.get("missing_objects", value.get("pending_objects"))
    quorum = "the cluster has a quorum" if value["quorum"] else "no quorum: writes fail"
    summary = (
        f"{value['node']} is {value['role']} (Raft term {value['term']}, "
        f"applied log index {value['applied']})\n"
        f"{quorum}; the leader is {value['leader'] or 'unknown'}\n"
    )
    if value.get("schema"):  # the public status has none
        summary += f"{check_schema(value).message}\n"
    if behind != 0:
        summary += f"objects that this node has yet to fetch: {behind or 'unknown'}\n"
    for member in value["members"]:
        if (count := member.get("uncopied_files", 0)) != 0:
            summary += f"mirror files that {member['name']} has yet to copy: {count or 'unknown'}\n"
    if value.get("replica") and value["stale_seconds"]:
        summary += f"this replica has been out of sync for {value['stale_seconds']:.0f} s\n"
    if value.get("removed"):
        summary += "this node was removed from its cluster and rejects writes until it rejoins\n"
    if inactive := inactivity(value):
        summary += f"{inactive[0]}. It does not serve clients: {inactive[1]}\n"
    if value.get("state") == "copy" and value.get("state_reason"):
        summary += f"{value['state_reason']}. It serves only reads: {value['next_step']}\n"
    if value.get("drained"):
        summary += with_hub(
            "this node is drained: `hexhub cluster undrain` returns it to service\n"
        )
    for each in (*identity_findings(value), *problem_findings(value)):
        summary += f"{each.message}; {each.fix}\n"
    if value.get("waiting_for") and not value.get("rejoin_refusal"):
        summary += f"waiting for {value['waiting_for']}\n"
    for address, why in value.get("refused", {}).items():
        summary += f"handshake failed with the node at {address}: {why}\n"
    show(
        value,
        as_json,
        summary
        + format_table(
            rows, ("MEMBER", "ROLE", "REACHABLE", "APPLIED", "LAG", "MISSING OBJECTS", "VERSION")
        ),
    )
    for each in check_member_list(options, value) if wait else ():
        warn(f"{each.message}: {each.fix}")
    if not value["quorum"] or inactive:
        raise click.exceptions.Exit(ExitCode.UNAVAILABLE)
    if print_lost(value):
        raise click.exceptions.Exit(ExitCode.CORRUPT)


def _missing_objects(member: dict[str, Any]) -> str:
    if member.get("on_demand"):
        return "on demand"
    return "unknown" if member.get("missing_objects") is None else str(member["missing_objects"])


@cluster.command("join", target=LOCAL_NODE)
@example("hub1@10.0.0.1:5000")
@example("hub1@10.0.0.1:5000 --replica")
@click.argument("target", metavar="NAME@HOST[:CLUSTER_PORT]")
@click.option("--replica", is_flag=True, help="Join as a read replica, which does not vote.")
@click.option("--force", is_flag=True, help="Join even if this node has data. Requires --discard.")
@click.option(
    "--discard", metavar="NODE_NAME", help="This node's name, to confirm deleting its data."
)
@as_json
@click.pass_obj
def join(
    options: Options, target: str, replica: bool, force: bool, discard: str | None, as_json: bool
) -> None:
    """Join an existing cluster, replacing this node's data."""
    if force != (discard is not None):
        raise click.UsageError("--force and --discard NODE_NAME must be used together")
    body = {"target": target, "discard": discard, "replica": replica}
    value = options.request("POST", "/cluster/join", body=body, timeout_s=JOIN_S)
    _wait_for_membership(options)
    wait = "hexhub cluster status --wait --mirror"
    click.echo(f"`{wait}` returns when every voter has all objects.", err=True)
    show(value, as_json, f"joined {value['joined']}")


def _wait_for_membership(options: Options) -> None:
    """Wait until the node has opened the cluster's data and is a member."""
    deadline = time.monotonic() + JOIN_S
    waits_for = "the other members"
    while time.monotonic() < deadline:
        try:
            value = read_state(options)
        except Failed:  # while the node restarts with other data
            value = {"role": "joining", "members": [], "quorum": False}
        is_member = value["quorum"] and value["role"] != "joining" and len(value["members"]) > 1
        if is_member and not inactivity(value):  # a superseded node is a member of its old cluster
            return
        waits_for = value.get("waiting_for") or waits_for
        time.sleep(0.1)
    raise Failed(
        f"the data was copied, but this node is not a member yet; waiting for {waits_for}",
        ExitCode.UNAVAILABLE,
    )


@cluster.command("leave")
@skip_copy
@as_json
@click.pass_obj
def leave(options: Options, skip_copy: bool, as_json: bool) -> None:
    """Leave the cluster. This node then serves no clients until `join` or `init`.

    Objects are first copied to a majority of the remaining voters, which must respond. The node
    then fails its health checks for 7 seconds, so that load balancers stop using it.
    """
    value = request_removal(options, None, skip_copy=skip_copy)
    print_lost(value)
    warn_about_loosened(value)
    # A former member cannot be reached through the hub.
    if not options.is_remote and not _reopens(options, lambda state: state["removed"]):
        click.echo("The node left, but does not accept commands yet. Check its log.", err=True)
    show(value, as_json, f"{value['left']} has left the cluster")


@cluster.command("init", target=LOCAL_NODE)
@as_json
@click.pass_obj
def init(options: Options, as_json: bool) -> None:
    """Start a node that left, was removed or is unjoined as a new, empty hub.

    Remove the node from the old cluster's load balancer first: it passes health checks again.
    """
    value = options.request("POST", "/cluster/init")
    if not _reopens(options, inactivity):
        raise Failed("the node did not reopen as a new hub; check its log", ExitCode.UNAVAILABLE)
    show(value, as_json, f"{value['node']} is now a separate hub")


def _reopens(options: Options, is_pending: Callable[[dict[str, Any]], object]) -> bool:
    """Wait until the node accepts commands again, and its status no longer matches."""
    deadline = time.monotonic() + REOPEN_S
    while time.monotonic() < deadline:
        with suppress(Failed):  # the node is reopening
            state = read_state(options)
            if state["quorum"] and not is_pending(state):
                return True
        time.sleep(0.1)
    return False


@cluster.command("drain")
@click.option("--yes", is_flag=True, help="Do not wait on a terminal.")
@as_json
@click.pass_obj
def drain(options: Options, yes: bool, as_json: bool) -> None:
    """Take this node out of the load balancer for maintenance.

    The node fails /health/read and /health/ready and hands over leadership, but keeps serving and
    voting. It stays drained after a restart, until `hexhub cluster undrain`. Draining the last
    voter in service prints a warning. On a terminal, it first waits 10 seconds for Ctrl-C.
    """
    # Without --node, the hub refuses the request below, whichever member this one reaches.
    if not yes and deleting.at_terminal() and (options.node or not options.is_remote):
        state = read_state(options)
        if state.get("voters_in_service") == [state["node"]]:
            # A prompt would stop an unattended script that has a terminal, as under `ssh -t`.
            notice = (
                f"{state['node']} is the last voter in service, so clients will fail. "
                f"Draining it in {CANCEL_S} seconds; press Ctrl-C to cancel."
            )
            click.echo(deleting.with_hub_url(notice), err=True)
            time.sleep(CANCEL_S)
    value = options.request("POST", "/cluster/drain", timeout_s=REOPEN_S)
    text = f"{value['node']} is drained"
    if value["leader"] == value["node"]:
        text += ", but remains the leader: no other member is available to take over"
    show(value, as_json, text)


@cluster.command("undrain")
@as_json
@click.pass_obj
def undrain(options: Options, as_json: bool) -> None:
    """Return a drained node to the load balancer."""
    value = options.request("POST", "/cluster/undrain")
    show(value, as_json, f"{value['node']} is no longer drained")


@cluster.command(
    "remove", show_job=lambda job: show_removal(job.value, job.as_json, job.arguments["name"])
)
@click.argument("name")
@skip_copy
@as_json
@click.pass_obj
def remove(options: Options, name: str, skip_copy: bool, as_json: bool) -> None:
    """Remove another member, such as a permanently failed one.

    Objects are first copied to a majority of the remaining voters, which must respond. Releases
    that no remaining member stores are listed.
    """
    show_removal(request_removal(options, name, skip_copy=skip_copy), as_json, name)


def show_removal(value: dict[str, Any], as_json: bool, name: str) -> None:
    """Print the result of `cluster remove`. Raises Failed if the member remains."""
    if pending := value.get("pending_objects"):
        raise Failed(
            f"{name} is still a member, with {pluralize(pending, 'object')} to copy: run it again",
            ExitCode.UNAVAILABLE,
        )
    print_lost(value)
    warn_about_loosened(value)
    show(value, as_json, f"{name} is no longer a member")


@cluster.command(
    "promote",
    show_job=lambda job: show_role(job.value, job.as_json, job.arguments["name"], "voter"),
)
@click.argument("name")
@as_json
@click.pass_obj
def promote(options: Options, name: str, as_json: bool) -> None:
    """Make a read replica a voter."""
    path = f"/cluster/members/{quote_segment(name)}/promote"
    show_role(request_change(options, path), as_json, name, "voter")


@cluster.command(
    "demote",
    show_job=lambda job: show_role(job.value, job.as_json, job.arguments["name"], "read replica"),
)
@click.argument("name")
@skip_copy
@as_json
@click.pass_obj
def demote(options: Options, name: str, skip_copy: bool, as_json: bool) -> None:
    """Make a voter a read replica."""
    path = f"/cluster/members/{quote_segment(name)}/demote"
    show_role(request_change(options, path, skip_copy=skip_copy), as_json, name, "read replica")


def show_role(value: Any, as_json: bool, name: str, role: str) -> None:
    """Print the result of `cluster promote` or `demote`. Raises Failed if the role is unchanged."""
    if pending := value["pending_objects"]:
        raise Failed(
            f"the role is unchanged, with {pluralize(pending, 'object')} to copy: run it again",
            ExitCode.UNAVAILABLE,
        )
    print_lost(value)
    warn_about_loosened(value)
    show(value, as_json, f"{name} is a {role}")


@cluster.command("transfer")
@click.argument("name", required=False)
@as_json
@click.pass_obj
def transfer(options: Options, name: str | None, as_json: bool) -> None:
    """Transfer leadership to NAME, or to the most up-to-date member."""
    value = options.request("POST", "/cluster/transfer", body={"to": name})
    show(value, as_json, f"{value['leader']} is now the leader")


@cluster.command("snapshot", show_job=lambda job: show_snapshot(job.value, job.as_json))
@as_json
@click.pass_obj
def snapshot(options: Options, as_json: bool) -> None:
    """Take a snapshot and truncate this node's Raft log."""
    value = options.request("POST", "/cluster/snapshot", timeout_s=JOIN_S)
    show_snapshot(value, as_json)


def show_snapshot(value: dict[str, Any], as_json: bool) -> None:
    """Print the result of `cluster snapshot`."""
    show(value, as_json, f"Snapshot written to {value['folder']}")


@cluster.command("restart-plan", target=HUB_WIDE)
@as_json
@click.pass_obj
def restart_plan(options: Options, as_json: bool) -> None:
    """Print the steps for a rolling restart without downtime."""
    value = read_state(options)
    names = [m["name"] for m in value["members"] if m["name"] != value["leader"]]
    # The leader restarts last. A single node cannot transfer leadership.
    leader = [value["leader"]] if value["leader"] else []
    voters = [m for m in value["members"] if not m.get("replica")]
    steps = [
        {
            "member": name,
            "transfer_first": name in leader and len(voters) > 1,
            "steps": _steps(options, name, leads=name in leader and len(voters) > 1),
        }
        for name in [*names, *leader]
    ]
    lines = [
        f"{n}. {step['member']}: " + "; ".join(step["steps"]) for n, step in enumerate(steps, 1)
    ]
    unhealthy = [m["name"] for m in voters if not m["reachable"]]
    if unhealthy:
        lines.insert(0, f"Do not restart yet: {', '.join(unhealthy)} cannot be reached.")
    show({"ready": not unhealthy, "plan": steps}, as_json, "\n".join(lines))
    if unhealthy:
        raise click.exceptions.Exit(ExitCode.UNAVAILABLE)


def _steps(options: Options, name: str, *, leads: bool) -> list[str]:
    transfer = "hexhub cluster transfer"
    transfer += f" --node {name}" if options.is_remote else ", on that node"
    moved = [with_hub(transfer)] if leads else []
    return [
        *moved,
        "remove it from the load balancer, or let its health checks do so",
        "stop it gracefully with SIGTERM",
        "start it",
        with_hub("run hexhub cluster status --wait"),
    ]


COMMANDS = (cluster,)
