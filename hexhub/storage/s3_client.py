"""The client of an S3 server: where the bucket is, how it is asked, and what its refusals mean."""

from __future__ import annotations

import ssl
from dataclasses import dataclass, field
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from hexhub import trust_store
from hexhub.errors import CannotStart

TRIES = 5
CONNECT_S, READ_S = 3.0, 20.0
MISSING = frozenset({"404", "NoSuchKey", "NotFound"})
HOPELESS = {
    "403": "the credentials do not allow it",
    "AccessDenied": "the credentials do not allow it",
    "InvalidAccessKeyId": "AWS_ACCESS_KEY_ID is not known there",
    "SignatureDoesNotMatch": "AWS_SECRET_ACCESS_KEY is wrong",
    "InvalidToken": "AWS_SESSION_TOKEN does not belong to AWS_ACCESS_KEY_ID",
    "ExpiredToken": "AWS_SESSION_TOKEN has expired",
    "NoSuchBucket": "there is no such bucket",
    "404": "there is no such bucket",
    "PermanentRedirect": "the bucket is in another region: set AWS_REGION",
    "301": "the bucket is in another region: set AWS_REGION",
    "AuthorizationHeaderMalformed": "the bucket is in another region: set AWS_REGION",
}
"""Codes of refusals that trying again will not change."""
NEEDS_EXTRA = (
    "S3 needs the extra s3, which is not installed: install hexhub[s3] instead of hexhub, "
    "or aiobotocore beside it"
)


@dataclass(frozen=True, kw_only=True)
class Bucket:
    """Where the objects are. Without credentials those of the machine are used."""

    name: str
    prefix: str = ""
    region: str = "us-east-1"
    endpoint: str | None = None
    path_style: bool = False
    access_key_id: str | None = None
    secret_access_key: str | None = field(default=None, repr=False)
    session_token: str | None = field(default=None, repr=False)
    """What temporary credentials have beside the two keys."""
    encryption: str = "none"
    kms_key: str | None = None
    ca_file: Path | None = None


def check_extra(storage_type: str) -> None:
    """Raises CannotStart where objects are in S3 and what talks to it is not installed."""
    if storage_type != "local" and find_spec("aiobotocore") is None:
        raise CannotStart(NEEDS_EXTRA)


def new_client(bucket: Bucket) -> Any:
    """A context manager of a client; nothing is asked yet. Raises CannotStart without the extra s3."""
    # Imported here: only nodes with a bucket pay for it.
    try:
        from aiobotocore.config import AioConfig
        from aiobotocore.httpsession import AIOHTTPSession
    except ModuleNotFoundError:
        raise CannotStart(NEEDS_EXTRA) from None

    class Session(AIOHTTPSession):  # type: ignore[misc]
        """Adds the hub's authorities to the SDK's. The `verify` option could only replace them."""

        def _get_ssl_context(self) -> ssl.SSLContext:
            return trust_store.client_context(bucket.ca_file)

    settings = AioConfig(
        http_session_cls=Session if bucket.ca_file else AIOHTTPSession,
        connect_timeout=CONNECT_S,
        read_timeout=READ_S,
        max_pool_connections=32,
        retries={"mode": "standard", "total_max_attempts": TRIES},
        s3={"addressing_style": "path" if bucket.path_style else "virtual"},
        # For presigned addresses the SDK would take version 2 in the older regions. Buckets made
        # since June 2020, encryption by KMS and most other servers refuse that.
        signature_version="s3v4",
        # Not every server knows the newer checksums; Content-MD5 is known to all.
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
    )
    return _session().create_client(
        "s3",
        region_name=bucket.region,
        endpoint_url=bucket.endpoint,
        aws_access_key_id=bucket.access_key_id,
        aws_secret_access_key=bucket.secret_access_key,
        aws_session_token=bucket.session_token,
        config=settings,
    )


@cache
def _session() -> Any:
    """What has read the description of S3, which takes longer than all the rest of a client."""
    from aiobotocore.session import get_session

    return get_session()


def code_of(error: Exception) -> str:
    """The server's code for a failure; empty when it was no answer of the server."""
    response = getattr(error, "response", None)
    return str(response.get("Error", {}).get("Code", "")) if isinstance(response, dict) else ""
