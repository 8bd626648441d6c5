"""The inputs with which a node starts, so that a command can load that node's settings."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

_OPTIONS = ("--config", "--data-dir", "--host", "--port", "--url")


@dataclass(frozen=True, slots=True)
class Variable:
    """The value of an environment variable, and its source for `config show`."""

    value: str
    origin: str


@dataclass(frozen=True, slots=True)
class Launch:
    """A node's environment. Its relative paths resolve against `directory`."""

    variables: Mapping[str, Variable]
    directory: Path
    home: Path

    @property
    def environ(self) -> dict[str, str]:
        """The values by name."""
        return {name: variable.value for name, variable in self.variables.items()}


def variables_of_options(words: Sequence[str], origin: str) -> dict[str, Variable]:
    """Convert the options of a `hexhub serve` command line to the equivalent variables."""
    found = {}
    for word, following in zip(words, [*words[1:], ""], strict=False):
        option, has_value, value = word.partition("=")
        if option in _OPTIONS:
            name = "HEXHUB_" + option.removeprefix("--").replace("-", "_").upper()
            found[name] = Variable(value if has_value else following, origin)
    return found


def launch_of_process(pid: int, home: Path, checkout: Path | None) -> Launch | None:
    """Read a running node's environment and options. None without access to its `/proc` entry.

    The node does not record them in a file, because they may contain secrets.
    """
    process = Path("/proc", str(pid))
    try:
        environ = os.fsdecode((process / "environ").read_bytes()).split("\0")
        words = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
        directory = checkout or (process / "cwd").readlink()
    except OSError:
        return None
    if "serve" not in words:  # the node is in another PID namespace
        return None
    origin = f"process {pid}"
    pairs = (entry.partition("=") for entry in environ)
    variables = {name: Variable(value, origin) for name, _, value in pairs if name}
    return Launch(variables | variables_of_options(words, origin), directory, home)
