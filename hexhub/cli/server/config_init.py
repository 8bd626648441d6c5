"""`hexhub config init`: create a settings file."""

from __future__ import annotations

import os
from pathlib import Path

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.node_files import Account, service_account
from hexhub.cli.framework.node import Failed, Options, as_json, show
from hexhub.cli.framework.targets import Target
from hexhub.cli.server.config import config
from hexhub.config import SETTINGS_FILE, example, find_home, service_paths
from hexhub.config.loading import settings_files_of
from hexhub.errors import CannotStart
from hexhub.runtime.local import private_files


@config.command(
    "init", target=Target(local_reason="writes the node's settings file", connects=False)
)
@click.argument("file", required=False)
@as_json
@click.pass_obj
def init(options: Options, file: str | None, as_json: bool) -> None:
    """Create a settings file with every setting commented out.

    Without FILE, writes the file that the node reads: /etc/hexhub/hexhub.toml for the systemd
    service. Select any other file with --config or HEXHUB_CONFIG. Use `-` to print to standard output.
    """
    if file == "-":
        click.echo(example(), nl=False)
        return
    path, account = (Path(file), None) if file else _default_file(options)
    try:
        # Other users cannot read the file, because it may contain passwords.
        if account is not None:
            account.create_settings_file(path, example())
        else:
            path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            private_files.create(path, example())
    except FileExistsError:
        raise Failed(f"{path} already exists and was not changed", ExitCode.INVALID) from None
    except OSError as error:
        raise Failed(f"{path} cannot be written: {error.strerror}") from None
    show({"file": str(path.absolute())}, as_json, f"wrote {path}")


def _default_file(options: Options) -> tuple[Path, Account | None]:
    """Return the file that the node reads, and the service's account if it needs access."""
    usual = find_home(os.environ) / SETTINGS_FILE
    try:
        node = options.local
    except CannotStart:
        if usual.exists():  # it is invalid, and the caller reports that it exists
            return usual, None
        raise
    if node.service is None:
        return usual, None
    node.confirm_target()
    existing = settings_files_of(node.service.launch)
    if not existing and not service_paths.is_service(node.service.launch.environ):
        raise Failed(
            f"the service would not read {service_paths.settings_file()}: add "
            "StateDirectory=hexhub to its unit, or name a FILE and set HEXHUB_CONFIG there"
        )
    account = service_account(node)
    if not existing and account is None:
        advice = "use sudo" if os.geteuid() else "run `hexhub service install`"
        raise Failed(f"cannot create a file that the service's user can read: {advice}")
    return (existing[0] if existing else service_paths.settings_file()), account


COMMANDS: tuple[click.Command, ...] = ()
