"""Tables for the mirror cache."""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Record
from hexhub.schema.base import Value, schema


class RetainedFlags(Value, kw_only=True):
    """The advisories and security retirements that a package's registry entry stopped listing.

    `entry` is a zlib-compressed registry payload. It applies until the upstream confirms the
    registry entry at or after `until`.
    """

    entry: bytes
    until: datetime


@schema.table("kept", key=("path",))
class CachedFile(Record, kw_only=True):
    """A verified, cached copy of an upstream file. `checksum` identifies it in storage.

    `path` is relative to the upstream repository, or starts with `installs/` or `api/`. In the
    table, it starts with `~UPSTREAM/` for any upstream except `hexpm`.
    `fetched_at` is when this content was downloaded. For a tarball, `removed_at` is when its
    release disappeared from the upstream registry. For a package, `confirmed_at` is when the
    upstream confirmed this content after its releases could no longer be replaced.
    For an imported file, `validated_at` is when the exporting hub last validated it, by that hub's
    clock. `flags` is a copy of a package's advisories and security retirements in the format of
    `RetainedFlags.entry`, so that the next entry can be compared while storage is unavailable.
    """

    path: str
    checksum: bytes
    size: int
    upstream: str
    etag: str | None = None
    fetched_at: datetime
    removed_at: datetime | None = None
    confirmed_at: datetime | None = None
    validated_at: datetime | None = None
    retained: RetainedFlags | None = None
    flags: bytes | None = None


@schema.table("kept_uses", key=("path",))
class CachedFileUse(Record, kw_only=True):
    """When a cached file was last requested, to the hour. A row of its own, as in `key_uses`."""

    path: str
    used_at: datetime


@schema.table("upstream_removals", key=("upstream", "package", "version"))
class UpstreamRemoval(Record, kw_only=True):
    """A release that an upstream once listed, and no longer listed at `confirmed_at`.

    A registry file that was validated later and lists the release takes precedence. `checksum` is
    the tarball's, from a signed registry file that was validated at `listed_at`.
    """

    upstream: str
    package: str
    version: str
    confirmed_at: datetime
    checksum: bytes | None = None
    listed_at: datetime | None = None


@schema.table("upstreams", key=("name",))
class NamedUpstream(Record, kw_only=True):
    """A vendor repository or hex.pm organization, mirrored for those who can read `organization`.

    `name` is the repository name in its signed files. `auth_key` is the encrypted value of the
    Authorization header, and `key_from` its source in hub.yaml. `packages` names packages that the
    upstream has, in case it publishes no lists.
    """

    name: str
    url: str
    organization: str
    public_key: str
    auth_key: bytes | None = None
    key_from: dict[str, str] = msgspec.field(default_factory=dict)
    packages: tuple[str, ...] = ()
    created_at: datetime
