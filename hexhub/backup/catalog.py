"""The names of scheduled backups, and the selection of one by time."""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from hexhub.errors import NotFound

STAMP = "%Y%m%dT%H%M%SZ"
INCOMPLETE = "-incomplete"
ARCHIVE_SUFFIX = ".tar.gz"
_STEM = re.compile(rf"hexhub-([0-9]{{8}}T[0-9]{{6}}Z)({INCOMPLETE})?")


@dataclass(frozen=True, order=True)
class Entry:
    """A listed backup. Incremental backups share their data, and so have no `size`."""

    at: datetime
    complete: bool
    name: str
    size: int | None = None

    def as_json(self) -> dict[str, object]:
        """The entry as `backup list` prints it."""
        return {
            "name": self.name,
            "created_at": self.at.isoformat(),
            "complete": self.complete,
            "bytes": self.size,
        }


def format_name(at: datetime, suffix: str, *, complete: bool) -> str:
    """The name of a backup from this time."""
    return f"hexhub-{at.astimezone(UTC).strftime(STAMP)}{'' if complete else INCOMPLETE}{suffix}"


def parse_name(name: str, suffix: str) -> Entry | None:
    """The backup with this name; None for every other name."""
    if name.endswith(suffix) and (match := _STEM.fullmatch(name.removesuffix(suffix))):
        with suppress(ValueError):
            return Entry(datetime.fromisoformat(match[1]), match[2] is None, name)
    return None


def list_directory(folder: Path) -> list[Entry]:
    """The scheduled backups in a directory, oldest first."""
    found = []
    for path in folder.iterdir() if folder.is_dir() else ():
        if entry := parse_name(path.name, ARCHIVE_SUFFIX):
            with suppress(FileNotFoundError):  # just pruned
                found.append(Entry(entry.at, entry.complete, entry.name, path.stat().st_size))
    return sorted(found)


def parse_time(text: str) -> datetime:
    """Parse an ISO 8601 date and time, in UTC unless it has an offset. Raises ValueError."""
    text = text.strip().upper()
    if text.endswith("UTC"):
        text = text.removesuffix("UTC").rstrip() + "Z"
    # A date alone could mean the start or the end of that day. Python reads 15.30 as 15:00:00.3.
    if re.match(r"[0-9-]{8,10}[T ][0-9]{2}(?!(:?[0-9]{2})?[.,])", text):
        with suppress(ValueError, OverflowError):
            moment = datetime.fromisoformat(text)
            return moment.astimezone(UTC) if moment.tzinfo else moment.replace(tzinfo=UTC)
    raise ValueError("must be a date and time, such as 2026-01-31T14:30Z or 2026-01-31T15:30+01:00")


def select(
    entries: Iterable[Entry], at: datetime | None, *, include_incomplete: bool
) -> tuple[Entry, int]:
    """The newest backup at or before `at`, and the number of skipped incomplete ones.

    Raises NotFound.
    """
    ordered = sorted(entries, reverse=True)
    candidates = [each for each in ordered if at is None or each.at <= at]
    for skipped, entry in enumerate(candidates):
        if entry.complete or include_incomplete:
            return entry, skipped
    if candidates:
        raise NotFound("only incomplete backups were found: add --include-incomplete to use one")
    if ordered and at is not None:
        raise NotFound(
            f"no backup was created at or before {at.isoformat()}: "
            f"the oldest is from {ordered[-1].at.isoformat()}"
        )
    raise NotFound("no backups were found: check the location")
