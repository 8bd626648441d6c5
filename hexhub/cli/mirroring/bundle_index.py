"""The index of a complete mirror's export, from which a later export omits the unchanged files."""

from __future__ import annotations

import base64
import hashlib
import json
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.transfers import replacing
from hexhub.cli.framework.node import Failed
from hexhub.cli.mirroring import bundle
from hexhub.clock import SYSTEM_CLOCK

FORMAT = 1
SUFFIX = ".index"
DIGEST_SIZE = 8
SIZE_MAX = 64 << 20
REPEATS_MAX = 20
FULL_REPEAT_S = 24 * 3600
"""A later full export with the same name is a new start, not a repetition."""


def digest(path: str, sha256: str) -> bytes:
    """Identify a file and its content."""
    return hashlib.blake2b(f"{path} {sha256}".encode(), digest_size=DIGEST_SIZE).digest()


@dataclass(slots=True)
class ExportIndex:
    """`digests` identify the files that a hub has after this export and its predecessors.

    `repeats` are the IDs of earlier runs of the same command, for which the index is valid too.
    """

    id: str
    name: str
    digests: set[bytes] = field(default_factory=set)
    base_id: str | None = None
    repeats: list[str] = field(default_factory=list)

    def include_repeated(self, target: Path) -> None:
        """Omit the files that the run whose index is at `target` lacked: either may be imported."""
        with suppress(Failed, OSError):
            age_s, old = SYSTEM_CLOCK.timestamp() - target.stat().st_mtime, read(target)
            if old.base_id == self.base_id and (self.base_id or age_s < FULL_REPEAT_S):
                self.digests &= old.digests
                self.repeats = [old.id, *old.repeats][:REPEATS_MAX]

    def write(self, target: Path) -> None:
        """Save the index. Raises OSError."""
        digests = base64.b64encode(b"".join(sorted(self.digests))).decode()
        value = {"format": FORMAT, "id": self.id, "name": self.name, "digests": digests}
        # A 0.12.0 command continues in `export_format`.
        value |= {"export_format": bundle.FORMAT, "base_id": self.base_id, "repeats": self.repeats}
        with replacing(target, mode=0o666) as file:
            file.write(json.dumps(value).encode())


def path_of(export: str) -> Path:
    """Return the index of an export, given the name of either."""
    return Path(export.removesuffix(SUFFIX) + SUFFIX)


def read(path: Path) -> ExportIndex:
    """Load an index. Raises Failed."""
    advice = "name the .index file of an earlier export, or omit --since to export everything"
    try:
        with path.open("rb") as file:
            value = json.loads(file.read(SIZE_MAX))
        if value["format"] != FORMAT:
            raise Failed(f"{path} has an unsupported format; upgrade HexHub", ExitCode.USAGE)
        data = base64.b64decode(value["digests"], validate=True)
        digests = {data[at : at + DIGEST_SIZE] for at in range(0, len(data), DIGEST_SIZE)}
        more = value.get("base_id"), value.get("repeats", [])
        more = msgspec.convert(more, tuple[str | None, list[str]])
        return ExportIndex(str(value["id"]), str(value["name"]), digests, *more)
    except OSError as error:
        raise Failed(f"{path}: {error.strerror or error}; {advice}", ExitCode.USAGE) from None
    except (msgspec.ValidationError, ValueError, TypeError, KeyError, RecursionError):
        raise Failed(f"{path} is not an export's index; {advice}", ExitCode.USAGE) from None
