"""Permanent deletion in versioned buckets, where a plain delete only adds a delete marker."""

from __future__ import annotations

from typing import Any

from hexhub.errors import CannotStart
from hexhub.storage.s3.client import delete_object, error_code
from hexhub.storage.s3.retries import PERMANENT_ERRORS

LOCKED = frozenset({"InvalidRequest", "ObjectLocked"})
"""The error codes for a version under Object Lock. Amazon S3 returns AccessDenied instead."""


def is_delete_marker(error: Exception) -> bool:
    """Whether a 404 response was caused by a delete marker."""
    response = getattr(error, "response", None) or {}
    headers = response.get("ResponseMetadata", {}).get("HTTPHeaders", {})
    return str(headers.get("x-amz-delete-marker", "")).lower() == "true"


async def reports_versioning(client: Any, bucket: str) -> bool:
    """Whether the bucket reports that versioning is enabled.

    False after any error: the permission is optional, and some services lack the operation.
    """
    try:
        return bool((await client.get_bucket_versioning(Bucket=bucket)).get("Status") == "Enabled")
    except Exception:
        return False


async def erase_versions(client: Any, bucket: str, key: str) -> None:
    """Delete every version and delete marker of a key.

    Raises CannotStart if permission is denied or a version is locked. Other client errors propagate.
    """
    start: dict[str, str] = {}
    try:
        while True:
            page = await client.list_object_versions(Bucket=bucket, Prefix=key, **start)
            for item in (*page.get("Versions", ()), *page.get("DeleteMarkers", ())):
                if item["Key"] == key:
                    await delete_object(client, Bucket=bucket, Key=key, VersionId=item["VersionId"])
            if not page.get("IsTruncated"):
                return
            start = {
                "KeyMarker": page["NextKeyMarker"],
                "VersionIdMarker": page["NextVersionIdMarker"],
            }
    except Exception as error:
        if error_code(error) in LOCKED:
            raise CannotStart(
                f"Object Lock protects a version of {key} in the bucket {bucket}: it can be deleted "
                "after its retention period or legal hold ends"
            ) from None
        if error_code(error) not in PERMANENT_ERRORS:
            raise
        raise CannotStart(
            f"the bucket {bucket} keeps older versions of removed objects, and they cannot be "
            "deleted: allow s3:ListBucketVersions and s3:DeleteObjectVersion, and check whether "
            "Object Lock protects them"
        ) from None
