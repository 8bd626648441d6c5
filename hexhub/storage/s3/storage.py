"""S3 storage. Objects are stored at `PREFIX/ab/abcd…` by hex checksum, and streamed."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import AsyncExitStack, aclosing, suppress
from datetime import UTC, datetime, timedelta
from typing import Any, Self

from hexhub.clock import SYSTEM_CLOCK, Clock
from hexhub.errors import CannotStart, NotFound, Unavailable
from hexhub.storage import Spooled
from hexhub.storage.damage import Damage
from hexhub.storage.disk.local import MARKERS, OBJECT_NAME
from hexhub.storage.guard import Guard
from hexhub.storage.s3 import uploads
from hexhub.storage.s3.client import (
    MISSING,
    Bucket,
    delete_object,
    error_code,
    is_rejection,
    new_client,
)
from hexhub.storage.s3.connection import Connection
from hexhub.storage.s3.downloads import CHUNK, S3Blob
from hexhub.storage.s3.retries import PERMANENT_ERRORS
from hexhub.storage.s3.versions import is_delete_marker, reports_versioning

UPLOADS = 4
"""The maximum number of concurrent uploads. With the part size, it limits their memory use."""
PROBE_INTERVAL_S = 3.0
LISTING_INTERVAL_S = 15.0
"""How often the probe is a listing, which Amazon S3 bills at twelve times the price of HEAD."""
REUPLOAD_AFTER = timedelta(minutes=30)
"""An older object is uploaded again, which restarts its garbage collection grace period."""
URL_LIFETIME_S = 300
DELETE_BATCH_SIZE = 100
"""A sweep checks ownership again after this many objects."""
WRITE_PROBE = "write-probe"
UNUSED_CHECKSUM = bytes(32)
"""A checksum that no object has."""


class ReadOnlyBucket(CannotStart):
    """The credentials can read the bucket, but not write to it."""


class S3Storage:
    """Stores objects in a bucket. Create it with `await S3Storage.connect(bucket)`."""

    _connection_type = Connection

    def __init__(self, bucket: Bucket, client: Any, stack: AsyncExitStack, clock: Clock) -> None:
        self.clock = clock
        self.connection = self._connection_type(bucket, client)
        self._stack = stack
        self.damage = Damage()
        self.guard = Guard()
        self._listing_due_at = 0.0
        self._uploads = asyncio.Semaphore(UPLOADS)
        self.bucket_name = bucket.name
        self.probe_name = WRITE_PROBE
        """A name per member: Google Cloud Storage allows one write per second and object."""
        self.may_sweep: Callable[[int], bool] = lambda applied: True
        """Whether garbage collection is safe for references read at a given log index."""
        self.redirects = False
        """Whether `redirect` returns presigned URLs."""
        self.removes_for_good = True
        """False if `check` found that old object versions cannot be deleted."""
        self.behind = 0
        self._probed_at = float("-inf")

    @classmethod
    async def connect(cls, bucket: Bucket, clock: Clock = SYSTEM_CLOCK) -> Self:
        """Create the client, without sending a request."""
        stack = AsyncExitStack()
        client = await stack.enter_async_context(new_client(bucket, clock.timings.s3_connect_s))
        return cls(bucket, client, stack, clock)

    async def check(self) -> None:
        """Verify the required permissions: write, read, delete and list.

        Raises CannotStart for a configuration error, Unavailable for a transient one.
        """
        connection = self.connection
        key = self._key_of(f"check-{hashlib.sha256(str(id(self)).encode()).hexdigest()[:12]}")
        where = f"bucket {self.bucket_name}" + (
            f" at {connection.bucket.endpoint}" if connection.bucket.endpoint else ""
        )
        step = "write to"
        try:
            await connection.put_key(key, b"hexhub")
            step = "read from"
            await (await connection.client.get_object(**connection.locate(key)))["Body"].read()
            step = "delete from"
            deleted = await delete_object(connection.client, **connection.locate(key))
            step = "list"
            await self._check_listing()
        except Exception as error:
            if connection.record_error(error) is error:
                raise
            reason = f"{connection.last_diagnosis} ({connection.last_error})"
            is_denied = step == "write to" and connection.last_error in ("403", "AccessDenied")
            if is_denied and await self._is_readable():
                connection.write_failed = True
                raise ReadOnlyBucket(f"cannot {step} {where}: {reason}") from None
            if connection.last_error in PERMANENT_ERRORS:
                raise CannotStart(f"cannot {step} {where}: {reason}") from None
            # Reads can succeed on a server that rejects every write, and on one that is not S3.
            connection.write_failed |= step == "write to" and is_rejection(error)
            raise Unavailable(f"the {where} is unavailable: {reason}", 5) from error
        self.removes_for_good = True
        if deleted.get("DeleteMarker"):
            try:
                await connection.erase_versions(key)
            except CannotStart:
                self.removes_for_good = False
        elif await reports_versioning(connection.client, self.bucket_name):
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
            await self.connection.client.head_object(
                **self.connection.locate(self._key(UNUSED_CHECKSUM))
            )
        except Exception as error:
            code = error_code(error)
            if code in ("403", "AccessDenied"):
                raise CannotStart(
                    f"the credentials lack s3:ListBucket on the bucket {self.bucket_name}, "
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
            self.connection.write_failed = True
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
        self.connection.write_failed = False
        self.damage.mark_intact(spooled.checksum)

    async def keep(self, spooled: Spooled) -> None:
        """Store an object. The same as `put`, because this backend has no quorum."""
        await self.put(spooled)

    async def upload(self, spooled: Spooled, before: dict[str, Any] | None = None) -> None:
        """Upload without lookups or an ownership check. `before` is the key's HEAD response."""
        async with self._uploads:
            await uploads.upload(self.connection, self._key(spooled.checksum), spooled, before)

    # reading

    async def open(self, checksum: bytes) -> S3Blob:
        """Look up an object with HEAD and return a handle for reading it. Raises NotFound."""
        await self._fail_fast_during_outage()
        head = await self._head(checksum)
        if head is None:
            raise NotFound
        self.damage.mark_present(checksum)
        key, size = self._key(checksum), head["ContentLength"]
        return S3Blob(self.connection, key, checksum, size, self.damage, self.clock.timings)

    async def verify(self, checksum: bytes) -> int:
        """Download and hash an object, and return its size. Raises NotFound, Damaged."""
        blob = await self.open(checksum)
        async for _ in blob.chunks(0, blob.size):
            pass
        return blob.size

    async def redirect(self, checksum: bytes) -> str | None:
        """Return a five-minute presigned URL; None if redirects are off or the URL would fail."""
        if not self.redirects or self.connection.wrong_region or checksum in self.damage:
            return None
        url: str = await self.connection.client.generate_presigned_url(
            "get_object",
            Params=self.connection.locate(self._key(checksum)),
            ExpiresIn=URL_LIFETIME_S,
        )
        return url

    async def missing(self, checksums: Iterable[bytes]) -> list[bytes]:
        """Return the checksums that are not in the bucket."""
        return [each for each in checksums if await self._head(each) is None]

    async def names(self) -> AsyncGenerator[tuple[bytes, int, datetime]]:
        """Yield the checksum, size in bytes and modification time of every object."""
        async with aclosing(self.connection.list_keys(self._object_prefix)) as items:
            async for item in items:
                name = item["Key"].rpartition("/")[2]
                if OBJECT_NAME.fullmatch(name) and item["Key"] == self._key_of_name(name):
                    yield bytes.fromhex(name), item["Size"], item["LastModified"]

    async def is_empty(self) -> bool:
        """Whether the storage holds no objects. Ownership markers do not count."""
        async with aclosing(self.names()) as names:
            return await anext(names, None) is None

    async def etag(self, checksum: bytes) -> str | None:
        """Return an object's ETag without quotes; None if it is missing. Raises Unavailable."""
        head = await self._head(checksum)
        return str(head.get("ETag", "")).strip('"') if head is not None else None

    async def _head(self, checksum: bytes) -> dict[str, Any] | None:
        return await self.connection.head(self._key(checksum))

    # ownership markers

    async def list_markers(self) -> list[str]:
        """Return the names of the ownership markers."""
        names = await self.connection.list_names(self._marker_key(""))
        return [name for name in names if not name.startswith(WRITE_PROBE)]

    async def read_marker(self, name: str) -> bytes | None:
        """Return an ownership marker's content, or None if it does not exist."""
        return await self.connection.read_key(self._marker_key(name), CHUNK)

    async def write_marker(self, name: str, content: bytes) -> None:
        """Create or replace an ownership marker."""
        await self.connection.write_key(self._marker_key(name), content)

    async def delete_marker(self, name: str) -> None:
        """Delete an ownership marker, if it exists."""
        await self.connection.delete_key(self._marker_key(name))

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
                items = self.connection.list_keys(self._key(checksum))
                times = [item["LastModified"] async for item in items]
                if times and max(times) < oldest:
                    await self._delete(checksum)
                    deleted += 1
        return deleted

    async def _delete(self, checksum: bytes) -> dict[str, Any]:
        """Delete an object. A versioned bucket retains it as a noncurrent version."""
        deleted = await self.connection.delete_key(self._key(checksum))
        self.damage.discard(checksum)
        return deleted

    async def erase(self, checksum: bytes) -> None:
        """Delete an object and all its versions. Raises CannotStart if that is not permitted."""
        await self.guard.before_erase(checksum)
        key = self._key(checksum)
        try:
            await self.connection.client.head_object(**self.connection.locate(key))
        except Exception as error:
            if error_code(error) not in MISSING:
                raise self.connection.record_error(error) from error
            marked = is_delete_marker(error)  # deleting again would add another marker
        else:
            marked = bool((await self._delete(checksum)).get("DeleteMarker"))
        if marked:
            await self.connection.erase_versions(key)

    # probing

    async def writable(self) -> bool:
        """Probe the bucket at most every few seconds, so that recovery needs no client traffic."""
        now = self.clock.monotonic()
        if now - self._probed_at > PROBE_INTERVAL_S:
            self._probed_at = now
            with suppress(Unavailable):
                async with self.connection.time_limit(self.clock.timings.s3_probe_s):
                    await self._probe()
        # A past cause must not explain a later failure.
        self.connection.last_diagnosis = self.connection.diagnosis
        return not self.connection.is_failing

    async def probe_write(self) -> str:
        """Write a marker, and return why that failed, or an empty text. The caller limits the time.

        This does not affect `writable`, or a full bucket would make every idle member unready.
        """
        try:
            await self.connection.put_key(self._marker_key(self.probe_name), b"hexhub")
        except Exception as error:
            return str(self.connection.diagnose(error))
        return ""

    async def _fail_fast_during_outage(self) -> None:
        """After a failure, test the bucket briefly instead of waiting for all of the SDK's retries."""
        if self.connection.last_error is None:
            return
        async with self.connection.time_limit(self.clock.timings.s3_outage_wait_s):
            await self._head(UNUSED_CHECKSUM)

    async def _probe(self) -> None:
        connection = self.connection
        if connection.write_failed:  # a full or read-only bucket still serves reads
            await self.write_marker(self.probe_name, b"hexhub")
            connection.write_failed = connection.listing_failed = False
            return
        if self.clock.monotonic() < self._listing_due_at and connection.last_error is None:
            await self._head(UNUSED_CHECKSUM)
            return
        # HEAD returns no error code, and cannot distinguish a missing bucket from a missing key.
        try:
            await connection.request(self._list_nothing)
        except BaseException:  # including the probe's timeout
            connection.listing_failed = True
            raise
        connection.listing_failed = False
        self._listing_due_at = self.clock.monotonic() + LISTING_INTERVAL_S

    async def _list_nothing(self) -> None:
        await self.connection.client.list_objects_v2(
            Bucket=self.bucket_name, Prefix=self._key(UNUSED_CHECKSUM), MaxKeys=1
        )

    async def close(self) -> None:
        await self._stack.aclose()

    # keys

    @property
    def _object_prefix(self) -> str:
        return self._key_of("")

    def _key(self, checksum: bytes) -> str:
        return self._key_of_name(checksum.hex())

    def _key_of_name(self, name: str) -> str:
        return self._key_of(f"{name[:2]}/{name}")

    def _key_of(self, name: str) -> str:
        prefix = self.connection.bucket.prefix.strip("/")
        return f"{prefix}/{name}" if prefix else name
