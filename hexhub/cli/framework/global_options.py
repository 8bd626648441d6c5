"""Accepts the global options after a subcommand as well as before it."""

from __future__ import annotations

import click

from hexhub.cli.framework.node import Options

FIELDS = {
    "--data-dir": "data_dir",
    "--config": "config_file",
    "--hub": "hub",
    "--node": "node",
    "--hub-ca-file": "hub_ca_file",
    "--hub-allow-http": "hub_allow_http",
}
"""The field of `Options` that each global option sets."""
SWITCHES = ("--hub-allow-http",)


def add_global_options(command: click.Command) -> None:
    """Add the options to a command and its subcommands, unless it declares them itself."""
    declared = {flag for parameter in command.params for flag in parameter.opts}
    command.params.extend(
        click.Option(
            [flag],
            is_flag=flag in SWITCHES or None,
            hidden=True,
            expose_value=False,
            callback=_store,
        )
        for flag in FIELDS
        if flag not in declared
    )
    if isinstance(command, click.Group):
        for subcommand in command.commands.values():
            add_global_options(subcommand)


def _store(context: click.Context, parameter: click.Parameter, value: str | bool | None) -> None:
    options = context.find_object(Options)  # None during shell completion
    if value not in (None, False) and options is not None:
        setattr(options, FIELDS[parameter.opts[0]], value)
