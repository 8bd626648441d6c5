"""Settings for a hub with S3 storage."""

from __future__ import annotations

from typing import Any

from tests.hexhub.storage import buckets


def settings(address: str, bucket: str, kind: str = "s3") -> dict[str, Any]:
    host, _, port = address.removeprefix("http://").partition(":")
    return {
        "storage_type": kind,
        "s3_bucket": bucket,
        "s3_bucket_path": "hub",
        "aws_s3_host": host,
        "aws_s3_port": port,
        "aws_s3_scheme": "http",
        "aws_s3_path_style": "true",
        "aws_access_key_id": buckets.KEYS["access_key_id"],
        "aws_secret_access_key": buckets.KEYS["secret_access_key"],
    }
