"""The command `hexhub version`."""

from __future__ import annotations

import click

from hexhub import __version__
from hexhub.cli.framework.groups import Command
from hexhub.cli.framework.node import as_json, show
from hexhub.cli.framework.targets import STANDALONE


@click.command(cls=Command, target=STANDALONE)
@as_json
def version(as_json: bool) -> None:
    """Print the HexHub version."""
    show({"version": __version__}, as_json, f"hexhub {__version__}")


COMMANDS = (version,)
