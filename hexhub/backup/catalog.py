"""The names of scheduled backups, their order, and the selection of one."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import IntEnum
from pathlib import Path

from hexhub.backup import Header
from hexhub.errors import NotFound
from hexhub.formats.text.times import parse_utc
from hexhub.storage.ownership.ledger import FIRST_EPOCH

STAMP = "%Y%m%dT%H%M%SZ"
INCOMPLETE = "-incomplete"
ARCHIVE_SUFFIX = ".tar.gz"
MANIFESTS, MANIFEST_SUFFIX = "manifests/", ".json"
_STEM = re.compile(rf"hexhub-([0-9]{{8}}T[0-9]{{6}}Z)({INCOMPLETE})?")


@dataclass(frozen=True, order=True)
class Entry:
    """A listed backup. Incremental backups share their data, and so have no `size`."""

    at: datetime
    complete: bool
    name: str
    size: int | None = None
    tables_only: bool = False

    @property
    def is_incremental(self) -> bool:
        """Whether the name is that of a manifest."""
        return self.name.endswith(MANIFEST_SUFFIX)

    @property
    def path(self) -> str:
        """The file or key, relative to the destination."""
        return MANIFESTS + self.name if self.is_incremental else self.name

    def as_json(self) -> dict[str, object]:
        """The entry as `backup list` prints it."""
        return {
            "name": self.name,
            "created_at": self.at.isoformat(),
            "complete": self.complete,
            "bytes": self.size,
            "tables_only": self.tables_only,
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
    """The scheduled backups of both types in a directory, oldest first."""
    names = list_names(folder / MANIFESTS)
    found = [entry for name in names if (entry := parse_name(name, MANIFEST_SUFFIX))]
    for name in list_names(folder):
        if entry := parse_name(name, ARCHIVE_SUFFIX):
            with suppress(FileNotFoundError):  # just pruned
                found.append(Entry(entry.at, entry.complete, name, (folder / name).stat().st_size))
    return sorted(found)


def list_names(folder: Path) -> list[str]:
    """The names in a directory, which may not exist yet."""
    return [path.name for path in folder.iterdir()] if folder.is_dir() else []


def parse_time(text: str) -> datetime:
    """Parse an ISO 8601 date and time, in UTC unless it has an offset. Raises ValueError."""
    text = text.strip().upper()
    if text.endswith("UTC"):
        text = text.removesuffix("UTC").rstrip() + "Z"
    # A date alone could mean the start or the end of that day. Python reads 15.30 as 15:00:00.3.
    if re.match(r"[0-9-]{8,10}[T ][0-9]{2}(?!(:?[0-9]{2})?[.,])", text):
        with suppress(ValueError):
            return parse_utc(text)
    raise ValueError("must be a date and time, such as 2026-01-31T14:30Z or 2026-01-31T15:30+01:00")


class _Use(IntEnum):
    """The evidence that a hub is the real one. An operator may create a key on a replacement."""

    NONE = 0
    KEYS_OR_RULES = 1
    RELEASES_OR_TAKEOVER = 2


def _uses(headers: Mapping[Entry, Header | None]) -> dict[str, _Use]:
    uses: dict[str, _Use] = {}
    for header in filter(None, headers.values()):
        use = _Use.RELEASES_OR_TAKEOVER
        if header.empty and header.epoch <= FIRST_EPOCH:
            use = _Use.NONE if header.is_dispensable else _Use.KEYS_OR_RULES
        uses[header.cluster] = max(use, uses.get(header.cluster, use))
    return uses


def find_rival(headers: Mapping[Entry, Header | None], selected: Entry, owner: str) -> Entry | None:
    """The newest backup of another hub that may be the real one, instead of the selected one's."""
    uses, chosen = _uses(headers), headers[selected]
    if chosen is None or uses[chosen.cluster] is _Use.RELEASES_OR_TAKEOVER:
        return None
    rivals = (
        entry
        for entry, header in headers.items()
        if header and header.cluster != chosen.cluster
        if uses[header.cluster] >= uses[chosen.cluster] or header.cluster == owner
    )
    return max(rivals, default=None)


def order(headers: Mapping[Entry, Header | None], owner: str) -> list[Entry]:
    """Sort backups from the oldest data to the newest. An unreadable backup has no header.

    Clocks can be wrong, so the log index decides within one history. A restore or rollback starts
    another history with unrelated indexes: the owner's come last, and the others are in the order
    of their takeovers and then of their clocks. Before all that, `_Use` decides: an unused hub may
    own the directory into which an operator copied the real backups.
    """
    by_time = sorted(headers)
    latest = {header.cluster: each.at for each in by_time if (header := headers[each])}
    uses = _uses(headers)
    positions: dict[Entry, tuple[object, ...]] = {}
    highest: tuple[object, ...] = ()
    for entry in by_time:
        # An unreadable backup follows all that are dated before it, so it is not silently skipped.
        position = highest
        if header := headers[entry]:
            cluster = header.cluster
            history = (uses[cluster], cluster == owner, header.epoch, latest[cluster], cluster)
            position = (*history, header.applied)
        positions[entry], highest = position, max(highest, position)
    return sorted(by_time, key=positions.__getitem__)


def select(
    entries: Sequence[Entry], at: datetime | None, *, include_incomplete: bool
) -> tuple[Entry, int]:
    """The last of the ordered backups at or before `at`, and the number of skipped incomplete ones.

    Raises NotFound.
    """
    ordered = entries[::-1]
    candidates = [each for each in ordered if at is None or each.at <= at]
    usable = next((each for each in candidates if each.complete or each.is_incremental), None)
    for skipped, entry in enumerate(candidates):
        # If the objects did not fit, an earlier archive is better only if it has them.
        is_best = entry.tables_only and (usable is None or usable.tables_only)
        # Earlier incremental backups lack the same blobs, and an archive may be months old.
        if entry is usable or is_best or include_incomplete:
            return entry, skipped
    if candidates:
        raise NotFound("only incomplete backups were found: add --include-incomplete to use one")
    if ordered and at is not None:
        raise NotFound(
            f"no backup was created at or before {at.isoformat()}: "
            f"the oldest is from {min(ordered).at.isoformat()}"
        )
    raise NotFound("no backups were found: check the location")
