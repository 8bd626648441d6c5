"""Stores the owner lists of an unfinished import, so that resuming repeats no API request.

APIs limit their request rate. A finished import deletes the file, so that the next one verifies
every owner again. The file is only a cache: an import works without it.
"""

from __future__ import annotations

import hashlib
import os
import time
from contextlib import suppress
from pathlib import Path

import msgspec

AGE_MAX_S = 6 * 3600

Entry = tuple[float, str, dict[str, str]]


class OwnerJournal:
    """One JSON line per package: the time, the name, and the owners' levels."""

    def __init__(self, api_url: str) -> None:
        configured = Path(os.environ.get("XDG_CACHE_HOME", ""))
        base = configured if configured.is_absolute() else Path(os.path.expanduser("~/.cache"))
        name = hashlib.sha256(api_url.encode()).hexdigest()[:32]
        self._path = base / "hexhub" / f"import-{name}.jsonl"
        self.earlier: dict[str, dict[str, str]] = {}
        with suppress(OSError, msgspec.DecodeError, UnicodeDecodeError):
            for line in self._path.read_bytes().splitlines():
                moment, package, owners = msgspec.json.decode(line, type=Entry)
                if 0 <= time.time() - moment < AGE_MAX_S:
                    self.earlier[package] = owners

    def add(self, package: str, owners: dict[str, str]) -> None:
        """Record the owners of a package."""
        with suppress(OSError):
            self._path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            with open(self._path, "ab", opener=lambda path, how: os.open(path, how, 0o600)) as file:
                file.write(msgspec.json.encode((time.time(), package, owners)) + b"\n")

    def delete(self) -> None:
        """Delete the file."""
        with suppress(OSError):
            self._path.unlink()
