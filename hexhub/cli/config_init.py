"""`hexhub config init`: create a settings file."""

from __future__ import annotations

import os
from pathlib import Path

import click

from hexhub.cli.config import config
from hexhub.cli.node import Failed, as_json, show
from hexhub.config import SETTINGS_FILE, example, find_home
from hexhub.local import private_files


@config.command("init")
@click.argument("file", required=False)
@as_json
def init(file: str | None, as_json: bool) -> None:
    """Create a settings file with every setting commented out.

    Without FILE, writes to the default location. Select any other file with --config or
    HEXHUB_CONFIG. Use `-` to print to standard output.
    """
    if file == "-":
        click.echo(example(), nl=False)
        return
    path = Path(file) if file else find_home(os.environ) / SETTINGS_FILE
    try:
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        # Readable only by its owner, because it may contain passwords.
        private_files.create(path, example())
    except FileExistsError:
        raise Failed(f"{path} already exists and was not changed", 5) from None
    except OSError as error:
        raise Failed(f"{path} cannot be written: {error.strerror}") from None
    show({"file": str(path.absolute())}, as_json, f"wrote {path}")


COMMANDS: tuple[click.Command, ...] = ()
