"""Backup and restore: a point-in-time, checksummed archive of a hub.

`incremental/` stores each object once. A backup file is a gzipped tar, read as a stream:

    header.json        versions, origin, signing key fingerprint and encrypted keys (Header)
    secret             the root secret, encrypted with the passphrase; not with `--without-secrets`
    tables/META, tables/snap-….mdb     a snapshot of the tables
    objects/HEX        tarballs and docs by SHA-256; not with `--tables-only`
    manifest.json      SHA-256 and size of every other member (Manifest); written last, so that a
                       truncated archive is detected

No backup has the objects that only the complete mirror needs. A restore deletes their rows.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import datetime

import msgspec

from hexhub.errors import HubError
from hexhub.schema.empty_node import Contents, may_discard_backups

FORMAT = 1
HEADER, SECRET, MANIFEST = "header.json", "secret", "manifest.json"
TABLES, OBJECTS = "tables/", "objects/"
PART = ".part"
"""The suffix of an archive that is being written."""
MEMBER = re.compile(
    r"header\.json|secret|manifest\.json|tables/(?:META|snap-[0-9]+-[0-9a-f]+\.mdb)"
    r"|objects/[0-9a-f]{64}"
)
"""The only names that a backup may hold."""
SMALL_MAX = 64 << 20
"""The maximum size of a header or manifest, in bytes."""

Progress = Callable[[int], None]
"""Receives the size of each piece that was read or written."""


def ignore_progress(size: int) -> None:
    """The default progress callback."""


class InvalidBackup(HubError):
    """A backup is truncated, modified or invalid, or cannot be decrypted or restored."""


class Header(msgspec.Struct, frozen=True, kw_only=True):
    """Backup metadata. `keys` holds the encrypted signing and hashing keys by setting name."""

    format: int
    version: str
    created_at: datetime
    node: str
    cluster: str
    applied: int
    schema: int
    fingerprint: str
    secrets: str
    """`wrapped` by a passphrase, or `none`."""
    tables_only: bool
    keys: dict[str, bytes]
    epoch: int = 0
    """Raised by each takeover, after which `applied` may be lower than in earlier backups."""
    empty: bool | None = None
    """Whether the hub had no releases. Releases before 0.4.0 did not record this."""
    access: dict[str, str] | None = None
    """The node's access settings by name. Releases before 0.4.0 did not record them."""
    has_manual_rules: bool = False
    """Whether the hub had package rules that HEXHUB_APPLY would not restore."""
    has_keys: bool | None = None
    """Whether the hub had API keys. Releases before 0.8.0 did not record this."""

    def with_contents(self, contents: Contents) -> Header:
        """Return the header with the facts that were read from its backup's tables."""
        return msgspec.structs.replace(
            self,
            empty=not contents.has_releases,
            has_keys=contents.has_keys,
            has_manual_rules=contents.has_manual_rules,
        )

    @property
    def recovery(self) -> dict[str, str]:
        """What each kind of recovery needs besides this backup."""
        return {
            "hub": "passphrase" if self.secrets == "wrapped" else "root secret",
            "packages": "storage" if self.tables_only else "nothing",
        }

    def describe_recovery(self) -> str:
        """`recovery` as text."""
        storage = " and the hub's storage" * self.tables_only
        packages = "from the storage " * self.tables_only
        return (
            f"Restoring the hub needs the {self.recovery['hub']}{storage}. Without the "
            f"{self.recovery['hub']}, `hexhub backup extract` recovers the packages {packages}for a "
            "new hub."
        )

    @property
    def is_dispensable(self) -> bool:
        """See `may_discard_backups`."""
        contents = Contents(not self.empty, bool(self.has_keys), self.has_manual_rules)
        return may_discard_backups(contents)


class FileSum(msgspec.Struct, frozen=True):
    """Size in bytes and hex SHA-256 of one file in a backup."""

    size: int
    sha256: str


class Manifest(msgspec.Struct, frozen=True, kw_only=True):
    """The checksums of all other members, and of the unreadable objects in hex."""

    members: dict[str, FileSum]
    missing: tuple[str, ...] = ()
    omitted: tuple[str, ...] = ()
    """Cached mirror files, without which a backup is still complete."""
