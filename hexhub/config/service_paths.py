"""The files of the systemd service that `hexhub service install` creates."""

import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from hexhub.config.settings import SETTINGS_FILE, Config

DATA = Path("/var/lib/hexhub")
SETTINGS = Path("/etc/hexhub")
UNIT = Path("/etc/systemd/system/hexhub.service")


def is_service(environ: Mapping[str, str]) -> bool:
    """Whether systemd started a process with this environment as the service."""
    return environ.get("STATE_DIRECTORY", "").partition(":")[0] == str(DATA)


def environment_file() -> Path:
    """The variables that systemd passes to the service."""
    return SETTINGS / "hexhub.env"


def settings_file() -> Path:
    """The TOML file that the service reads, and rereads on a reload."""
    return SETTINGS / SETTINGS_FILE


def may_exist(path: Path) -> bool:
    """Whether a file exists, or is in a directory that this user cannot search."""
    try:
        path.stat()
    except OSError as error:
        return isinstance(error, PermissionError)
    return True


def has_settings_file() -> bool:
    """Whether the service must read its settings file, even if it cannot.

    Without the file, the access settings would revert to their open defaults. An inaccessible
    directory alone is not an error: it may hold only the environment file, which systemd
    reads as root.
    """
    file = settings_file()
    return os.path.lexists(file) or (may_exist(file) and os.path.exists(_settings_marker()))


def record_settings_file(config: Config) -> None:
    """Record for `has_settings_file` that the service has read its settings file."""
    if config.home == DATA and settings_file() in config.files:
        with suppress(OSError):  # a node also starts on a full or read-only disk
            _settings_marker().parent.mkdir(exist_ok=True)
            _settings_marker().touch()


def _settings_marker() -> Path:
    return DATA / "run" / "settings-file-read"
