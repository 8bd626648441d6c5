"""The man page lists every command and option, and is valid roff."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator

import click
import pytest

from hexhub.cli import hexhub
from hexhub.cli.documentation.manual import render_man_page
from tests.programs import require


def leaves(command: click.Command, name: str) -> Iterator[tuple[str, click.Command]]:
    if isinstance(command, click.Group):
        for word, inner in command.commands.items():
            yield from leaves(inner, f"{name} {word}")
    else:
        yield name, command


def test_every_command_and_option_is_on_the_page() -> None:
    page = render_man_page(hexhub).replace("\\-", "-")
    for name, command in leaves(hexhub, "hexhub"):
        assert f".SS {name}" in page
        for each in command.params:
            if isinstance(each, click.Option):
                assert each.opts[0] in page
    assert "130 interrupted" in page


@pytest.mark.release
def test_groff_renders_the_man_page_without_macro_errors() -> None:
    require("groff")
    done = subprocess.run(
        ["groff", "-man", "-Tutf8", "-ww", "-z"],
        input=render_man_page(hexhub),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0
    assert "macro" not in done.stderr, done.stderr
