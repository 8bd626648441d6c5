"""Finds and rewrites the file from which the systemd service reads its root secret."""

from __future__ import annotations

import os
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import Failed
from hexhub.config import Config, declared, service_paths, sources
from hexhub.config.launch import Launch
from hexhub.config.loading import settings_files_of
from hexhub.runtime.local import private_files

SETTING = "secret_key_base"


@dataclass(frozen=True)
class RootSecretFile:
    """A file that consists of `before`, the root secret and `after`."""

    path: Path
    before: str = ""
    after: str = "\n"

    def write(self, secret: str) -> None:
        """Replace the secret atomically. Raises OSError."""
        private_files.replace(self.path, self.before + secret + self.after, retain_mode=True)


def find_root_secret(launch: Launch, config: Config) -> tuple[RootSecretFile, str]:
    """Return the file and its secret. Raises Failed if the file cannot be rewritten safely."""
    given = sources.read_sources({}, settings_files_of(launch), {}, launch)
    found = sources.find(SETTING, declared()[SETTING], given, launch.directory)
    if found is None:
        file = RootSecretFile(config.secret_file)
        secret = sources.read(file.path, "root secret file").strip()
    elif found.file is not None:
        file, secret = RootSecretFile(found.file), found.text
    else:
        path, secret = Path(found.kind.removeprefix("file ")), found.text
        parts = path.read_bytes().decode(errors="replace").split(secret)
        if len(parts) != 2:
            raise _refusal(path, "contains it more than once, or with escapes")
        file = RootSecretFile(path, *parts)
    if obstacle := _find_obstacle(file.path, config):
        raise _refusal(file.path, obstacle)
    return file, secret


def _find_obstacle(path: Path, config: Config) -> str:
    if path.is_symlink() or path.is_relative_to("/run"):
        return "is a link or is in /run, so another program may manage it"
    if path.is_relative_to(service_paths.UNIT.parent) and path.suffix in (".service", ".conf"):
        return "is a unit file, which every user can read"
    if config.files.count(path) > (config.sources[SETTING] != "default"):
        return "is also the file of another setting"
    with suppress(OSError):  # a file system without extended attributes
        if "system.posix_acl_access" in os.listxattr(path):
            return "has an ACL, which a new file would lack"
    return ""


def _refusal(path: Path, obstacle: str) -> Failed:
    return Failed(
        f"nothing was changed: the root secret is in {path}, which {obstacle}. Move it to a "
        "regular file of its own and set SECRET_KEY_BASE_FILE, or use `hexhub secret rotate` "
        "and update the setting yourself",
        ExitCode.INVALID,
    )
