"""Reads the archives in a backup directory, and stores its ownership markers."""

from __future__ import annotations

import asyncio
import os
import secrets
from pathlib import Path

from hexhub.backup import Header, InvalidBackup, catalog, read
from hexhub.backup.catalog import Entry
from hexhub.storage.local import sync_folder

MARKERS = ".hexhub-backup"


class BackupFolder:
    """A directory of scheduled backups, which several members may share."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._markers = path / MARKERS

    async def read_headers(self) -> dict[Entry, Header | None]:
        """The header of every backup; None if it is unreadable."""
        return await asyncio.to_thread(self._read_headers)

    def _read_headers(self) -> dict[Entry, Header | None]:
        headers: dict[Entry, Header | None] = {}
        for entry in catalog.list_directory(self._path):
            try:
                headers[entry] = read.read_header(self._path / entry.name)[0]
            except InvalidBackup:
                if (self._path / entry.name).exists():  # otherwise it was just pruned
                    headers[entry] = None
        return headers

    async def is_empty(self) -> bool:
        """Whether the directory holds no backup. Empty files do not count."""
        entries = await asyncio.to_thread(catalog.list_directory, self._path)
        return not any(entry.size for entry in entries)

    async def list_markers(self) -> list[str]:
        """Return the names of the ownership markers."""
        try:
            return await asyncio.to_thread(os.listdir, self._markers)
        except (FileNotFoundError, NotADirectoryError):
            return []

    async def read_marker(self, name: str) -> bytes | None:
        """Return a marker's content, or None if it does not exist."""
        try:
            return await asyncio.to_thread((self._markers / name).read_bytes)
        except FileNotFoundError:
            return None

    async def write_marker(self, name: str, content: bytes) -> None:
        """Create or replace a marker atomically and durably."""
        await asyncio.to_thread(self._write_marker, name, content)

    def _write_marker(self, name: str, content: bytes) -> None:
        if not self._markers.is_dir():
            self._path.mkdir(parents=True, exist_ok=True, mode=0o700)
            self._markers.mkdir(exist_ok=True)
            sync_folder(self._path)
        temporary = self._markers / f"{secrets.token_hex(8)}.part"  # members may write at once
        try:
            with temporary.open("xb") as file:
                file.write(content)
                file.flush()
                os.fsync(file.fileno())
            temporary.rename(self._markers / name)
        finally:
            temporary.unlink(missing_ok=True)
        sync_folder(self._markers)

    async def delete_marker(self, name: str) -> None:
        """Delete a marker, if it exists."""
        await asyncio.to_thread((self._markers / name).unlink, missing_ok=True)
