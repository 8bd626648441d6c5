"""Every setting of the bucket reaches it: name, prefix, host, port, scheme, style, keys, encryption."""

from __future__ import annotations

import hashlib
import os
from dataclasses import replace
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest

from hexhub.config import load
from hexhub.node.wiring import components
from hexhub.storage.s3.client import Bucket
from hexhub.storage.s3.storage import S3Storage
from hexhub.storage.s3.uploads import PART
from hexhub.storage.spool import Spool
from tests.hexhub.storage import buckets
from tests.hexhub.storage.object_io import put, read

KEYS = {"AWS_ACCESS_KEY_ID": "AKIAEXAMPLE", "AWS_SECRET_ACCESS_KEY": "example"}


def bucket_of(folder: Path, **environ: str) -> Bucket:
    given = {"STORAGE_TYPE": "s3", "S3_BUCKET": "hub", **KEYS, **environ}
    return components.bucket_of(load(given, checkout=folder))


def test_every_variable_of_the_bucket_is_used(tmp_path: Path) -> None:
    assert bucket_of(tmp_path) == Bucket(
        name="hub", access_key_id="AKIAEXAMPLE", secret_access_key="example"
    )
    assert bucket_of(
        tmp_path,
        S3_BUCKET_PATH="packages",
        AWS_REGION="eu-central-1",
        AWS_S3_HOST="minio.example.com",
        AWS_S3_PORT="9000",
        AWS_S3_SCHEME="http://",
        AWS_S3_PATH_STYLE="true",
        HEXHUB_S3_ENCRYPTION="aws:kms",
        HEXHUB_S3_KMS_KEY="key-1",
    ) == Bucket(
        name="hub",
        prefix="packages",
        region="eu-central-1",
        endpoint="http://minio.example.com:9000",
        path_style=True,
        access_key_id="AKIAEXAMPLE",
        secret_access_key="example",
        encryption="aws:kms",
        kms_key="key-1",
    )
    assert bucket_of(tmp_path, AWS_S3_HOST="::1").endpoint == "https://[::1]"


def test_a_session_token_is_used_only_with_its_own_access_keys(tmp_path: Path) -> None:
    assert bucket_of(tmp_path, AWS_SESSION_TOKEN="token").session_token == "token"
    own = {"HEXHUB_AWS_ACCESS_KEY_ID": "AKIAHUB", "HEXHUB_AWS_SECRET_ACCESS_KEY": "hub"}
    assert bucket_of(tmp_path, AWS_SESSION_TOKEN="token", **own).session_token is None
    assert bucket_of(tmp_path, HEXHUB_AWS_SESSION_TOKEN="t", **own).session_token == "t"


async def test_temporary_credentials_are_sent_whole(s3_server: str) -> None:
    bucket = replace(await buckets.make_bucket(s3_server), session_token="token-1")
    async with buckets.faulty(s3_server) as (address, faults):
        storage = await S3Storage.connect(replace(bucket, endpoint=address))
        await storage.check()
        storage.redirects = True
        signed = await storage.redirect(bytes(32))
        await storage.close()
    assert faults.tokens == {"token-1"}
    assert parse_qs(urlsplit(signed or "").query)["X-Amz-Security-Token"] == ["token-1"]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("environ", "address"),
    [
        ({}, "https://hub.s3.amazonaws.com/{key}"),
        ({"AWS_REGION": "eu-north-1"}, "https://hub.s3.eu-north-1.amazonaws.com/{key}"),
        ({"AWS_S3_PATH_STYLE": "true"}, "https://s3.amazonaws.com/hub/{key}"),
        (
            {"AWS_S3_HOST": "s3.example.com", "AWS_S3_PORT": "9000", "AWS_S3_SCHEME": "http"},
            "http://hub.s3.example.com:9000/{key}",
        ),
        (
            {"AWS_S3_HOST": "s3.example.com", "AWS_S3_PATH_STYLE": "true", "S3_BUCKET_PATH": "a/b"},
            "https://s3.example.com/hub/a/b/{key}",
        ),
    ],
)
async def test_object_urls_follow_the_host_style_and_prefix_settings(
    tmp_path: Path, environ: dict[str, str], address: str
) -> None:
    storage = await S3Storage.connect(bucket_of(tmp_path, **environ))
    checksum = hashlib.sha256(b"content").digest()
    assert await storage.redirect(checksum) is None
    storage.redirects = True
    signed = urlsplit(await storage.redirect(checksum) or "")
    await storage.close()
    before, after = address.split("{key}")
    seen = f"{signed.scheme}://{signed.netloc}{signed.path}"
    assert seen.startswith(before)
    assert seen.endswith(checksum.hex() + after)
    query = parse_qs(signed.query)
    assert query["X-Amz-Algorithm"] == ["AWS4-HMAC-SHA256"]  # what every bucket takes
    region = environ.get("AWS_REGION", "us-east-1")
    assert f"/{region}/s3/aws4_request" in query["X-Amz-Credential"][0]
    assert "example" not in signed.query.replace("AKIAEXAMPLE", "").replace("s3.example.com", "")


@pytest.mark.parametrize(
    ("encryption", "size"), [("AES256", 1000), ("aws:kms", 1000), ("aws:kms", PART + 1000)]
)
async def test_small_and_large_objects_use_the_configured_encryption(
    s3_server: str, tmp_path: Path, size: int, encryption: str
) -> None:
    bucket = await buckets.make_bucket(s3_server)
    kms_key = "key-1" if encryption == "aws:kms" else None
    storage = await S3Storage.connect(replace(bucket, encryption=encryption, kms_key=kms_key))
    body = os.urandom(size)
    checksum = await put(storage, Spool(tmp_path / "spool"), body)
    head = await storage._head(checksum)
    assert head is not None
    assert head["ServerSideEncryption"] == encryption
    if kms_key is not None:
        assert head["SSEKMSKeyId"].endswith(kms_key)
    assert await read(storage, checksum) == body
    await storage.close()


async def test_the_startup_check_needs_only_one_object_and_a_listing(s3_server: str) -> None:
    bucket = await buckets.make_bucket(s3_server)
    async with buckets.faulty(s3_server) as (address, faults):
        storage = await S3Storage.connect(replace(bucket, endpoint=address))
        await storage.check()
        await storage.close()
    # The last request queries the versioning state, and may be denied.
    assert [method for method, _ in faults.seen] == ["PUT", "GET", "DELETE", "GET", "HEAD", "GET"]
    (path,) = {path for _, path in faults.seen[:3]}
    assert path.startswith(f"/{bucket.name}/check-")
