"""The command `hexhub public-key`."""

from __future__ import annotations

import click

from hexhub.cli.framework.groups import Command
from hexhub.cli.framework.node import Options, as_json, show
from hexhub.cli.framework.targets import HUB_WIDE


@click.command("public-key", cls=Command, target=HUB_WIDE)
@click.option("--fingerprint", is_flag=True, help="Print the fingerprint instead.")
@as_json
@click.pass_obj
def public_key(options: Options, fingerprint: bool, as_json: bool) -> None:
    """Print the registry's public key in PEM format."""
    value = options.request("GET", "/public-key")
    show(value, as_json, value["fingerprint"] if fingerprint else value["pem"].rstrip())


COMMANDS = (public_key,)
