"""Keeps a node's files usable by its own account when root runs a command."""

from __future__ import annotations

import os
import pwd
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from hexhub.cli.common.failures import Failed
from hexhub.cli.common.local_node import LocalNode
from hexhub.config import service_paths
from hexhub.runtime.local import private_files
from hexhub.runtime.local.ownership import restore_ownership

READ_SETTINGS = (
    "tls_cert",
    "tls_key",
    "logo",
    "upstream_ca_file",
    "upstream_public_key_file",
    "upstream_root_keys_file",
)
"""Settings that name a file that the node reads."""


@dataclass(frozen=True)
class Account:
    """The system account of the service. Only root can use its methods."""

    name: str
    uid: int
    gid: int

    def can(self, test: str, path: Path) -> bool:
        """Whether `test -r`, `-w` or `-x` succeeds for this account. Mode bits would miss ACLs."""
        groups = os.getgrouplist(self.name, self.gid)
        command = ["/bin/sh", "-c", f'test {test} "$0"', str(path)]
        done = subprocess.run(
            command, user=self.uid, group=self.gid, extra_groups=groups, env={}, check=False
        )
        return done.returncode == 0

    def create_directory(self, folder: Path) -> None:
        """Create a directory for this account, or adopt an empty one of root. Raises Failed."""
        for parent in reversed(folder.parents):
            if not parent.exists():
                parent.mkdir()
                parent.chmod(0o755)  # whatever root's umask is
                if (above := parent.parent.stat()).st_uid == self.uid:
                    os.lchown(parent, self.uid, above.st_gid)
        folder.mkdir(mode=0o700, exist_ok=True)
        # Anything else in a directory of root may not be the node's.
        unused = folder == service_paths.DATA or set(os.listdir(folder)) <= {"lost+found"}
        if folder.stat().st_uid == 0 and unused and not folder.is_symlink():
            os.lchown(folder, self.uid, self.gid)
        if not self.can("-w", folder):
            raise Failed(
                f"the service's user cannot write to {folder}: run `chown {self.name}: {folder}`, "
                "and check the permissions of its parent directories"
            )

    def create_settings_file(self, path: Path, text: str) -> None:
        """Create a file that root owns and the service can read. Raises Failed or OSError."""
        folder = path.parent
        if not folder.exists():
            folder.mkdir(parents=True)
            folder.chmod(0o755)
        if not self.can("-x", folder):
            raise Failed(
                f"the service's user cannot read files in {folder}: run "
                f"`chgrp {self.gid} {folder} && chmod g+rx {folder}`, then repeat this command"
            )
        private_files.create(path, text)
        os.chown(path, 0, self.gid)
        path.chmod(0o640)


def find_account(name: str) -> Account | None:
    """Look up a system account by name or number."""
    try:
        entry = pwd.getpwuid(int(name)) if name.isdecimal() else pwd.getpwnam(name)
    except KeyError:
        return None
    return Account(entry.pw_name, entry.pw_uid, entry.pw_gid)


def service_account(node: LocalNode) -> Account | None:
    """The account on whose behalf root works, if the node is the service."""
    if node.service is None or os.geteuid() != 0:
        return None
    account = find_account(node.service.user)
    if account is None:
        with suppress(OSError):
            return find_account(str(node.data_dir.stat().st_uid))
    return account


@contextmanager
def writing(node: LocalNode, *folders: Path) -> Iterator[None]:
    """Name the node, and give the files that root creates in its folders to their owner."""
    node.confirm_offline_change()
    if account := service_account(node):
        for folder in folders:
            try:
                account.create_directory(folder)
            except OSError as error:
                raise Failed(f"{folder} cannot be created: {error.strerror}") from None
    try:
        yield
    finally:
        for folder in folders:
            restore_ownership(folder)


def find_inaccessible(node: LocalNode) -> Iterator[tuple[str, str]]:
    """Yield a problem and its fix for each file that root can use, but the service cannot."""
    account = service_account(node)
    if account is None:
        return
    config = node.own_config
    named = [getattr(config, name) for name in READ_SETTINGS]
    generated = [config.secret_file] if config.secret_key_base is None else []
    for file in dict.fromkeys([*config.files, *filter(None, named), *generated]):
        # systemd grants access to credentials only inside the service.
        if file.exists() and not file.is_relative_to("/run") and not account.can("-r", file):
            blocked = [each for each in file.parents if not account.can("-x", each)]
            path, mode = (blocked[-1], "g+rx") if blocked else (file, "g+r")
            fix = f"chgrp {account.gid} {path} && chmod {mode} {path}"
            yield f"the service's user {account.name} cannot read {file}", fix
    for folder in (config.storage_path, config.backup_dir):
        if not isinstance(folder, Path) or folder.is_relative_to(service_paths.DATA):
            continue
        if not account.can("-w", folder):
            fix = f"install -d -o {account.name} -g {account.gid} -m 700 {folder}"
            if not folder.is_relative_to(config.data_dir):
                fix += " && hexhub service install"  # the unit lists the writable directories
            yield f"the service's user {account.name} cannot write to {folder}", fix
    if config.backup_type == "incremental" and isinstance(folder := config.backup_dir, Path):
        blobs = folder / "blobs"  # root may have copied the backups here
        if blobs.exists() and not account.can("-w", blobs):
            fix = f"chown -R {account.name}:{account.gid} {folder}"
            yield f"the service's user {account.name} cannot write to {blobs}", fix
