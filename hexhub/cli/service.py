"""Generates the systemd unit and its sysusers entry."""

from __future__ import annotations

import os
import pwd
import shutil
import sys
from collections.abc import Iterator
from importlib.resources import files
from pathlib import Path
from string import Template

import click

from hexhub.cli.gen_config import gen_config
from hexhub.cli.node import Failed, Options
from hexhub.config import SERVICE_DATA, Config, find_checkout, load
from hexhub.errors import CannotStart

USER = "hexhub"
ENVIRONMENT_FILE = Path("/etc/hexhub/hexhub.env")
HOMES = (Path("/home"), Path("/root"), Path("/run/user"))
"""Directories that ProtectHome hides from a service."""


@gen_config.command("systemd")
@click.option(
    "--command", metavar="PATH", help="The executable to run. [default: this installation]"
)
@click.pass_obj
def systemd(options: Options, command: str | None) -> None:
    """Print a systemd unit for /etc/systemd/system.

    The unit allows writes to the storage and backup directories in the current settings and in
    /etc/hexhub/hexhub.env. Regenerate it when they change. Create the service user with
    `gen-config sysusers`.
    """
    writable = sorted(
        {*_writable_directories(options.config), *_writable_directories(_load_service_config())}
    )
    text = (files("hexhub.cli") / "generated" / "systemd.txt").read_text("utf-8")
    paths = "".join(f"ReadWritePaths=-{_quoted(path)}\n" for path in writable)
    click.echo(
        Template(text).substitute(command=_quoted(command or _program()), writable=paths), nl=False
    )
    if not _has_user():
        _hint(f"create the service user: hexhub gen-config sysusers > /etc/sysusers.d/{USER}.conf")
        _hint("and then: systemd-sysusers")
    for path in writable:
        _hint(f"{path} must belong to {USER}: install -d -o {USER} -g {USER} {path}")


@gen_config.command("sysusers")
def sysusers() -> None:
    """Print /etc/sysusers.d/hexhub.conf, which defines the service user."""
    click.echo(f'u {USER} - "HexHub" {SERVICE_DATA}')


def _hint(text: str) -> None:
    click.echo(f"hexhub: {text}", err=True)


def _has_user() -> bool:
    try:
        pwd.getpwnam(USER)
    except KeyError:
        return False
    return True


def _program() -> str:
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


def _load_service_config() -> Config:
    """Load the settings from the service's environment file."""
    environ = {"DATA_DIR": str(SERVICE_DATA)}
    try:
        lines = ENVIRONMENT_FILE.read_text("utf-8").splitlines()
    except FileNotFoundError:
        lines = []
    except (OSError, UnicodeDecodeError) as error:
        raise Failed(f"{ENVIRONMENT_FILE} cannot be read: {error}") from None
    for line in lines:
        name, _, value = line.strip().partition("=")
        if name[:1] not in ("", "#", ";"):
            value = value.strip()
            quoted = value[:1] in ("'", '"') and value[-1:] == value[:1] and len(value) > 1
            environ[name.strip()] = value[1:-1] if quoted else value
    try:
        return load(environ, checkout=SERVICE_DATA, home=SERVICE_DATA)
    except CannotStart as error:
        raise Failed(f"{ENVIRONMENT_FILE}: {error}") from None


def _writable_directories(config: Config) -> Iterator[str]:
    """Directories outside the service's own that a node with these settings writes to."""
    for name in ("storage_path", "backup_dir"):
        path = getattr(config, name)
        if not isinstance(path, Path) or config.sources[name] == "default":
            continue
        path = Path(os.path.normpath(path))
        if not path.is_relative_to(SERVICE_DATA):
            yield str(path)


def _quoted(path: str) -> str:
    """Quote a path for a unit file."""
    text = path.replace("%", "%%").replace("\\", "\\\\").replace('"', '\\"')
    return f'"{text}"' if set(text) & set(" \t'\"\\;") else text


COMMANDS: tuple[click.Command, ...] = ()
