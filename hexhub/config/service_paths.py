"""The files of the systemd service that `hexhub service install` creates."""

from collections.abc import Mapping
from pathlib import Path

from hexhub.config.settings import SETTINGS_FILE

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
