"""Reads the systemd service's environment from its unit, drop-ins and environment files."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from hexhub.config import service_paths
from hexhub.config.data_directories import home_from_environment
from hexhub.config.launch import Launch, Variable, variables_of_options
from hexhub.config.sources import read
from hexhub.errors import CannotStart

USER = "hexhub"

_SPECIFIERS = {
    "%": "%",
    "d": "/run/credentials/hexhub.service",
    "E": "/etc",
    "L": "/var/log",
    "N": "hexhub",
    "p": "hexhub",
    "S": "/var/lib",
}


@dataclass(frozen=True, slots=True)
class Service:
    """The service. If `problem` is set, `launch` lacks the variables of an unreadable file."""

    launch: Launch
    user: str
    problem: str | None

    @property
    def data_dir(self) -> Path | None:
        """The data directory, if the environment sets it."""
        environ = self.launch.environ
        names = ("HEXHUB_DATA_DIR", "HEXHUB_MNESIA_DIR", "DATA_DIR", "MNESIA_DIR")
        given = next((text for name in names if (text := environ.get(name, "").strip())), None)
        return None if given is None else self.launch.directory / given


def is_configured() -> bool:
    """Whether this machine has the unit or a settings file of the service."""
    files = (service_paths.UNIT, service_paths.environment_file(), service_paths.settings_file())
    return any(map(os.path.exists, files))


def read_service() -> Service:
    """Describe the installed unit, or else the one that `gen-config systemd` prints."""
    variables: dict[str, Variable] = {}
    options: dict[str, Variable] = {}
    files: list[str] = []
    user, directory, problem = "root", Path("/"), None
    try:
        directives = list(_directives())
    except CannotStart as error:
        directives, problem = _default_directives(), str(error)
    for origin, name, value in directives:
        if name == "Environment":
            pairs = (word.partition("=") for word in _split(value))
            given = {key: Variable(text, origin) for key, _, text in pairs}
            variables = variables | given if value else {}
        elif name == "EnvironmentFile":
            files = [*files, value] if value else []
        elif name == "ExecStart":
            options = variables_of_options(_split(value), origin)
        elif name == "StateDirectory" and value:
            state = str(service_paths.DATA.parent / value.split()[0])
            variables["STATE_DIRECTORY"] = Variable(state, origin)
        elif name == "User":
            user = value or "root"
        elif name == "WorkingDirectory":
            directory = Path(value.removeprefix("-"))
    for file in files:  # systemd lets these files override Environment=, whatever the order
        path = Path(file.removeprefix("-"))
        if service_paths.may_exist(path):
            try:
                for name, value in parse_environment(read(path, "environment file")).items():
                    variables[name] = Variable(value, f"file {path}")
            except CannotStart as error:
                problem = str(error)
    environ = {name: variable.value for name, variable in variables.items()}
    home = home_from_environment({"HOME": os.path.expanduser(f"~{user}")} | environ)
    return Service(Launch(variables | options, directory, home), user, problem)


def _default_directives() -> list[tuple[str, str, str]]:
    values = {
        "Environment": shlex.quote(f"DATA_DIR={service_paths.DATA}"),
        "EnvironmentFile": str(service_paths.environment_file()),
        "StateDirectory": service_paths.DATA.name,
        "User": USER,
        "WorkingDirectory": str(service_paths.DATA),
    }
    return [("systemd service", name, value) for name, value in values.items()]


def _directives() -> Iterator[tuple[str, str, str]]:
    """Yield the origin, name and value of each directive, in systemd's order."""
    unit = service_paths.UNIT
    files = sorted(unit.with_name(f"{unit.name}.d").glob("*.conf"))
    if os.path.exists(unit):
        files.insert(0, unit)
    else:
        yield from _default_directives()
    for file in files:
        lines = [line.strip() for line in read(file, "unit file").splitlines()]
        text = "\n".join(line for line in lines if not line.startswith(("#", ";")))
        for line in text.replace("\\\n", " ").splitlines():
            name, _, value = line.partition("=")
            value = re.sub("%(.)", lambda match: _SPECIFIERS.get(match[1], match[0]), value)
            yield f"file {file}", name.strip(), value.strip()


def _split(value: str) -> list[str]:
    try:
        return shlex.split(value)
    except ValueError:  # systemd also ignores a line with an unclosed quote
        return []


def parse_environment(text: str) -> dict[str, str]:
    """Parse an `EnvironmentFile`. As in systemd, only a quote at the start of a value is special."""
    variables = {}
    lines = iter(text.splitlines())
    for line in lines:
        name, is_assignment, value = line.lstrip().partition("=")
        if not is_assignment or name.startswith(("#", ";")):
            continue
        pieces = [value.lstrip()]
        while (len(pieces[-1]) - len(pieces[-1].rstrip("\\"))) % 2:
            pieces[-1:] = [pieces[-1][:-1], next(lines, "")]
        variables[name.strip()] = _unquote("".join(pieces).rstrip())
    return variables


def _unquote(value: str) -> str:
    if len(value) > 1 and value[0] == value[-1] == "'":
        return value[1:-1]
    if len(value) > 1 and value[0] == value[-1] == '"':
        return re.sub(r'\\(["\\`$])', r"\1", value[1:-1])
    return re.sub(r"\\(.)", r"\1", value)
