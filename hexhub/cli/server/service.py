"""Generates the systemd unit and its sysusers entry."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Iterator, Sequence
from importlib.resources import files
from pathlib import Path
from string import Template

import click

from hexhub.cli.common.local_node import load_launch
from hexhub.cli.common.node_files import find_account
from hexhub.cli.framework.groups import example
from hexhub.cli.framework.node import Failed, Options
from hexhub.cli.framework.targets import STANDALONE
from hexhub.cli.server.gen_config import gen_config
from hexhub.config import Config, find_checkout, service_paths
from hexhub.config.systemd import USER, read_service

HOMES = (Path("/home"), Path("/root"), Path("/run/user"))
"""Directories that ProtectHome hides from a service."""
HIDDEN = (*HOMES, Path("/tmp"), Path("/var/tmp"))
"""Those directories, and the ones that PrivateTmp replaces."""


@gen_config.command("systemd")
@example("> /etc/systemd/system/hexhub.service")
@click.option(
    "--command", metavar="PATH", help="The executable to run. [default: this installation]"
)
@click.pass_obj
def systemd(options: Options, command: str | None) -> None:
    """Print a systemd unit for /etc/systemd/system.

    The unit allows writes to the storage and backup directories in the current settings and in
    /etc/hexhub. Regenerate it when they change. Create the service user with `gen-config sysusers`.
    `hexhub service install` does both.
    """
    found = read_service()
    if found.problem:
        raise Failed(found.problem)
    configs = (options.shell.load(check=False), load_launch(found.launch))
    writable = sorted({path for config in configs for path in writable_directories(config)})
    click.echo(render_unit(command or find_program(), writable), nl=False)
    if find_account(USER) is None:
        _hint("create the service user: hexhub gen-config sysusers | systemd-sysusers -")
    for path in writable:
        _hint(f"{path} must belong to {USER}: install -d -o {USER} -g {USER} {path}")


@gen_config.command("sysusers", target=STANDALONE)
def sysusers() -> None:
    """Print /etc/sysusers.d/hexhub.conf, which defines the service user."""
    click.echo(sysusers_entry())


def render_unit(program: str, writable: Sequence[str], retained: Sequence[str] = ()) -> str:
    """Return the unit for an executable, with write access to these directories.

    `retained` are `ReadWritePaths` lines of an earlier unit.
    """
    text = (files("hexhub.cli") / "generated" / "systemd.txt").read_text("utf-8")
    lines = [*retained, *(f"ReadWritePaths=-{_quoted(path)}\n" for path in writable)]
    paths = "".join(dict.fromkeys(lines))
    return Template(text).substitute(command=_quoted(program), writable=paths)


def sysusers_entry() -> str:
    """Return the line of sysusers.d that defines the service user."""
    return f'u {USER} - "HexHub" {service_paths.DATA}'


def _hint(text: str) -> None:
    click.echo(f"hexhub: {text}", err=True)


def find_program() -> str:
    """Return the path of this executable. Raises Failed if the service cannot run it."""
    beside = Path(sys.executable).with_name("hexhub")
    found = str(beside) if beside.exists() else shutil.which("hexhub") or "/opt/hexhub/bin/hexhub"
    # The service must also be able to read the script's interpreter.
    for path in (Path(found), Path(found).resolve(), Path(sys.executable).resolve()):
        if any(path.is_relative_to(home) for home in HOMES):
            checkout = find_checkout()
            source = checkout if (checkout / "pyproject.toml").is_file() else "SOURCE"
            raise Failed(
                f"a service cannot run {found}: {path} is in a home directory, which ProtectHome "
                "hides. Install into /opt: /usr/bin/python3 -m venv /opt/hexhub && "
                f"/opt/hexhub/bin/pip install {source}, and generate the unit with "
                "/opt/hexhub/bin/hexhub; or specify the executable with --command"
            )
    return found


def writable_directories(config: Config) -> Iterator[str]:
    """Directories outside the service's own that a node with these settings writes to."""
    for name in ("storage_path", "backup_dir"):
        path = getattr(config, name)
        if not isinstance(path, Path) or config.sources[name] == "default":
            continue
        path = Path(os.path.normpath(path))
        if not path.is_relative_to(service_paths.DATA):
            yield str(path)


def _quoted(path: str) -> str:
    """Quote a path for a unit file."""
    text = path.replace("%", "%%").replace("\\", "\\\\").replace('"', '\\"')
    return f'"{text}"' if set(text) & set(" \t'\"\\;") else text


COMMANDS: tuple[click.Command, ...] = ()
