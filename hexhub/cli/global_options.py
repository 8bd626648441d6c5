"""Accepts the global options `--data-dir` and `--config` after a subcommand as well as before it."""

from __future__ import annotations

import click

from hexhub.cli.node import Options

FIELDS = {"--data-dir": "data_dir", "--config": "config_file"}
"""The field of `Options` that each global option sets."""


def add_global_options(command: click.Command) -> None:
    """Add the options to a command and its subcommands, unless it declares them itself."""
    declared = {flag for parameter in command.params for flag in parameter.opts}
    command.params.extend(
        click.Option([flag], hidden=True, expose_value=False, callback=_store)
        for flag in FIELDS
        if flag not in declared
    )
    if isinstance(command, click.Group):
        for subcommand in command.commands.values():
            add_global_options(subcommand)


def _store(context: click.Context, parameter: click.Parameter, value: str | None) -> None:
    options = context.find_object(Options)  # None during shell completion
    if value is not None and options is not None:
        setattr(options, FIELDS[parameter.opts[0]], value)
