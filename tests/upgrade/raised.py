"""Simulates the next release: this checkout, with each format number increased by one."""

from __future__ import annotations

import re
from pathlib import Path

from hexhub.schema import schema
from tests.support.source_copy import copy_source

NUMBERS = {
    "cluster/consensus/journal.py": r"^FORMAT = (\d+)$",
    "cluster/storage/log_entries.py": r"^VERSION = (\d+)$",
    "cluster/transport/handshake.py": r"^PROTOCOL: Final = (\d+)$",
    "hexhub/schema/base.py": r"^schema = Schema\(number=(\d+),",
    "hexhub/backup/__init__.py": r"^FORMAT = (\d+)$",
    "hexhub/cli/mirroring/bundle.py": r"^FORMAT = (\d+)$",
    "hexhub/formats/crypto/sealed.py": r"^SINCE = \{(.*)\}$",
}
"""The location of each format number."""


def raise_numbers(folder: Path) -> Path:
    """A copy of the program that writes every format one number higher."""
    copy_source(folder, "cluster", "hexhub")
    for path, number in NUMBERS.items():
        file = folder / path
        text, count = re.subn(number, _one_higher, file.read_text(), flags=re.MULTILINE)
        assert count == 1, f"{path} has no {number}"
        file.write_text(text)
    return folder


def _one_higher(found: re.Match[str]) -> str:
    line, number = found[0], found[1]
    if number.isdigit():
        return line.replace(number, str(int(number) + 1))
    newest = number.count(":") + 1
    return line.replace(number, f"{number}, {newest}: {schema.number + 1}")
