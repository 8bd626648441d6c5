"""Online, resumable migration of all objects from one storage to another.

Copies are read back from the target and compared. An existing object is verified too, if possible by
its ETag, so that a repeated run does not download a whole bucket.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from hexhub.errors import HubError, NotFound
from hexhub.storage import Storage
from hexhub.storage.copying.verified_copy import copy_object
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.s3.storage import S3Storage
from hexhub.storage.spool import Spool


@dataclass
class MigrationReport:
    """The result of a run; sizes in bytes, `failed` by hex checksum with the reason."""

    wanted: int = 0
    there: int = 0
    copied: int = 0
    copied_bytes: int = 0
    failed: dict[str, str] = field(default_factory=dict)
    corrupt: list[str] = field(default_factory=list)
    """Those of `failed` that are corrupt in the source, so that another run cannot copy them."""


async def migrate(
    source: Storage,
    target: LocalStorage | S3Storage,
    spool: Spool,
    progress: Callable[[MigrationReport], None],
    *,
    read_back: bool = True,
) -> MigrationReport:
    """Copy all objects. A failure is recorded in the report and does not stop the run."""
    names = sorted([each async for each in source.names()])
    report = MigrationReport(wanted=len(names))
    if isinstance(source, LocalStorage):
        report.failed |= await source.find_unreadable_folders()
    for checksum, size, _ in names:
        try:
            if await _is_present(source, target, checksum, size, verify=read_back):
                report.there += 1
            else:
                await copy_object(source, checksum, spool, target.put)
                if read_back:
                    await _read_back(target, checksum)
                report.copied += 1
                report.copied_bytes += size
        except (HubError, OSError) as error:
            report.failed[checksum.hex()] = str(error) or type(error).__name__
            if source.damage.is_corrupt(checksum):
                report.corrupt.append(checksum.hex())
        progress(report)
    return report


async def _is_present(
    source: Storage, target: LocalStorage | S3Storage, checksum: bytes, size: int, *, verify: bool
) -> bool:
    try:
        # A directory verifies a file when it is opened.
        in_doubt = (await target.open(checksum)).size != size
        if not in_doubt and verify and isinstance(target, S3Storage):
            in_doubt = not await _matches_etag(source, target, checksum)
        if in_doubt:
            await target.verify(checksum)  # the source may be the damaged one
    except (NotFound, Damaged):
        return False
    return True


async def _matches_etag(source: Storage, bucket: S3Storage, checksum: bytes) -> bool:
    """The ETag is the content's MD5, except after a multipart upload or with KMS encryption."""
    digest = hashlib.md5(usedforsecurity=False)
    try:
        blob = await source.open(checksum)
        async for chunk in blob.chunks(0, blob.size):
            digest.update(chunk)
    except (NotFound, Damaged):
        return False
    return await bucket.etag(checksum) == digest.hexdigest()


async def _read_back(target: LocalStorage | S3Storage, checksum: bytes) -> None:
    """Verify a new copy, and delete it if it is damaged."""
    try:
        await target.verify(checksum)
    except Damaged:
        with suppress(HubError, OSError):
            await target.erase(checksum)
        raise
