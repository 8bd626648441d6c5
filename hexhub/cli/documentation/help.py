"""The command `hexhub help COMMAND`."""

from __future__ import annotations

import click

from hexhub.cli.framework.groups import Command, example
from hexhub.cli.framework.targets import STANDALONE


@click.command("help", cls=Command, target=STANDALONE)
@example("user create")
@click.argument("words", nargs=-1, metavar="[COMMAND]...")
@click.pass_context
def help_(context: click.Context, words: tuple[str, ...]) -> None:
    """Show help for a command."""
    about = context.find_root()
    for word in words:
        command = about.command
        inner = command.get_command(about, word) if isinstance(command, click.Group) else None
        if inner is None:
            raise click.UsageError(f"There is no command {' '.join(words)!r}.", about)
        about = click.Context(inner, info_name=word, parent=about)
    click.echo(about.get_help())


COMMANDS = (help_,)
