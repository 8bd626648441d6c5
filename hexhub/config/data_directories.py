"""Locates, validates and creates data directories."""

from __future__ import annotations

import errno
import os
import tempfile
from collections.abc import Mapping
from pathlib import Path

from hexhub.config import service_paths
from hexhub.config.settings import Config
from hexhub.errors import CannotStart

_ROOT = Path(__file__).resolve().parents[2]
# Full and read-only disks are reported elsewhere; a node that only reads can start on them.
_WRONG_PLACE = frozenset(
    {errno.EACCES, errno.EPERM, errno.ENOENT, errno.ENOTDIR, errno.EEXIST, errno.ELOOP}
)


def in_checkout() -> bool:
    """Whether this program runs from a source checkout."""
    return (_ROOT / "pyproject.toml").is_file()


def find_checkout() -> Path:
    """Return the source checkout, or the current directory for an installed package."""
    return _ROOT if in_checkout() else Path.cwd()


def find_home(environ: Mapping[str, str]) -> Path:
    """Return the parent of the default data directories.

    This is `data` in a checkout. An installed package uses systemd's state directory or
    `$XDG_DATA_HOME/hexhub`, unless version 0.1.0 has already used `data` in the current directory.
    """
    if in_checkout():
        return _ROOT / "data"
    before = Path.cwd() / "data"
    # `sudo -u` can leave a user in a directory that it cannot search, where `glob` would raise.
    if os.path.isdir(before / "run") and any((before / "run").glob("*.lock")):
        return before
    return home_from_environment(environ)


def home_from_environment(environ: Mapping[str, str]) -> Path:
    """Return systemd's state directory, or else `$XDG_DATA_HOME/hexhub`."""
    # STATE_DIRECTORY is a colon-separated list.
    given = Path(environ.get("STATE_DIRECTORY", "").partition(":")[0])
    if given.is_absolute():
        return given
    data = Path(environ.get("XDG_DATA_HOME", ""))
    if data.is_absolute():
        return data / "hexhub"
    home = Path(environ.get("HOME", ""))
    return home / ".local" / "share" / "hexhub" if home.is_absolute() else service_paths.DATA


def check_data_dir(config: Config) -> None:
    """Raises CannotStart when DATA_DIR cannot be used. Leaves no files behind."""
    folder = config.data_dir
    try:
        while not folder.exists():
            folder = folder.parent
        with tempfile.TemporaryFile(dir=folder):
            pass
    except OSError as error:
        _refuse(config, error)


def make_data_dir(config: Config) -> None:
    """Create the data directory with mode 0700. Raises CannotStart."""
    check_data_dir(config)
    try:
        config.data_dir.mkdir(parents=True, exist_ok=True, mode=0o700)
    except OSError as error:
        _refuse(config, error)
        raise


def _refuse(config: Config, error: OSError) -> None:
    if error.errno not in _WRONG_PLACE:
        return
    raise CannotStart(
        f"the data directory {config.data_dir} cannot be used: {_why(config.data_dir, error)}. "
        "Set DATA_DIR to a writable directory"
    ) from None


def _why(path: Path, error: OSError) -> str:
    for each in (path, *path.parents):
        try:
            if each.exists() and not each.is_dir():
                return f"{each} is a file"
        except OSError:
            continue
    return (error.strerror or str(error)).lower()
