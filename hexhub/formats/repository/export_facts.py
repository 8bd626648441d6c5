"""The format of `hexhub-export.json`: the security facts of an exported repository.

The registry beside it is a view for clients, in which a blocked, a removed and an unselected release
are all absent. An export without this file has format 1.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Annotated, Any, Literal, TypeAlias

import msgspec

from hexhub.errors import Malformed
from hexhub.formats.text import text_file

FORMAT = 2
CLOCK_SKEW_MAX = timedelta(days=1)
"""How far an export's dates may be ahead of the importing hub's clock."""
REASON_LENGTH_MAX = 1_000

State: TypeAlias = Literal["published", "removed", "expired"]
Text: TypeAlias = Annotated[str, msgspec.Meta(max_length=REASON_LENGTH_MAX)]


class ReleaseFact(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The state of a release on the exporting hub."""

    state: State = "published"
    checksum: Text | None = None
    """The tarball's SHA-256. Without it, the docs and the retirement are unknown too."""
    docs: Text | None = None
    """The SHA-256 of the docs archive."""
    retirement: tuple[Text, Text | None] | None = None
    """The reason and the message."""
    blocked: Text | None = None
    """Why the rules exclude its files from the export."""


class PackageFacts(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """All versions of a package. A version that was reverted or moved is absent."""

    exported_at: Annotated[datetime, msgspec.Meta(tz=True)]
    removed: bool = False
    releases: dict[str, ReleaseFact] = {}

    @property
    def is_published(self) -> bool:
        """Whether the exporting hub still has a release in this repository."""
        return any(each.state == "published" for each in self.releases.values())

    def of(self, version: str) -> ReleaseFact | None:
        """Return the state of a version."""
        return ReleaseFact(state="removed") if self.removed else self.releases.get(version)


class _Header(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    format: int


class ExportFacts(_Header, frozen=True, kw_only=True):
    """The whole file. `advisories` are OSV records."""

    packages: dict[str, PackageFacts]
    advisories: list[Any]
    is_complete: bool = False
    """Whether the export selected every release, instead of those in lock files."""
    versions_sha256: str | None = None
    """The checksum of the `versions` file of the same export."""


def decode(data: bytes) -> ExportFacts:
    """Parse the file. Raises Malformed."""
    text = text_file.decode(data)
    try:
        if (number := msgspec.json.decode(text, type=_Header).format) != FORMAT:
            raise Malformed(f"has format {number}, but this program reads {FORMAT}: upgrade HexHub")
        return msgspec.json.decode(text, type=ExportFacts)
    except (msgspec.DecodeError, RecursionError) as error:
        raise Malformed(f"is damaged ({error}): transfer the export again") from None
