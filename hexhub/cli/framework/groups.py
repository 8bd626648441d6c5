"""The command group class, which adds aliases and untruncated summaries."""

from __future__ import annotations

import inspect
from collections.abc import Mapping

import click

ALIASES = {
    "add": "create",
    "create": "add",
    "delete": "remove",
    "remove": "delete",
    "ls": "list",
    "organization": "org",
    "rule": "rules",
    "unreserve": "release",
    "hook": "webhook",
    "webhooks": "webhook",
    "notice": "announcement",
    "upstream": "vendor",
}
"""Alternative spellings. An alias applies only where no command has that name."""


def help_paragraphs(command: click.Command) -> list[str]:
    """Return a command's help as unwrapped paragraphs. The first one is its summary."""
    return [" ".join(part.split()) for part in inspect.cleandoc(command.help or "").split("\n\n")]


class CommandGroup(click.Group):
    """Resolves aliases, and wraps long summaries where click would truncate them."""

    group_class = type  # nested groups use this class too

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return the subcommand with this name or alias, or None."""
        return self.commands.get(cmd_name) or self.commands.get(ALIASES.get(cmd_name, ""))

    def sections(self) -> Mapping[str, Mapping[str, str]]:
        """Return the command names and summaries to list under each heading of the help."""
        visible = {name: each for name, each in sorted(self.commands.items()) if not each.hidden}
        return {"Commands": {name: help_paragraphs(each)[0] for name, each in visible.items()}}

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the subcommands and their summaries to the help, grouped by section."""
        width = max(map(len, self.commands))  # aligns the summaries across sections
        for heading, summaries in self.sections().items():
            rows = [(name.ljust(width), summary) for name, summary in summaries.items()]
            with formatter.section(heading):
                formatter.write_dl(rows)
