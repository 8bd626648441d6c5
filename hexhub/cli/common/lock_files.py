"""Reads the lock file of a `--lock` option."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import Failed
from hexhub.cli.common.local_node import warn
from hexhub.errors import Malformed
from hexhub.formats.dependencies import lockfile
from hexhub.formats.text.control_characters import for_terminal


class LockFile(NamedTuple):
    """A parsed lock file with its bytes, because a pipe can be read only once."""

    path: str
    data: bytes
    lock: lockfile.Lock


def read_lock(path: str) -> LockFile:
    """Read a lock file. Raises Failed."""
    file = Path(path)
    try:
        with file.open("rb") as opened:
            data = opened.read(2 * lockfile.SIZE_MAX + 1)
        lock = lockfile.read(file.name, data)
    except (Malformed, OSError) as error:
        raise Failed(f"{file}: {error}", ExitCode.USAGE) from None
    if not data.strip():
        warn(for_terminal(f"{file} is empty. Fetch the project's dependencies first"))
    return LockFile(path, data, lock)
