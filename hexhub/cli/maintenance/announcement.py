"""Commands for the announcement that Hex clients display."""

from __future__ import annotations

import click

from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Options, as_json, show
from hexhub.cli.framework.targets import HUB_WIDE


@click.group("announcement", cls=CommandGroup, target=HUB_WIDE)
def announcement() -> None:
    """Manage the announcement that Hex clients display."""


@announcement.command("set")
@example("'Maintenance starts at 18:00 UTC'")
@click.argument("text")
@click.option(
    "--level",
    type=click.Choice(["warn", "fatal"]),
    default="warn",
    show_default=True,
    help="The severity that clients display.",
)
@as_json
@click.pass_obj
def set_announcement(options: Options, text: str, level: str, as_json: bool) -> None:
    """Set the announcement that is sent with API responses."""
    value = options.request("PUT", "/notice", body={"text": text, "level": level})
    show(value, as_json, f"Announcement set: {value['text']}")


@announcement.command("clear")
@as_json
@click.pass_obj
def clear(options: Options, as_json: bool) -> None:
    """Remove the announcement."""
    show(options.request("DELETE", "/notice"), as_json, "Announcement cleared")


@announcement.command("show")
@as_json
@click.pass_obj
def show_announcement(options: Options, as_json: bool) -> None:
    """Show the current announcement."""
    value = options.request("GET", "/notice")
    show(value, as_json, value["text"] or "no announcement is set")


COMMANDS = (announcement,)
