"""S3 storage. Objects are stored at `PREFIX/ab/abcd…` by hex checksum, and streamed.

Uploads include Content-MD5, so that the server rejects corrupted data. Downloads are hashed, and
the last chunk is withheld until the checksum is verified.
"""

from __future__ import annotations

import asyncio
import base64
import hashlib
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Self, TypeVar

import structlog

from hexhub.clock import SYSTEM_CLOCK, Clock
from hexhub.errors import CannotStart, NotFound, Unavailable
from hexhub.storage import Spooled
from hexhub.storage.damage import Damage, Damaged
from hexhub.storage.disk.local import MARKERS, OBJECT_NAME
from hexhub.storage.guard import Guard
from hexhub.storage.s3.client import (
    MISSING,
    PERMANENT_ERRORS,
    Bucket,
    delete_object,
    error_code,
    is_rejection,
    new_client,
)
from hexhub.storage.s3.diagnosis import (
    REGION_ERRORS,
    STORAGE_SETTINGS,
    Diagnosis,
    diagnose,
    is_head_response,
)
from hexhub.storage.s3.versions import erase_versions, is_delete_marker, reports_versioning

__all__ = ["Archived", "Bucket", "ReadOnlyBucket", "S3Blob", "S3Storage"]

T = TypeVar("T")

CHUNK = 1 << 20
PART = 8 << 20
"""The part size. Larger objects use multipart uploads."""
UPLOADS = 4
"""The maximum number of concurrent uploads. With PART, it limits their memory use."""
READ_TRIES = 4
PROGRESS_MIN = 16 * 1024
"""A read that delivered this many bytes before it failed restarts the count of attempts."""
PROBE_INTERVAL_S = 3.0
LISTING_INTERVAL_S = 15.0
"""How often the probe is a listing, which Amazon S3 bills at twelve times the price of HEAD."""
REUPLOAD_AFTER = timedelta(minutes=30)
"""An older object is uploaded again, which restarts its garbage collection grace period."""
URL_LIFETIME_S = 300
DELETE_BATCH_SIZE = 100
"""A sweep checks ownership again after this many objects."""
LIST_PAGE_SIZE = 250
"""The SDK parses each page on the event loop."""
WRITE_PROBE = "write-probe"
UNUSED_CHECKSUM = bytes(32)
"""A checksum that no object has."""


class Archived(Unavailable):
    """An object is in an archive storage class. The bucket itself is available."""


class ReadOnlyBucket(CannotStart):
    """The credentials can read the bucket, but not write to it."""


class S3Blob:
    """An S3 object that existed when it was opened."""

    path: Path | None = None

    def __init__(self, storage: S3Storage, checksum: bytes, size: int) -> None:
        self.size = size
        self._storage = storage
        self._checksum = checksum

    async def read(self) -> bytes:
        """Read the whole object into memory. Use only for small objects."""
        return b"".join([chunk async for chunk in self.chunks(0, self.size)])

    async def chunks(self, start: int, end: int) -> AsyncIterator[bytes]:
        """Stream [start, end). A corrupt full read raises Damaged before the last chunk."""
        whole = (start, end) == (0, self.size)
        if not whole and self._storage.damage.is_corrupt(self._checksum):
            raise Damaged(f"{self._checksum.hex()} does not match its checksum")
        digest, held = hashlib.sha256(), b""
        async for chunk in self._storage.stream_range(self._checksum, start, end):
            if whole:
                digest.update(chunk)
                if held:
                    yield held
                held = chunk
            else:
                yield chunk
        if not whole:
            return
        if digest.digest() != self._checksum:
            self._storage.damage.record(self._checksum, "corrupt")
            raise Damaged(f"{self._checksum.hex()} does not match its checksum")
        self._storage.damage.mark_intact(self._checksum)
        if held:
            yield held


class S3Storage:
    """Stores objects in a bucket. Create it with `await S3Storage.connect(bucket)`."""

    _setting_names = STORAGE_SETTINGS

    def __init__(self, bucket: Bucket, client: Any, stack: AsyncExitStack, clock: Clock) -> None:
        self.clock = clock
        self._bucket = bucket
        self._client = client
        self._stack = stack
        self.damage = Damage()
        self.guard = Guard()
        self._write_failed = False
        self._listing_failed = False
        self._listing_due_at = 0.0
        self._uploads = asyncio.Semaphore(UPLOADS)
        self.bucket_name = bucket.name
        self.probe_name = WRITE_PROBE
        """Each member has its own: Google Cloud Storage allows one write per second and object."""
        self.may_sweep: Callable[[int], bool] = lambda applied: True
        """Whether garbage collection is safe for references read at a given log index."""
        self.redirects = False
        """Whether `redirect` returns presigned URLs."""
        self.removes_for_good = True
        """False if `check` found that old object versions cannot be deleted."""
        self.wrong_region = False
        """Whether the SDK had to correct the region. It does not do so for presigned URLs."""
        self.behind = 0
        self._looked_at = float("-inf")
        self.last_error: str | None = None
        """The error of the last request; None if it succeeded."""
        self._diagnosis: Diagnosis | None = None
        self._attempt_diagnosis: Diagnosis | None = None

    @classmethod
    async def connect(cls, bucket: Bucket, clock: Clock = SYSTEM_CLOCK) -> Self:
        """Create the client, without sending a request."""
        stack = AsyncExitStack()
        client = await stack.enter_async_context(new_client(bucket, clock.timings.s3_connect_s))
        storage = cls(bucket, client, stack, clock)
        client.meta.events.register("needs-retry.s3", storage._record_attempt)
        return storage

    @property
    def diagnosis(self) -> Diagnosis | None:
        """Why the bucket does not accept writes; None if it does. Safe to show to any caller."""
        return self._diagnosis if self._failing else None

    @property
    def _failing(self) -> bool:
        return self.last_error is not None or self._write_failed or self._listing_failed

    async def check(self) -> None:
        """Verify the required permissions: write, read, delete and list.

        Raises CannotStart for a configuration error, Unavailable for a transient one.
        """
        key = self._key_of(f"check-{hashlib.sha256(str(id(self)).encode()).hexdigest()[:12]}")
        where = f"bucket {self._bucket.name}" + (
            f" at {self._bucket.endpoint}" if self._bucket.endpoint else ""
        )
        step = "write to"
        try:
            await self._put_key(key, b"hexhub")
            step = "read from"
            await (await self._client.get_object(**self._named(key)))["Body"].read()
            step = "delete from"
            deleted = await delete_object(self._client, **self._named(key))
            step = "list"
            await self._check_listing()
        except Exception as error:
            if self._error(error) is error:
                raise
            reason = f"{self._diagnosis} ({self.last_error})"
            is_denied = step == "write to" and self.last_error in ("403", "AccessDenied")
            if is_denied and await self._is_readable():
                self._write_failed = True
                raise ReadOnlyBucket(f"cannot {step} {where}: {reason}") from None
            if self.last_error in PERMANENT_ERRORS:
                raise CannotStart(f"cannot {step} {where}: {reason}") from None
            # Reads can succeed on a server that rejects every write, and on one that is not S3.
            self._write_failed |= step == "write to" and is_rejection(error)
            raise Unavailable(f"the {where} is unavailable: {reason}", 5) from error
        self.removes_for_good = True
        if deleted.get("DeleteMarker"):
            try:
                await self._erase_versions(key)
            except CannotStart:
                self.removes_for_good = False
        elif await reports_versioning(self._client, self._bucket.name):
            # Google Cloud Storage has no delete markers, so `erase` leaves its versions.
            self.removes_for_good = False

    async def _is_readable(self) -> bool:
        try:
            await self._check_listing()
        except Exception:
            return False
        return True

    async def _check_listing(self) -> None:
        """Check that listing works, and that HEAD on a missing key returns 404 rather than 403."""
        try:
            await self._list_nothing()
            await self._client.head_object(**self._named(self._key(UNUSED_CHECKSUM)))
        except Exception as error:
            code = error_code(error)
            if code in ("403", "AccessDenied"):
                raise CannotStart(
                    f"the credentials lack s3:ListBucket on the bucket {self._bucket.name}, "
                    "without which nothing can be published: grant it to AWS_ACCESS_KEY_ID, or to "
                    "the role"
                ) from None
            if code not in MISSING:
                raise

    @property
    def damaged(self) -> int:
        """The number of damaged objects that have not been repaired."""
        return len(self.damage)

    @property
    def repaired(self) -> int:
        """The number of objects repaired since this node started."""
        return self.damage.repaired

    # writing

    async def put(self, spooled: Spooled) -> None:
        """Upload an object. The spooled file is left for the spool to delete."""
        try:
            await self._fail_fast_during_outage()
            await self.guard.before_write(spooled.checksum)
            await self._put(spooled)
        except Unavailable:
            self._write_failed = True
            raise

    async def _put(self, spooled: Spooled) -> None:
        head = await self._head(spooled.checksum)
        if (
            head is not None
            and head["ContentLength"] == spooled.size
            and datetime.now(UTC) - head["LastModified"] < REUPLOAD_AFTER  # noqa: TID251 - S3's clock
            and spooled.checksum not in self.damage
        ):
            return
        await self.upload(spooled, head)
        head = await self._head(spooled.checksum)
        if head is None or head["ContentLength"] != spooled.size:
            raise Unavailable(
                "the uploaded object is missing from the bucket or has the wrong size"
            )
        self._write_failed = False
        self.damage.mark_intact(spooled.checksum)

    async def keep(self, spooled: Spooled) -> None:
        """Store an object. The same as `put`, because this backend has no quorum."""
        await self.put(spooled)

    async def upload(self, spooled: Spooled, before: dict[str, Any] | None = None) -> None:
        """Upload without lookups or an ownership check. `before` is the key's HEAD response."""
        async with self._uploads:
            if spooled.size <= PART:
                await self._put_whole(spooled)
            else:
                await self._put_parts(spooled, before)

    async def _put_whole(self, spooled: Spooled) -> None:
        body = await asyncio.to_thread(spooled.read)
        await self._request(
            lambda: self._client.put_object(
                **self._named(self._key(spooled.checksum)),
                Body=body,
                ContentMD5=_md5(body),
                ContentType="application/octet-stream",
                **self._encryption(),
            )
        )

    async def _put_parts(self, spooled: Spooled, before: dict[str, Any] | None) -> None:
        """Run a multipart upload. `before` is the key's previous HEAD response."""
        named = self._named(self._key(spooled.checksum))
        begun = await self._request(
            lambda: self._client.create_multipart_upload(
                **named, ContentType="application/octet-stream", **self._encryption()
            )
        )
        upload = {**named, "UploadId": begun["UploadId"]}
        try:
            parts = []
            for number, start in enumerate(range(0, spooled.size, PART), start=1):
                body = await asyncio.to_thread(_slice, spooled.path, start, PART)
                done = await self._request(self._part(upload, number, body))
                parts.append({"ETag": done["ETag"], "PartNumber": number})
            try:
                await self._request(
                    lambda: self._client.complete_multipart_upload(
                        **upload, MultipartUpload={"Parts": parts}
                    )
                )
            except Unavailable:
                # If the response was lost, the SDK's retry fails although the upload completed.
                if not await self._is_new(spooled, before):
                    raise
        except BaseException:
            # Incomplete parts are billed. If the abort fails, a lifecycle rule must remove them.
            await asyncio.shield(self._abort(upload))
            raise

    async def _is_new(self, spooled: Spooled, before: dict[str, Any] | None) -> bool:
        """Whether the object has the expected size and was modified since `before`."""
        head = await self._head(spooled.checksum)
        return (
            head is not None
            and head["ContentLength"] == spooled.size
            and (before is None or head["LastModified"] != before["LastModified"])
        )

    def _part(
        self, upload: dict[str, Any], number: int, body: bytes
    ) -> Callable[[], Awaitable[Any]]:
        return lambda: self._client.upload_part(
            **upload, PartNumber=number, Body=body, ContentMD5=_md5(body)
        )

    async def _abort(self, upload: dict[str, Any]) -> None:
        try:
            await self._client.abort_multipart_upload(**upload)
        except Exception as error:
            self.last_error = str(error)

    # reading

    async def open(self, checksum: bytes) -> S3Blob:
        """Look up an object with HEAD and return a handle for reading it. Raises NotFound."""
        await self._fail_fast_during_outage()
        head = await self._head(checksum)
        if head is None:
            raise NotFound
        self.damage.mark_present(checksum)
        return S3Blob(self, checksum, head["ContentLength"])

    async def verify(self, checksum: bytes) -> int:
        """Download and hash an object, and return its size. Raises NotFound, Damaged."""
        blob = await self.open(checksum)
        async for _ in blob.chunks(0, blob.size):
            pass
        return blob.size

    async def stream_range(self, checksum: bytes, start: int, end: int) -> AsyncIterator[bytes]:
        """Stream a byte range, resuming after connection failures. Raises Unavailable."""
        failed = 0
        while start < end:
            resumed_at = start
            try:
                found = await self._client.get_object(
                    **self._named(self._key(checksum)), Range=f"bytes={start}-{end - 1}"
                )
                async with found["Body"] as body:
                    async for chunk in body.iter_chunks(CHUNK):
                        if len(chunk) > end - start:
                            raise Damaged(f"{checksum.hex()} is longer than its reported size")
                        start += len(chunk)
                        yield chunk
                if start < end:
                    raise ConnectionError("the response was truncated")
            except (NotFound, Damaged, GeneratorExit, asyncio.CancelledError):
                raise
            except Exception as error:
                if error_code(error) in MISSING:
                    self.damage.record(checksum, "missing")
                    raise Damaged(f"{checksum.hex()} is missing from the bucket") from None
                self._raise_if_archived(error, self._key(checksum))
                failed = 1 if start - resumed_at >= PROGRESS_MIN else failed + 1
                if failed >= READ_TRIES or error_code(error) in PERMANENT_ERRORS:
                    raise self._error(error) from error
                await asyncio.sleep(self.clock.timings.s3_retry_s * 2**failed)
        self.last_error = None

    async def redirect(self, checksum: bytes) -> str | None:
        """Return a five-minute presigned URL; None if redirects are off or the URL would fail."""
        if not self.redirects or self.wrong_region or checksum in self.damage:
            return None
        url: str = await self._client.generate_presigned_url(
            "get_object",
            Params=self._named(self._key(checksum)),
            ExpiresIn=URL_LIFETIME_S,
        )
        return url

    async def missing(self, checksums: Iterable[bytes]) -> list[bytes]:
        """Return the checksums that are not in the bucket."""
        return [each for each in checksums if await self._head(each) is None]

    async def names(self) -> AsyncGenerator[tuple[bytes, int, datetime]]:
        """Yield the checksum, size in bytes and modification time of every object."""
        async with aclosing(self._list(self._object_prefix)) as items:
            async for item in items:
                name = item["Key"].rpartition("/")[2]
                if OBJECT_NAME.fullmatch(name) and item["Key"] == self._key_of_name(name):
                    yield bytes.fromhex(name), item["Size"], item["LastModified"]

    async def is_empty(self) -> bool:
        """Whether the storage holds no objects. Ownership markers do not count."""
        async with aclosing(self.names()) as names:
            return await anext(names, None) is None

    async def _list(self, prefix: str) -> AsyncGenerator[dict[str, Any]]:
        start: dict[str, str] = {}
        while True:
            page = await self._request(
                lambda start=start: self._client.list_objects_v2(  # type: ignore[misc]
                    Bucket=self._bucket.name, Prefix=prefix, MaxKeys=LIST_PAGE_SIZE, **start
                )
            )
            for item in page.get("Contents", ()):
                yield item
            if not page.get("IsTruncated"):
                return
            start = {"ContinuationToken": page["NextContinuationToken"]}

    # ownership markers

    async def list_markers(self) -> list[str]:
        """Return the names of the ownership markers."""
        prefix = self._marker_key("")
        names = [item["Key"].removeprefix(prefix) async for item in self._list(prefix)]
        return [name for name in names if not name.startswith(WRITE_PROBE)]

    async def read_marker(self, name: str) -> bytes | None:
        """Return an ownership marker's content, or None if it does not exist."""
        return await self._read_key(self._marker_key(name), CHUNK)

    async def write_marker(self, name: str, content: bytes) -> None:
        """Create or replace an ownership marker."""
        await self._write_key(self._marker_key(name), content)

    async def delete_marker(self, name: str) -> None:
        """Delete an ownership marker, if it exists."""
        await self._delete_key(self._marker_key(name))

    def _marker_key(self, name: str) -> str:
        return self._key_of(f"{MARKERS}/{name}")

    # deleting

    async def sweep(self, keep: Iterable[bytes], *, older_than_s: float, applied: int = 0) -> int:
        """Delete objects not in `keep` and older than `older_than_s`. Return the count."""
        if not self.may_sweep(applied):
            return 0
        referenced = set(keep)
        oldest = datetime.now(UTC) - timedelta(seconds=older_than_s)  # noqa: TID251 - S3's clock
        stale = [
            checksum
            async for checksum, _, moment in self.names()
            if checksum not in referenced and moment < oldest
        ]
        deleted = 0
        for start in range(0, len(stale), DELETE_BATCH_SIZE):
            await self.guard.before_sweep()
            for checksum in stale[start : start + DELETE_BATCH_SIZE]:
                # A large listing takes minutes, and the object may have been published again since.
                times = [item["LastModified"] async for item in self._list(self._key(checksum))]
                if times and max(times) < oldest:
                    await self._delete(checksum)
                    deleted += 1
        return deleted

    async def _delete(self, checksum: bytes) -> dict[str, Any]:
        """Delete an object. A versioned bucket retains it as a noncurrent version."""
        deleted = await self._delete_key(self._key(checksum))
        self.damage.discard(checksum)
        return deleted

    async def erase(self, checksum: bytes) -> None:
        """Delete an object and all its versions. Raises CannotStart if that is not permitted."""
        await self.guard.before_erase(checksum)
        key = self._key(checksum)
        try:
            await self._client.head_object(**self._named(key))
        except Exception as error:
            if error_code(error) not in MISSING:
                raise self._error(error) from error
            marked = is_delete_marker(error)  # deleting again would add another marker
        else:
            marked = bool((await self._delete(checksum)).get("DeleteMarker"))
        if marked:
            await self._erase_versions(key)

    async def writable(self) -> bool:
        """Probe the bucket at most every few seconds, so that recovery needs no client traffic."""
        now = self.clock.monotonic()
        if now - self._looked_at > PROBE_INTERVAL_S:
            self._looked_at = now
            with suppress(Unavailable):
                async with self._time_limit(self.clock.timings.s3_probe_s):
                    await self._probe()
        self._diagnosis = self.diagnosis  # a past cause must not explain a later failure
        return not self._failing

    async def probe_write(self) -> str:
        """Write a marker, and return why that failed, or an empty text. The caller limits the time.

        This does not affect `writable`, or a full bucket would make every idle member unready.
        """
        try:
            await self._put_key(self._marker_key(self.probe_name), b"hexhub")
        except Exception as error:
            return str(self._diagnose(error))
        return ""

    async def _fail_fast_during_outage(self) -> None:
        """After a failure, test the bucket briefly instead of waiting for all of the SDK's retries."""
        if self.last_error is None:
            return
        async with self._time_limit(self.clock.timings.s3_outage_wait_s):
            await self._head(UNUSED_CHECKSUM)

    @asynccontextmanager
    async def _time_limit(self, seconds: float) -> AsyncIterator[None]:
        """Raise Unavailable after `seconds`. The SDK may still be retrying a specific failure."""
        self._attempt_diagnosis = None
        try:
            async with asyncio.timeout(seconds):
                yield
        except TimeoutError as error:
            unavailable = self._error(error)
            self._diagnosis = self._attempt_diagnosis or self._diagnosis
            raise unavailable from error

    def _record_attempt(
        self, caught_exception: Exception | None, response: Any, **_: object
    ) -> None:
        """The SDK calls this after each attempt of a request."""
        if response and response[1].get("Error", {}).get("Code") in REGION_ERRORS:
            self.wrong_region = True
        self._attempt_diagnosis = self._diagnose(caught_exception) if caught_exception else None

    def _diagnose(self, error: Exception) -> Diagnosis:
        return diagnose(error, self._bucket, self._setting_names)

    async def _probe(self) -> None:
        if self._write_failed:  # a full or read-only bucket still answers reads
            await self.write_marker(self.probe_name, b"hexhub")
            self._write_failed = self._listing_failed = False
            return
        if self.clock.monotonic() < self._listing_due_at and self.last_error is None:
            await self._head(UNUSED_CHECKSUM)
            return
        # HEAD returns no error code, and cannot distinguish a missing bucket from a missing key.
        try:
            await self._request(self._list_nothing)
        except BaseException:  # including the probe's timeout
            self._listing_failed = True
            raise
        self._listing_failed = False
        self._listing_due_at = self.clock.monotonic() + LISTING_INTERVAL_S

    async def _list_nothing(self) -> None:
        await self._client.list_objects_v2(
            Bucket=self._bucket.name, Prefix=self._key(UNUSED_CHECKSUM), MaxKeys=1
        )

    async def close(self) -> None:
        await self._stack.aclose()

    # request helpers

    async def _read_key(self, key: str, size_max: int) -> bytes | None:
        """Read a small key; None if it does not exist. An oversized one is returned as empty."""
        try:
            found = await self._client.get_object(**self._named(key))
            async with found["Body"] as body:
                return (
                    bytes(await body.read()) if found.get("ContentLength", 0) <= size_max else b""
                )
        except Exception as error:
            if error_code(error) in MISSING:
                return None
            self._raise_if_archived(error, key)
            raise self._error(error) from error

    def _raise_if_archived(self, error: Exception, key: str) -> None:
        if error_code(error) == "InvalidObjectState":
            message = (
                f"{key} is archived: restore it in the bucket, and remove the lifecycle rule that "
                "archives objects"
            )
            structlog.get_logger().warning("object is archived", bucket=self._bucket.name, key=key)
            raise Archived(message, 60) from None

    async def _write_key(self, key: str, content: bytes) -> None:
        await self._request(lambda: self._put_key(key, content))

    async def _put_key(self, key: str, content: bytes) -> None:
        """A bucket with Object Lock rejects an upload without Content-MD5."""
        await self._client.put_object(
            **self._named(key), Body=content, ContentMD5=_md5(content), **self._encryption()
        )

    async def _delete_key(self, key: str) -> dict[str, Any]:
        return await self._request(lambda: delete_object(self._client, **self._named(key)))

    async def etag(self, checksum: bytes) -> str | None:
        """Return an object's ETag without quotes; None if it is missing. Raises Unavailable."""
        head = await self._head(checksum)
        return str(head.get("ETag", "")).strip('"') if head is not None else None

    async def _head(self, checksum: bytes) -> dict[str, Any] | None:
        try:
            found: dict[str, Any] = await self._client.head_object(
                **self._named(self._key(checksum))
            )
        except Exception as error:
            if error_code(error) in MISSING:
                self.last_error = None
                return None
            raise self._error(error) from error
        self.last_error = None
        return found

    async def _request(self, request: Callable[[], Awaitable[T]]) -> T:
        try:
            result = await request()
        except Exception as error:
            raise self._error(error) from error
        self.last_error = None
        return result

    async def _erase_versions(self, key: str) -> None:
        try:
            await erase_versions(self._client, self._bucket.name, key)
        except CannotStart:
            raise
        except Exception as error:
            raise self._error(error) from error

    def _error(self, error: Exception) -> Exception:
        """Translate an SDK error. Only its code is used, because its text may contain secrets."""
        if isinstance(error, (NotFound, Unavailable, CannotStart)):
            return error
        if not (is_head_response(error) and self.diagnosis):  # retain the more specific one
            self._diagnosis = self._diagnose(error)
        self.last_error = error_code(error) or type(error).__name__
        return Unavailable(f"the bucket is unavailable ({self.last_error})", 5)

    @property
    def _prefix(self) -> str:
        prefix = self._bucket.prefix.strip("/")
        return f"{prefix}/" if prefix else ""

    @property
    def _object_prefix(self) -> str:
        return self._prefix

    def _key(self, checksum: bytes) -> str:
        return self._key_of_name(checksum.hex())

    def _key_of_name(self, name: str) -> str:
        return self._key_of(f"{name[:2]}/{name}")

    def _key_of(self, name: str) -> str:
        return self._prefix + name

    def _named(self, key: str) -> dict[str, Any]:
        return {"Bucket": self._bucket.name, "Key": key}

    def _encryption(self) -> dict[str, str]:
        if self._bucket.encryption == "none":
            return {}
        parameters = {"ServerSideEncryption": self._bucket.encryption}
        if self._bucket.kms_key and self._bucket.encryption == "aws:kms":
            parameters["SSEKMSKeyId"] = self._bucket.kms_key
        return parameters


def _md5(body: bytes) -> str:
    return base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()


def _slice(path: Path, start: int, size: int) -> bytes:
    with path.open("rb") as file:
        file.seek(start)
        return file.read(size)
