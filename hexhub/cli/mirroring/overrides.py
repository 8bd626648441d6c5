"""Commands that pause the mirror, and override its settings for the whole cluster."""

from __future__ import annotations

from typing import Any

import click

from hexhub.cli.framework.deleting import Consent, confirmation_options
from hexhub.cli.framework.groups import example
from hexhub.cli.framework.node import Options, as_json, format_table, show
from hexhub.cli.mirroring.mirror import mirror
from hexhub.formats.configuration.sizes import format_size
from hexhub.formats.configuration.upstream_options import OPTIONS

PATH = "/mirror/settings"


@mirror.command("settings")
@as_json
@click.pass_obj
def show_settings(options: Options, as_json: bool) -> None:
    """Show the mirror's settings and their cluster-wide overrides."""
    _report(options.request("GET", PATH), as_json)


@mirror.command("set")
@example("quota 50G")
@example("timeout 90s")
@click.argument("name", type=click.Choice(list(OPTIONS)))
@click.argument("value")
@as_json
@click.pass_obj
def set_override(options: Options, name: str, value: str, as_json: bool) -> None:
    """Override a mirror setting on all nodes.

    A duration without a unit is in milliseconds.
    """
    _report(options.request("POST", PATH, body={"name": name, "value": value}), as_json)


@mirror.command("unset")
@example("timeout")
@click.argument("name", type=click.Choice([*OPTIONS, "complete"]))
@confirmation_options
@as_json
@click.pass_obj
def remove_override(options: Options, name: str, consent: Consent, as_json: bool) -> None:
    """Remove an override, so that each node uses its own setting."""
    effect = " and, unless a node enables it, the files that only the complete mirror fetched"
    if consent.confirm(f"the override of {name}{effect if name == 'complete' else ''}", as_json):
        _report(options.request("POST", PATH, body={"name": name}), as_json)


@mirror.command("pause")
@as_json
@click.pass_obj
def pause(options: Options, as_json: bool) -> None:
    """Pause upstream requests on all nodes.

    A paused hub serves only the files that were requested, prefetched or imported. It hides the
    other files of a complete mirror, also if the hub is offline.
    """
    value = options.request("POST", "/mirror/pause", body={"resume": False})
    show(value, as_json, _describe_pause(value))


@mirror.command("resume")
@as_json
@click.pass_obj
def resume(options: Options, as_json: bool) -> None:
    """Resume upstream requests on all nodes."""
    value = options.request("POST", "/mirror/pause", body={"resume": True})
    show(value, as_json, _describe_pause(value))


def _describe_pause(value: Any) -> str:
    offline = " This node is offline (HEXHUB_OFFLINE)." if value["offline"] else ""
    paused = "paused. The hub serves only requested, prefetched and imported files"
    return f"Upstream requests are {paused if value['paused'] else 'not paused'}.{offline}"


def _report(value: Any, as_json: bool) -> None:
    rows = [
        (row["name"], *(_format(row[key], row["unit"]) for key in ("override", "configured")))
        for row in value["settings"]
    ]
    words = {True: "on", False: "off", None: "-"}
    rows.append(("complete", words[value["complete"]], words[value["configured_complete"]]))
    table = format_table(rows, ("SETTING", "OVERRIDE", "THIS NODE"))
    show(value, as_json, f"{table}\n{_describe_pause(value)}")


def _format(number: int | None, unit: str) -> str:
    if number is None:
        return "-"
    return format_size(number) if unit == "bytes" else f"{number}{unit}"


COMMANDS: tuple[click.Command, ...] = ()
