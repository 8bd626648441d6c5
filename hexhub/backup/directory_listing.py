"""Lists the backups in a directory, and stores its ownership markers."""

from __future__ import annotations

import os
import stat
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache, partial
from pathlib import Path

from cluster.files import sync_directory_if_possible
from hexhub.backup import PART, SMALL_MAX, Header, InvalidBackup, catalog
from hexhub.backup.archive import read
from hexhub.backup.catalog import Entry
from hexhub.backup.incremental import manifest
from hexhub.backup.threads import run_in_thread
from hexhub.errors import HubError
from hexhub.storage.disk import marker_files

MARKERS = ".hexhub-backup"
EMPTY_BACKUP_BYTES_MAX = 1 << 20
"""A larger backup from before 0.4.0 is assumed to have releases, and is not unpacked."""


class BackupFolder:
    """A directory of scheduled backups, which several members may share."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._markers = path / MARKERS

    async def entries(self) -> list[Entry]:
        """The backups, oldest first."""
        return await run_in_thread(self._list_entries)

    def _list_entries(self) -> list[Entry]:
        entries = catalog.list_directory(self._path)
        for index, entry in enumerate(entries):
            with suppress(InvalidBackup):
                try:
                    entries[index] = replace(
                        entry, tables_only=self._read_header(entry).tables_only
                    )
                except manifest.DamagedManifest:
                    entries[index] = replace(entry, complete=False)
        return entries

    def _read_header(self, entry: Entry) -> Header:
        path = self._path / entry.path
        if not entry.is_incremental:
            return read.read_header(path)[0]
        try:
            with path.open("rb") as file:
                size = min(os.fstat(file.fileno()).st_size, SMALL_MAX)
                return manifest.decode(entry.name, file.read(size)).header
        except OSError as error:
            raise InvalidBackup(f"{path} cannot be read: {error.strerror}") from None

    async def delete_partial(self, cluster: str, node: str) -> None:
        """Delete the partial archives whose header names this node, which must not be writing one."""
        await run_in_thread(self._delete_partial, cluster, node)

    def _delete_partial(self, cluster: str, node: str) -> None:
        for path in self._path.glob(f"*{PART}"):
            entry = catalog.parse_name(path.name, catalog.ARCHIVE_SUFFIX + PART)
            if entry and not entry.complete:
                with suppress(InvalidBackup, OSError):
                    header = read.read_header(path)[0]
                    if (header.cluster, header.node) == (cluster, node):
                        path.unlink()

    async def read_headers(self) -> dict[Entry, Header | None]:
        """The header of every backup; None if it is unreadable."""
        return await run_in_thread(self._read_headers)

    def _read_headers(self) -> dict[Entry, Header | None]:
        headers: dict[Entry, Header | None] = {}
        for entry in catalog.list_directory(self._path):
            try:
                headers[entry] = self._read_header(entry)
            except InvalidBackup:
                if (self._path / entry.path).exists():  # otherwise it was just pruned
                    headers[entry] = None
        is_contested = len({each.cluster for each in headers.values() if each}) > 1
        for entry, header in headers.items():
            if (
                header
                and entry.size
                and _lacks_contents(header, entry.size, is_contested=is_contested)
            ):
                with suppress(HubError):
                    headers[entry] = _inspect(
                        self._path / entry.name, header.cluster, header.applied
                    )
        return headers

    async def is_empty(self) -> bool:
        """Whether the directory holds no backup. Empty files do not count."""
        entries = await run_in_thread(catalog.list_directory, self._path)
        return not any(entry.size != 0 for entry in entries)

    async def list_markers(self) -> list[str]:
        """Return the names of the ownership markers."""
        try:
            return await run_in_thread(os.listdir, self._markers)
        except (FileNotFoundError, NotADirectoryError):
            return []

    async def read_marker(self, name: str) -> bytes | None:
        """Return a marker's content, or None if it does not exist."""
        try:
            return await run_in_thread((self._markers / name).read_bytes)
        except FileNotFoundError:
            return None

    async def write_marker(self, name: str, content: bytes) -> None:
        """Create or replace a marker atomically and durably."""
        await run_in_thread(self._write_marker, name, content)

    def _write_marker(self, name: str, content: bytes) -> None:
        if not self._markers.is_dir():
            self._create_marker_directory()
        marker_files.write_marker(self._markers / name, content, 0o644)

    def _create_marker_directory(self) -> None:
        """Copy the backup directory's permissions: members may use it with different user IDs."""
        self._path.mkdir(parents=True, exist_ok=True, mode=0o700)
        self._markers.mkdir(exist_ok=True)
        parent = self._path.stat()
        with suppress(OSError):
            os.chown(self._markers, -1, parent.st_gid)
        with suppress(OSError):  # without the sticky bit: members replace each other's markers
            self._markers.chmod(stat.S_IMODE(parent.st_mode) & ~stat.S_ISVTX | stat.S_IRWXU)
        sync_directory_if_possible(self._path)

    async def delete_marker(self, name: str) -> None:
        """Delete a marker, if it exists."""
        await run_in_thread(partial((self._markers / name).unlink, missing_ok=True))


def _lacks_contents(header: Header, size: int, *, is_contested: bool) -> bool:
    """Whether to unpack an older backup's tables. Large ones matter only beside another hub's."""
    is_small = size <= EMPTY_BACKUP_BYTES_MAX
    if header.empty is None:
        return is_small
    return header.has_keys is None and header.is_dispensable and (is_small or is_contested)


@lru_cache(maxsize=1024)
def _inspect(path: Path, cluster: str, applied: int) -> Header:
    """Complete a header from the backup's tables. `cluster` and `applied` are the cache key."""
    return read.complete_header(path)
