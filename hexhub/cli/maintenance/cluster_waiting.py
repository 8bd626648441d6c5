"""Repeats cluster requests while objects are being copied, and prints the progress."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import ConnectionFailed, Failed, HubTooOld, NotConnected
from hexhub.cli.diagnostics.cluster_state import read_state
from hexhub.cli.framework.node import Options, quote_segment
from hexhub.formats.text.control_characters import for_terminal
from hexhub.formats.text.plurals import pluralize

REQUEST_S = 300.0
COPY_STALL_S = 120.0
WAIT_MIN_S = 2
WAIT_MAX_S = 20
"""Each request scans all objects, so later ones wait longer. This stays below proxy timeouts."""
PAUSE_S = 0.5


def request_removal(options: Options, name: str | None, *, skip_copy: bool) -> dict[str, Any]:
    """Remove the member `name`, or have the selected node leave."""
    path = "/cluster/leave" if name is None else f"/cluster/members/{quote_segment(name)}/remove"
    return request_change(options, path, skip_copy=skip_copy)


def request_change(options: Options, path: str, *, skip_copy: bool = False) -> dict[str, Any]:
    """Repeat a membership change until its objects are copied and it is committed."""
    if not options.is_remote:
        read_state(options)  # a node that is not running is not an unknown outcome
    query = {"skip_copy": "true"} if skip_copy else {}
    fewest, deadline, wait_s = float("inf"), 0.0, WAIT_MIN_S
    while True:
        query["wait"] = str(wait_s)
        try:
            value: dict[str, Any] = options.request("POST", path, query=query, timeout_s=REQUEST_S)
        except NotConnected:
            raise
        except KeyboardInterrupt:  # a proxy or a forwarding node does not pass on the disconnect
            click.echo("The change may still take effect: check `hexhub cluster status`.", err=True)
            raise
        except ConnectionFailed as error:
            text = f"{error}. The outcome is unknown: check `hexhub cluster status` on a member"
            raise ConnectionFailed(text) from None
        pending = value.get("pending_objects")
        if not pending:
            return value
        if pending < fewest:
            fewest, deadline = pending, time.monotonic() + COPY_STALL_S
            click.echo(f"Copying objects to the voters: {pending} left", err=True)
        elif time.monotonic() > deadline:
            raise Failed(
                f"nothing was changed, because {pluralize(pending, 'object')} could not be copied to the "
                "voters: check their disk space and logs, then run this command again",
                ExitCode.UNAVAILABLE,
            )
        query["sources"] = ",".join(value.get("sources", ()))
        time.sleep(PAUSE_S)
        wait_s = min(2 * wait_s, WAIT_MAX_S)


def wait_until_safe(
    options: Options, timeout_s: float, *, mirror: bool, leaving: Sequence[str]
) -> dict[str, Any]:
    """Return the first check that finds it safe to take a voter away. Raises Failed."""
    deadline, wait_s, shown = time.monotonic() + timeout_s, WAIT_MIN_S, ""
    query = {"mirror": "true"} if mirror else {}
    query |= {"leaving": ",".join(leaving)} if leaving else {}
    while True:
        left_s = max(0, int(deadline - time.monotonic()))
        value = _check_safety(options, query | {"wait": str(min(wait_s, left_s))})
        if value["safe"]:
            if value["voters"] < 3:
                note = "With fewer than three voters, writes fail while one is stopped."
                click.echo(note, err=True)
            return value
        reason = value["waiting_for"]
        if time.monotonic() >= deadline:
            raise Failed(
                f"not safe to continue after {timeout_s:.0f} s: {reason}", ExitCode.UNAVAILABLE
            )
        if reason != shown:
            click.echo(for_terminal(f"Waiting: {reason}"), err=True)
        shown, wait_s = reason, min(2 * wait_s, WAIT_MAX_S)
        time.sleep(PAUSE_S)


def _check_safety(options: Options, query: dict[str, str]) -> dict[str, Any]:
    try:
        return dict(options.request("GET", "/cluster/safety", query=query, timeout_s=REQUEST_S))
    except HubTooOld:
        raise
    except Failed as error:
        if error.exit_code == ExitCode.UNAVAILABLE:  # the node may be restarting
            return {"safe": False, "waiting_for": str(error)}
        raise


def print_lost(value: Mapping[str, Any]) -> bool:
    """List the objects that no member stores. Return whether a hosted release is among them."""
    lost = value.get("lost", ())
    hosted = [each for each in lost if not each["mirror"]]
    for each in hosted:
        click.echo(for_terminal(f"lost  {each['object']}  {each['used_by']}"), err=True)
    if hosted:
        click.echo(
            f"No reachable member stores these objects ({len(hosted)}). Copy them from the "
            "STORAGE_PATH of a former member to a voter's, or restore a backup.",
            err=True,
        )
    if cached := len(lost) - len(hosted):
        click.echo(
            f"Cached upstream files that no reachable member stores: {cached}. The mirror "
            "downloads them again if the upstream has them; --json lists them.",
            err=True,
        )
    return bool(hosted)
