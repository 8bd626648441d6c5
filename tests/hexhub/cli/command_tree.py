"""Lists every command of the CLI."""

from __future__ import annotations

from collections.abc import Iterator

import click

from hexhub.cli import hexhub


def leaves(command: click.Command, words: tuple[str, ...]) -> Iterator[tuple[str, click.Command]]:
    if isinstance(command, click.Group):
        for word in command.commands:
            yield from leaves(command.commands[word], (*words, word))
        if not command.invoke_without_command:
            return
    yield " ".join(words), command


ALL = dict(leaves(hexhub, ()))
