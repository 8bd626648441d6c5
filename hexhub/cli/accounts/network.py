"""Commands for IP blocking and rate limit exemptions."""

from __future__ import annotations

import click

from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Options, as_json, format_table, show
from hexhub.cli.framework.targets import HUB_WIDE


@click.group("network", cls=CommandGroup, target=HUB_WIDE)
def network() -> None:
    """Block IP addresses or exempt them from rate limits."""


def _put(options: Options, address: str, rule: str, reason: str, as_json: bool) -> None:
    body = {"network": address, "rule": rule, "reason": reason}
    value = options.request("POST", "/networks", body=body)
    show(value, as_json, f"{value['network']} is {rule}")


@network.command("block")
@example("203.0.113.0/24 --reason 'Abusive crawler'")
@click.argument("address")
@click.option("--reason", default="", help="The reason, shown in the list.")
@as_json
@click.pass_obj
def block(options: Options, address: str, reason: str, as_json: bool) -> None:
    """Block an IP address or CIDR range with HTTP 403."""
    _put(options, address, "blocked", reason, as_json)


@network.command("unlimit")
@example("10.0.0.0/8 --reason 'CI runners'")
@click.argument("address")
@click.option("--reason", default="", help="The reason, shown in the list.")
@as_json
@click.pass_obj
def unlimit(options: Options, address: str, reason: str, as_json: bool) -> None:
    """Exempt an IP address or CIDR range from rate limits."""
    _put(options, address, "unlimited", reason, as_json)


@network.command("forget")
@click.argument("address")
@as_json
@click.pass_obj
def forget(options: Options, address: str, as_json: bool) -> None:
    """Remove the rule for an IP address or CIDR range."""
    value = options.request("POST", "/networks/forget", body={"network": address})
    show(value, as_json, f"Removed the rule for {address}")


@network.command("list")
@as_json
@click.pass_obj
def list_networks(options: Options, as_json: bool) -> None:
    """List network rules."""
    value = options.request("GET", "/networks")
    rows = [(row["network"], row["rule"], row["reason"]) for row in value]
    show(value, as_json, format_table(rows, ("NETWORK", "RULE", "REASON")))


COMMANDS = (network,)
