"""The index of a complete mirror's export, from which a later export omits the unchanged files."""

from __future__ import annotations

import base64
import hashlib
import json
from dataclasses import dataclass, field
from pathlib import Path

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.transfers import replacing
from hexhub.cli.framework.node import Failed

FORMAT = 1
SUFFIX = ".index"
DIGEST_SIZE = 8
SIZE_MAX = 64 << 20


def digest(path: str, sha256: str) -> bytes:
    """Identify a file and its content."""
    return hashlib.blake2b(f"{path} {sha256}".encode(), digest_size=DIGEST_SIZE).digest()


@dataclass(slots=True)
class ExportIndex:
    """`digests` identify the files that a hub has after this export and its predecessors."""

    id: str
    name: str
    digests: set[bytes] = field(default_factory=set)

    def write(self, target: Path) -> None:
        """Save the index. Raises OSError."""
        digests = base64.b64encode(b"".join(sorted(self.digests))).decode()
        value = {"format": FORMAT, "id": self.id, "name": self.name, "digests": digests}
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
        return ExportIndex(str(value["id"]), str(value["name"]), digests)
    except OSError as error:
        raise Failed(f"{path}: {error.strerror or error}; {advice}", ExitCode.USAGE) from None
    except (ValueError, TypeError, KeyError, RecursionError):
        raise Failed(f"{path} is not an export's index; {advice}", ExitCode.USAGE) from None
