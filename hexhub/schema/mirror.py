"""Tables for the mirror cache."""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Record
from hexhub.schema.base import Value, schema


class RetainedFlags(Value, kw_only=True):
    """The flags that a package's registry entry stopped listing, in the format that 0.4.0 reads.

    `entry` is a zlib-compressed registry payload. It applies until the upstream confirms the
    registry entry at or after `until`.
    """

    entry: bytes
    until: datetime


class FileAdmission(Value, kw_only=True):
    """How a registry file was verified. A tarball has the admission of the entry with its checksum.

    `key` is the fingerprint of the upstream's RSA key, which only identifies an upstream with root
    keys. With `tls_only`, a release before 0.13.0 admitted the file because it arrived over HTTPS.
    """

    key: str
    tls_only: bool = False


class EntrySummary(Value, kw_only=True):
    """The parts of a registry entry that the signed lists can be compared with.

    `digest` covers its versions and retirements. The times are the earliest and the latest
    publication among the releases that have one.
    """

    digest: bytes
    first_at: datetime | None = None
    last_at: datetime | None = None
    has_undated: bool = False


@schema.table("kept", key=("path",))
class CachedFile(Record, kw_only=True):
    """A verified, cached copy of an upstream file. `checksum` identifies it in storage.

    `path` is relative to the upstream repository, or starts with `installs/` or `api/`. In the
    table, it starts with `~UPSTREAM/` for any upstream except `hexpm`.
    `fetched_at` is when this content was downloaded. For a tarball, `removed_at` is when its
    release disappeared from the upstream registry.
    For an imported file, `validated_at` is when the exporting hub last validated it, by that hub's
    clock. Only earlier releases write a package's `confirmed_at`, a later validation of this
    content, and `flags`, its own flags in the format of `RetainedFlags.entry`. Since
    `rejected_at`, the upstream has served only files that look older than this one. Since
    `contradicted_at`, it has listed the `contradicted` versions of this entry without serving them.
    Since `signature_failed_at`, its files have had no valid signature. Since `failure_reported_at`,
    an upstream hub has reported that failure of its own upstream. Unsigned files, and rows that a
    release before 0.7.0 wrote, have no `admission`.
    A file with `read_ahead_at` is *unrequested* until it has a `CachedFileUse`, so no write of this
    row can undo a request. Only 0.9.0 reads and sets `is_first_copy`.
    `is_fill` marks an unrequested file that only the complete mirror needs. The transaction that
    records a use clears it. An entry has a `summary`, unless it has advisories or precedes 0.10.0.
    `is_transferred` marks a file from a complete mirror's export, whose import is no request. With
    `read_ahead_at`, it replaces `is_fill` while the hub is offline.
    A registry file that the key chain verified has its `signer`, a key ID, and the `payload_hash`
    that its freshness headers sign.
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
    rejected_at: datetime | None = None
    contradicted: tuple[str, ...] = ()
    contradicted_at: datetime | None = None
    admission: FileAdmission | None = None
    signature_failed_at: datetime | None = None
    failure_reported_at: datetime | None = None
    read_ahead_at: datetime | None = None
    is_first_copy: bool = False
    is_fill: bool = False
    is_transferred: bool = False
    summary: EntrySummary | None = None
    signer: str | None = None
    payload_hash: bytes | None = None


@schema.table("kept_uses", key=("path",))
class CachedFileUse(Record, kw_only=True):
    """When a cached file was last requested, to the hour. A row of its own, as in `key_uses`."""

    path: str
    used_at: datetime


@schema.table("prefetched_files", key=("upstream", "package", "path"))
class PrefetchedFile(Record, kw_only=True):
    """Marks a tarball or docs archive that an operator prefetched.

    It has its own table, so that it outlasts an eviction and an older member's write of the file.
    """

    upstream: str
    package: str
    path: str


@schema.table("fill_failures", key=("package", "path"))
class FillFailure(Record, kw_only=True):
    """A listed file that the complete mirror has failed to cache `since` then."""

    package: str
    path: str
    reason: str
    since: datetime
    retry_at: datetime


@schema.table("mirror_transfers", key=("id",))
class MirrorTransfer(Record, kw_only=True):
    """An export of a complete mirror, of which this hub has `imported` the first batches.

    `name` is its file's name. It has only the changes since the export `base_id`, if any, or since
    one of `base_repeats`, the earlier runs of that export's command. `is_intact` is whether the
    files outside its batches arrived undamaged; None if no import has reported that. With
    `has_all_files`, it repeats those of its bases.
    """

    id: str
    name: str
    created_at: datetime
    batches: int
    imported: int = 0
    base_id: str | None = None
    base_name: str | None = None
    base_repeats: tuple[str, ...] = ()
    format: int = 3
    is_intact: bool | None = None
    has_all_files: bool = False


@schema.table("absent_files", key=("path",))
class AbsentFile(Record, kw_only=True):
    """Why a hub that imports transfers may lack a listed file.

    `lacked_at` is the time of the latest transfer that named it as the exporting hub's exception.
    """

    path: str
    lacked_at: datetime | None = None
    was_evicted: bool = False


@schema.table("discarded_fill", key=("id",))
class DiscardedFill(Record, kw_only=True):
    """The concatenated checksums of `is_fill` files whose rows were deleted together.

    They explain these unreferenced objects to the safety limit of garbage collection.
    """

    id: str
    checksums: bytes
    at: datetime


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


class ReleaseFlag(Value, kw_only=True):
    """An advisory or, without an `id`, a security retirement.

    `seen_at` is the latest validation of a registry entry that had it, and `dropped_at` the first
    later one of an entry that listed the release without it.
    """

    id: str | None = None
    text: str = ""
    html_url: str = ""
    api_url: str = ""
    severity: int | None = None
    cvss_score: float | None = None
    aliases: tuple[str, ...] = ()
    seen_at: datetime
    dropped_at: datetime | None = None


class ReleaseListing(Value, kw_only=True):
    """A release in a `versions` list that was first downloaded at `since`, and validated `at`."""

    listed: bool = True
    retired: bool = False
    has_advisories: bool = False
    since: datetime
    at: datetime


class ReleaseLicenses(Value, kw_only=True):
    """The licenses that the tarball with this checksum declares."""

    checksum: bytes
    declared: tuple[str, ...]
    read_at: datetime


@schema.table("release_facts", key=("upstream", "package", "version"))
class ReleaseFacts(Record, kw_only=True):
    """The evidence about an upstream release that must outlast the cached files.

    `entry_at` is the latest validation of a registry entry that listed the release. An administrator
    accepted the withdrawal of any flag that was last seen at or before `accepted_at`. A removal has
    its own table, which earlier releases read.
    """

    upstream: str
    package: str
    version: str
    entry_at: datetime | None = None
    flags: tuple[ReleaseFlag, ...] = ()
    listing: ReleaseListing | None = None
    licenses: ReleaseLicenses | None = None
    accepted_at: datetime | None = None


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
