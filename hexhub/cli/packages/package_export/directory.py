"""Writes and deletes the files of an export directory, and records which ones it wrote.

A file's path and checksum are committed to the record before the file appears. An interrupted
export therefore leaves no file of unknown origin. The record is a SQLite database, so its size does
not affect memory, and its lock excludes a second export.
"""

from __future__ import annotations

import hashlib
import os
import re
import secrets
import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from cluster.files import sync_directory_if_possible
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import Failed
from hexhub.formats.repository import resource_path

STATE = resource_path.EXPORT_STATE
FOLDERS = ("tarballs", "docs", "packages")
REPOSITORY_NAME = re.compile(r"[a-z0-9_]+")
SETUP = """
    PRAGMA locking_mode = EXCLUSIVE;
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    BEGIN EXCLUSIVE;
    CREATE TABLE IF NOT EXISTS last_export (id);
    CREATE TABLE IF NOT EXISTS files (
        repository, package, path, checksum, PRIMARY KEY (repository, package, path, checksum)
    ) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS covered (repository, package, PRIMARY KEY (repository, package));
    CREATE TEMP TABLE retained (repository, package, path, PRIMARY KEY (repository, package, path));
    COMMIT;
"""
ONE_FILE = "repository = ? AND package = ? AND path = ?"


@dataclass(frozen=True)
class StagedFile:
    """A complete temporary file."""

    path: Path
    checksum: str


def read_last_export(root: Path) -> str | None:
    """Return the ID of the directory's last export, without creating it. Raises Failed."""
    if not os.path.lexists(root / STATE):
        return None
    with open_directory(root) as directory:
        return directory.last_export()


@contextmanager
def open_directory(root: Path) -> Iterator[ExportDirectory]:
    """Create and lock the directory. Raises Failed."""
    try:
        _create_private(root)
        with closing(sqlite3.connect(root / STATE / "files.db", timeout=0)) as record:
            record.executescript(SETUP)
            _delete_staged(root)
            try:
                yield ExportDirectory(root, record)
            finally:
                _delete_staged(root)
    except sqlite3.Error as error:
        if error.sqlite_errorcode == sqlite3.SQLITE_BUSY:
            raise _busy(root) from None
        advice = "check the disk, or choose a new directory"
        raise Failed(f"cannot use the record in {root / STATE} ({error}): {advice}") from None
    except OSError as error:
        raise Failed(f"cannot write to {root} ({error}): correct this, and export again") from None


def _create_private(root: Path) -> None:
    """Only the root restricts access. A repeat retains the access that an operator granted."""
    if (root / STATE).is_dir():
        return
    root.mkdir(mode=0o700, parents=True, exist_ok=True)
    if root.stat().st_mode & 0o077 and any(root.iterdir()):
        raise Failed(
            f"{root} is not empty, and other users can access it: choose a new directory, or "
            "restrict it with `chmod 700`",
            ExitCode.USAGE,
        )
    root.chmod(0o700)
    (root / STATE).mkdir(mode=0o700, exist_ok=True)


def _delete_staged(root: Path) -> None:
    for path in (root / STATE).glob("*.part"):
        path.unlink()


class ExportDirectory:
    """A locked export directory."""

    def __init__(self, root: Path, record: sqlite3.Connection) -> None:
        self._root = root
        self._record = record

    def last_export(self) -> str | None:
        """Return the ID of the last export that began to write here."""
        row = self._record.execute("SELECT id FROM last_export").fetchone()
        return str(row[0]) if row else None

    def begin(self, id: str, previous: str | None) -> None:
        """Record an export. Raises Failed if another one has begun since `previous`."""
        if self.last_export() != previous:
            raise _busy(self._root)
        with self._record:
            self._record.execute("DELETE FROM last_export")
            self._record.execute("INSERT INTO last_export VALUES (?)", (id,))

    def repositories(self) -> set[str]:
        """Return the repositories that earlier exports wrote."""
        return {row[0] for row in self._record.execute("SELECT DISTINCT repository FROM files")}

    def registry(self, repository: str) -> RegistryDirectory:
        """Create the folders of a repository, and return it. Raises Failed."""
        if not REPOSITORY_NAME.fullmatch(repository):
            raise Failed(f"invalid repository name {repository!a}", ExitCode.CORRUPT)
        base = self._root / "repos" / repository
        for folder in (base.parent, base, *(base / name for name in FOLDERS)):
            if folder.is_symlink():
                raise _foreign_file(folder)
            if not folder.is_dir():
                folder.mkdir()
                folder.chmod(0o755)
                sync_directory_if_possible(folder.parent)
        return RegistryDirectory(base, self._root / STATE, self._record)


class RegistryDirectory:
    """The files of one repository. Paths are relative to it."""

    def __init__(self, folder: Path, staging: Path, record: sqlite3.Connection) -> None:
        self.repository = folder.name
        self._folder = folder
        self._staging = staging
        self._record = record

    def packages(self) -> set[str]:
        """Return the packages that earlier exports wrote."""
        query = "SELECT DISTINCT package FROM files WHERE repository = ? AND package != ''"
        return {row[0] for row in self._record.execute(query, (self.repository,))}

    def cover(self, names: Iterable[str]) -> list[str]:
        """Record selected packages, and return all that any export has selected."""
        with self._record:
            rows = ((self.repository, name) for name in names)
            self._record.executemany("INSERT OR IGNORE INTO covered VALUES (?, ?)", rows)
        query = "SELECT package FROM covered WHERE repository = ?"
        return [row[0] for row in self._record.execute(query, (self.repository,))]

    def is_recorded(self, path: str) -> bool:
        """Whether an export wrote this path."""
        return bool(self._recorded_checksums(path))

    def checksum(self, path: str) -> str | None:
        """Hash a file, or return None if it is absent. Raises Failed if it is foreign."""
        self._key(path)
        target = self._folder / path
        if not os.path.lexists(target):
            return None
        if target.is_symlink() or not target.is_file() or not self.is_recorded(path):
            raise _foreign_file(target)
        with target.open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()

    def stage(self, chunks: Iterable[bytes]) -> StagedFile:
        """Write a durable temporary file outside the served folders."""
        path, digest = self._staging / f"{secrets.token_hex(8)}.part", hashlib.sha256()
        with path.open("xb") as file:
            for chunk in chunks:
                digest.update(chunk)
                file.write(chunk)
            file.flush()
            os.fchmod(file.fileno(), 0o644)
            os.fsync(file.fileno())
        return StagedFile(path, digest.hexdigest())

    def install(self, path: str, staged: StagedFile) -> None:
        """Record a file, and move it into place. Raises Failed if a foreign file is there."""
        key, target = self._key(path), self._folder / path
        if os.path.lexists(target) and not self.is_recorded(path):
            raise _foreign_file(target)
        with self._record:
            self._record.execute(
                "INSERT OR IGNORE INTO files VALUES (?, ?, ?, ?)", (*key, staged.checksum)
            )
        staged.path.replace(target)
        sync_directory_if_possible(target.parent)
        with self._record:
            self._record.execute(
                f"DELETE FROM files WHERE {ONE_FILE} AND checksum != ?", (*key, staged.checksum)
            )

    def write(self, path: str, content: bytes) -> None:
        """Write a small file, unless it is unchanged."""
        if self.checksum(path) != hashlib.sha256(content).hexdigest():
            self.install(path, self.stage([content]))

    def retain(self, package: str, paths: Iterable[str]) -> None:
        """Set the files of a package that `prune` retains. The lists have the package ""."""
        key = (self.repository, package)
        with self._record:
            self._record.execute("DELETE FROM retained WHERE repository = ? AND package = ?", key)
            self._record.executemany(
                "INSERT INTO retained VALUES (?, ?, ?)", ((*key, path) for path in paths)
            )

    def prune(self) -> Iterator[str]:
        """Delete and yield the recorded files that are not retained. Raises Failed."""
        query = """SELECT path FROM files WHERE repository = :name
            EXCEPT SELECT path FROM retained WHERE repository = :name"""
        paths = [row[0] for row in self._record.execute(query, {"name": self.repository})]
        # Lists, then entries, then archives: no remaining file refers to a deleted one.
        paths.sort(key=lambda path: ("/" in path, not path.startswith("packages/")))
        for path in paths:
            target = self._folder / path
            if (checksum := self.checksum(path)) is not None:
                if checksum not in self._recorded_checksums(path):
                    raise _foreign_file(target)
                target.unlink()
                sync_directory_if_possible(target.parent)
                yield path
            with self._record:
                self._record.execute(f"DELETE FROM files WHERE {ONE_FILE}", self._key(path))

    def _recorded_checksums(self, path: str) -> set[str]:
        rows = self._record.execute(f"SELECT checksum FROM files WHERE {ONE_FILE}", self._key(path))
        return {row[0] for row in rows}

    def _key(self, path: str) -> tuple[str, str, str]:
        """Validate a path, so that neither the hub nor the record can name one outside."""
        if path in (resource_path.ADVISORIES_FILE, resource_path.FACTS_FILE):
            return self.repository, "", path
        resource = resource_path.parse(path)
        if resource is None or resource.path != path:
            raise Failed(f"invalid registry path {path!a}", ExitCode.CORRUPT)
        return self.repository, resource.name, path


def _busy(root: Path) -> Failed:
    return Failed(f"another export is writing to {root}: wait until it finishes")


def _foreign_file(path: Path) -> Failed:
    text = f"cannot replace or delete {path}, because no export wrote it: move it, and export again"
    return Failed(text, ExitCode.INVALID)
