"""Sends requests to a bucket, and tracks whether and why the bucket is unavailable."""

from __future__ import annotations

import asyncio
import base64
import hashlib
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any, TypeVar

import structlog

from hexhub.errors import CannotStart, NotFound, Unavailable
from hexhub.storage.s3.client import MISSING, Bucket, delete_object, error_code
from hexhub.storage.s3.diagnosis import (
    REGION_ERRORS,
    STORAGE_SETTINGS,
    Diagnosis,
    diagnose,
    is_head_response,
)
from hexhub.storage.s3.versions import erase_versions

T = TypeVar("T")

LIST_PAGE_SIZE = 250
"""The SDK parses each page on the event loop."""


class Archived(Unavailable):
    """An object is in an archive storage class. The bucket itself is available."""


class Connection:
    """An SDK client, and the outcome of its latest requests."""

    _setting_names = STORAGE_SETTINGS

    def __init__(self, bucket: Bucket, client: Any) -> None:
        self.bucket, self.client = bucket, client
        self.write_failed = self.listing_failed = False
        self.wrong_region = False
        """Whether the SDK had to correct the region. It does not do so for presigned URLs."""
        self.last_error: str | None = None
        """The error of the last request; None if it succeeded."""
        self.last_diagnosis: Diagnosis | None = None
        self._attempt_diagnosis: Diagnosis | None = None
        client.meta.events.register("needs-retry.s3", self._record_attempt)

    @property
    def diagnosis(self) -> Diagnosis | None:
        """Why the bucket does not accept writes; None if it does. Safe to show to any caller."""
        return self.last_diagnosis if self.is_failing else None

    @property
    def is_failing(self) -> bool:
        return self.last_error is not None or self.write_failed or self.listing_failed

    async def request(self, request: Callable[[], Awaitable[T]]) -> T:
        try:
            result = await request()
        except Exception as error:
            raise self.record_error(error) from error
        self.last_error = None
        return result

    def record_error(self, error: Exception) -> Exception:
        """Return the exception for an SDK error. It omits the text, which may contain secrets."""
        if isinstance(error, (NotFound, Unavailable, CannotStart)):
            return error
        if not (is_head_response(error) and self.diagnosis):  # retain the more specific cause
            self.last_diagnosis = self.diagnose(error)
        self.last_error = error_code(error) or type(error).__name__
        return Unavailable(f"the bucket is unavailable ({self.last_error})", 5)

    @asynccontextmanager
    async def time_limit(self, seconds: float) -> AsyncIterator[None]:
        """Raise Unavailable after `seconds`. The SDK may still be retrying a specific failure."""
        self._attempt_diagnosis = None
        try:
            async with asyncio.timeout(seconds):
                yield
        except TimeoutError as error:
            unavailable = self.record_error(error)
            self.last_diagnosis = self._attempt_diagnosis or self.last_diagnosis
            raise unavailable from error

    def _record_attempt(
        self, caught_exception: Exception | None, response: Any, **_: object
    ) -> None:
        """The SDK calls this after each attempt of a request."""
        if response and response[1].get("Error", {}).get("Code") in REGION_ERRORS:
            self.wrong_region = True
        self._attempt_diagnosis = self.diagnose(caught_exception) if caught_exception else None

    def diagnose(self, error: Exception) -> Diagnosis:
        return diagnose(error, self.bucket, self._setting_names)

    async def head(self, key: str) -> dict[str, Any] | None:
        try:
            found: dict[str, Any] = await self.client.head_object(**self.locate(key))
        except Exception as error:
            if error_code(error) in MISSING:
                self.last_error = None
                return None
            raise self.record_error(error) from error
        self.last_error = None
        return found

    async def list_keys(self, prefix: str) -> AsyncGenerator[dict[str, Any]]:
        start: dict[str, str] = {}
        while True:
            page = await self.request(
                lambda start=start: self.client.list_objects_v2(  # type: ignore[misc]
                    Bucket=self.bucket.name, Prefix=prefix, MaxKeys=LIST_PAGE_SIZE, **start
                )
            )
            for item in page.get("Contents", ()):
                yield item
            if not page.get("IsTruncated"):
                return
            start = {"ContinuationToken": page["NextContinuationToken"]}

    async def list_names(self, prefix: str) -> list[str]:
        return [item["Key"].removeprefix(prefix) async for item in self.list_keys(prefix)]

    async def read_key(self, key: str, size_max: int) -> bytes | None:
        """Read a small key; None if it does not exist. An oversized one is returned as empty."""
        try:
            found = await self.client.get_object(**self.locate(key))
            async with found["Body"] as body:
                return (
                    bytes(await body.read()) if found.get("ContentLength", 0) <= size_max else b""
                )
        except Exception as error:
            if error_code(error) in MISSING:
                return None
            self.raise_if_archived(error, key)
            raise self.record_error(error) from error

    def raise_if_archived(self, error: Exception, key: str) -> None:
        if error_code(error) == "InvalidObjectState":
            message = (
                f"{key} is archived: restore it in the bucket, and remove the lifecycle rule that "
                "archives objects"
            )
            structlog.get_logger().warning("object is archived", bucket=self.bucket.name, key=key)
            raise Archived(message, 60) from None

    async def write_key(self, key: str, content: bytes) -> None:
        await self.request(lambda: self.put_key(key, content))

    async def put_key(self, key: str, content: bytes) -> None:
        """A bucket with Object Lock rejects an upload without Content-MD5."""
        await self.client.put_object(
            **self.locate(key), Body=content, ContentMD5=content_md5(content), **self.encryption()
        )

    async def delete_key(self, key: str) -> dict[str, Any]:
        return await self.request(lambda: delete_object(self.client, **self.locate(key)))

    async def erase_versions(self, key: str) -> None:
        try:
            await erase_versions(self.client, self.bucket.name, key)
        except CannotStart:
            raise
        except Exception as error:
            raise self.record_error(error) from error

    def locate(self, key: str) -> dict[str, Any]:
        return {"Bucket": self.bucket.name, "Key": key}

    def encryption(self) -> dict[str, str]:
        if self.bucket.encryption == "none":
            return {}
        parameters = {"ServerSideEncryption": self.bucket.encryption}
        if self.bucket.kms_key and self.bucket.encryption == "aws:kms":
            parameters["SSEKMSKeyId"] = self.bucket.kms_key
        return parameters


def content_md5(body: bytes) -> str:
    return base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
