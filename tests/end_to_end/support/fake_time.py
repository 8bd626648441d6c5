"""Changes a process's time of day with libfaketime."""

from __future__ import annotations

import glob
from pathlib import Path

from tests.programs import skip_or_fail


class Clock:
    """Shifts the wall clock of one process by an offset."""

    def __init__(self, file: Path) -> None:
        found = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        if not found:
            skip_or_fail("libfaketime is not installed")
        self._file = file
        self.set("+0")
        self.settings = {
            "LD_PRELOAD": found[0],
            "FAKETIME_TIMESTAMP_FILE": str(file),
            "FAKETIME_NO_CACHE": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_DONT_RESET": "1",
        }

    def set(self, offset: str) -> None:
        """`+2d`, `-3h`, `+0`."""
        new = self._file.with_name(self._file.name + ".new")
        new.write_text(offset + "\n")
        new.rename(self._file)
