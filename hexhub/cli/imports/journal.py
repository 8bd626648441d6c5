"""Stores what an unfinished import read, so that resuming repeats no API request or docs download.

A finished import deletes the file, so that the next one verifies everything again. The file is
only a cache: an import works without it.
"""

from __future__ import annotations

import hashlib
import os
import time
from contextlib import suppress
from pathlib import Path

import msgspec

from hexhub.formats.decoding import DECODE_ERRORS

AGE_MAX_S = 6 * 3600

Entry = tuple[float, str, dict[str, str] | str]


class Journal:
    """JSON lines: the time, and a package with its owners or a release with its docs checksum.

    `owners` and `docs` have the entries of earlier runs.
    """

    def __init__(self, source: str) -> None:
        configured = Path(os.environ.get("XDG_CACHE_HOME", ""))
        base = configured if configured.is_absolute() else Path(os.path.expanduser("~/.cache"))
        name = hashlib.sha256(source.encode()).hexdigest()[:32]
        self._path = base / "hexhub" / f"import-{name}.jsonl"
        self.owners: dict[str, dict[str, str]] = {}
        self.docs: dict[str, str] = {}
        with suppress(OSError, *DECODE_ERRORS):
            for line in self._path.read_bytes().splitlines():
                moment, subject, value = msgspec.json.decode(line, type=Entry)
                if not 0 <= time.time() - moment < AGE_MAX_S:
                    continue
                if isinstance(value, str):
                    self.docs[subject] = value
                else:
                    self.owners[subject] = value

    def add(self, subject: str, value: dict[str, str] | str) -> None:
        """Record the owners of a package, or the docs checksum of a release."""
        with suppress(OSError):
            self._path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            with open(self._path, "ab", opener=lambda path, how: os.open(path, how, 0o600)) as file:
                file.write(msgspec.json.encode((time.time(), subject, value)) + b"\n")

    def delete(self) -> None:
        """Delete the file."""
        with suppress(OSError):
            self._path.unlink()
