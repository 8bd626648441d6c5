"""Generates the man page from the same declarations as `--help`."""

from __future__ import annotations

import re
from collections.abc import Iterator

import click

from hexhub import __version__
from hexhub.cli.documentation.reference import render_reference
from hexhub.cli.framework.commands import EXIT_CODES
from hexhub.cli.framework.groups import Command, example, help_paragraphs
from hexhub.cli.framework.targets import STANDALONE


def _escape_roff(text: str) -> str:
    """Escape text for roff, so that no word is taken for a request."""
    text = text.replace("\\", "\\e").replace("-", "\\-")
    return re.sub(r"^(?=[.'])", r"\\&", text, flags=re.M)


def _commands(command: click.Command, name: str) -> Iterator[tuple[str, click.Command]]:
    if isinstance(command, click.Group):
        for word in sorted(command.commands):
            yield from _commands(command.commands[word], f"{name} {word}")
        if not command.invoke_without_command:
            return
    yield name, command


def render_man_page(root: click.Command) -> str:
    """Render the man page as roff."""
    lines = [
        f'.TH HEXHUB 1 "" "hexhub {__version__}"',
        ".SH NAME",
        "hexhub \\- a private Hex package repository",
        ".SH DESCRIPTION",
        _escape_roff(" ".join(help_paragraphs(root))),
        ".SH GLOBAL OPTIONS",
        *_options(root),
        ".SH COMMANDS",
    ]
    for name, command in _commands(root, "hexhub"):
        lines += _command(name, command)
    lines.append(".SH EXIT STATUS")
    for code, text in EXIT_CODES.items():
        lines += [".br", _escape_roff(f"{code} {text}")]
    return "\n".join(lines) + "\n"


def _command(name: str, command: click.Command) -> list[str]:
    context = click.Context(command, info_name=name)
    usage = " ".join(command.collect_usage_pieces(context))
    lines = [
        ".SS " + _escape_roff(f"{name} {usage}"),
        _escape_roff(" ".join((command.help or "").split())),
        *_options(command),
    ]
    if examples := getattr(command, "examples", None):
        lines += [".PP", "Examples:", ".nf", *map(_escape_roff, examples), ".fi"]
    return lines


def _options(command: click.Command) -> list[str]:
    lines = []
    for parameter in command.params:
        if isinstance(parameter, click.Option) and not parameter.hidden:
            words = ", ".join(parameter.opts)
            lines += [
                ".TP",
                f"\\fB{_escape_roff(words)}\\fR",
                _escape_roff(parameter.help or "See above."),
            ]
    return lines


@click.command("man", cls=Command, target=STANDALONE)
@example("| man -l -")
@click.option("--markdown", is_flag=True, help="Print the CLI reference as Markdown instead.")
@click.pass_context
def man(context: click.Context, markdown: bool) -> None:
    """Print the man page."""
    root = context.find_root().command
    assert isinstance(root, click.Group)
    click.echo(render_reference(root) if markdown else render_man_page(root), nl=False)


COMMANDS = (man,)
