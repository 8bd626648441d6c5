"""The command `hexhub completion`."""

from __future__ import annotations

import click

from hexhub.cli.framework.groups import Command, example
from hexhub.cli.framework.targets import STANDALONE


@click.command("completion", cls=Command, target=STANDALONE)
@example("bash >> ~/.bashrc")
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
def completion(shell: str) -> None:
    """Print a shell completion script."""
    from click.shell_completion import get_completion_class

    root = click.get_current_context().find_root().command
    kind = get_completion_class(shell)
    assert kind is not None
    click.echo(kind(root, {}, "hexhub", "_HEXHUB_COMPLETE").source())


COMMANDS = (completion,)
