"""Reads the systemd service's environment from its unit, drop-ins and environment files."""

from __future__ import annotations

import codecs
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
from hexhub.formats.text import text_file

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
_BOM = "\ufeff"
_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_QUOTED = re.compile(r"""[ \t]*(?:'([^']*)'|"((?:[^"\\]|\\.)*)")""", re.DOTALL)
_INLINE_COMMENT = re.compile(r"""^[ \t]*(\w+)[ \t]*=(?:[^'"\n]|'[^']*'|"[^"]*")*[ \t]#""", re.M)
_UNQUOTED = re.compile(r"(?:[^\\\n]|\\.)*", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Service:
    """The service. If `problem` is set, `launch` lacks the variables of an unreadable file."""

    launch: Launch
    user: str
    problem: str | None
    ignored: tuple[tuple[str, str], ...] = ()
    """The problem and the fix for each line of an environment file that has no effect."""
    inline_comments: tuple[str, ...] = ()
    """The name and file of each variable whose value seems to end with a comment."""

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
    ignored: list[tuple[str, str]] = []
    comments: list[str] = []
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
                content = read(path, "environment file", _decode)
            except CannotStart as error:
                problem = str(error)
                continue
            assigned, fixes = parse_environment(content)
            variables |= {name: Variable(value, f"file {path}") for name, value in assigned.items()}
            ignored += [(f"systemd ignores line {n} of {path}", fix) for n, fix in fixes.items()]
            comments += [f"{name} in {path}" for name in _INLINE_COMMENT.findall(content)]
    environ = {name: variable.value for name, variable in variables.items()}
    home = home_from_environment({"HOME": os.path.expanduser(f"~{user}")} | environ)
    launch = Launch(variables | options, directory, home)
    return Service(launch, user, problem, tuple(ignored), tuple(comments))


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


def _decode(content: bytes) -> str:
    """Decode an environment file. Unlike HexHub, systemd supports neither a BOM nor UTF-16."""
    if b"\0" in content:
        return "\0"
    return (_BOM if content.startswith(codecs.BOM_UTF8) else "") + text_file.decode(content)


def parse_environment(text: str) -> tuple[dict[str, str], dict[int, str]]:
    """Parse an `EnvironmentFile`. Return its variables, and a fix for each ignored line's number.

    A fix never quotes its line, because any part of a malformed line may be a secret.
    """
    if "\0" in text:
        return {}, {1: "save the file as UTF-8, because systemd skips all of a UTF-16 file"}
    variables, fixes, number = {}, {}, 1
    while text:
        line = text.partition("\n")[0]
        name, is_assignment, _ = line.partition("=")
        end = len(line)
        if line.removeprefix(_BOM).strip()[:1] not in ("", "#", ";"):
            value, end = _parse_value(text, len(name) + 1) if is_assignment else ("", end)
            name = name.strip(" \t")
            if value is None:
                fixes[number] = "close its quote, or the following lines have no effect either"
            elif is_assignment and _NAME.fullmatch(name):
                variables[name] = value
            else:
                fixes[number] = _suggest_fix(name, is_assignment=bool(is_assignment))
        number += text.count("\n", 0, end + 1)
        text = text[end + 1 :]
    return variables, fixes


def _suggest_fix(name: str, *, is_assignment: bool) -> str:
    if name.startswith(_BOM):
        return "save the file as UTF-8 without a byte order mark"
    if not is_assignment:
        return "write it as NAME=value, or start a comment with #"
    if name.split()[:1] == ["export"]:
        return "remove `export`"
    return "use only letters, digits and underscores in the name, and no leading digit"


def _parse_value(text: str, at: int) -> tuple[str | None, int]:
    """Return the value at an offset, or None if a quote is not closed, and the offset of its end.

    As in systemd, only quotes at the start of a value are special, and they may span lines.
    """
    value = ""
    while quoted := _QUOTED.match(text, at):
        value += quoted[1] or re.sub(r'\\(?:\n|(["\\`$]))', r"\1", quoted[2] or "")
        at = quoted.end()
    rest = _UNQUOTED.match(text, at)
    assert rest is not None
    if rest[0].lstrip().startswith(("'", '"')):
        return None, len(text)
    return value + re.sub(r"\\(?:\n|(.))", r"\1", rest[0].strip()), rest.end()
