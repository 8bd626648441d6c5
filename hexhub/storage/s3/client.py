"""S3 client configuration and error classification."""

from __future__ import annotations

import ssl
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from hexhub.errors import CannotStart
from hexhub.formats.configuration.s3_url import S3Url
from hexhub.runtime.outbound import trust_store
from hexhub.storage.s3 import retries

READ_S = 20.0
MISSING = frozenset({"404", "NoSuchKey", "NotFound"})
NEEDS_EXTRA = (
    "S3 requires the s3 extra, which is not installed: install hexhub[s3] instead of hexhub, "
    "or add aiobotocore to the environment"
)


@dataclass(frozen=True, kw_only=True)
class Bucket:
    """Bucket settings. Without credentials, the SDK's default credential chain is used."""

    name: str
    prefix: str = ""
    region: str = "us-east-1"
    endpoint: str | None = None
    path_style: bool = False
    access_key_id: str | None = None
    secret_access_key: str | None = field(default=None, repr=False)
    session_token: str | None = field(default=None, repr=False)
    """Required with temporary credentials."""
    encryption: str = "none"
    kms_key: str | None = None
    ca_file: Path | None = None
    inherited: frozenset[str] = field(default=frozenset(), compare=False)
    """The keys of `diagnosis.BACKUP_SETTINGS` for which a backup uses the storage's settings."""


def check_extra(storage_type: str, backup_dir: object = None) -> None:
    """Raise CannotStart if storage or backups need the `s3` extra and it is not installed."""
    needed = storage_type != "local" or isinstance(backup_dir, S3Url)
    if needed and find_spec("aiobotocore") is None:
        raise CannotStart(NEEDS_EXTRA)


def new_client(bucket: Bucket, connect_s: float) -> Any:
    """Return an async context manager for a client. Raises CannotStart without the `s3` extra."""
    # Imported lazily: the SDK is optional and slow to load.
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
        connect_timeout=connect_s,
        read_timeout=READ_S,
        max_pool_connections=32,
        retries={"mode": "standard", "total_max_attempts": retries.TRIES},
        s3={"addressing_style": "path" if bucket.path_style else "virtual"},
        # The SDK would presign URLs with version 2 in older regions. Buckets created since June
        # 2020, KMS encryption and most other servers reject that.
        signature_version="s3v4",
        # Not every server supports the newer checksums; all support Content-MD5.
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
    """The shared SDK session. Loading the service model is the slowest part of creating a client."""
    from aiobotocore.session import get_session

    session = get_session()
    parsers = session.get_component("response_parser_factory")
    parsers.set_parser_defaults(timestamp_parser=_parse_timestamp)
    session.register("needs-retry.s3", retries.throttle_delay)
    return session


def _parse_timestamp(value: object) -> Any:
    """The SDK's general parser would take most of the time of a listing."""
    if isinstance(value, str) and value.endswith("Z"):
        with suppress(ValueError):
            return datetime.fromisoformat(value)
    from botocore.utils import parse_timestamp

    return parse_timestamp(value)


def preload() -> None:
    """Import the SDK and load its models, which is too slow for a running event loop."""
    if find_spec("aiobotocore") is not None:
        loader = _session().get_component("data_loader")
        loader.load_data_with_path("endpoints")
        for model in ("service-2", "endpoint-rule-set-1"):
            loader.load_service_model("s3", model, api_version=None)


async def delete_object(client: Any, **request: str) -> dict[str, Any]:
    """Delete a key or one version, if it exists. Google Cloud Storage returns 404 otherwise."""
    try:
        return dict(await client.delete_object(**request))
    except Exception as error:
        if error_code(error) not in {*MISSING, "NoSuchVersion"}:
            raise
        return {"ResponseMetadata": getattr(error, "response", {}).get("ResponseMetadata", {})}


def error_code(error: BaseException) -> str:
    """The S3 error code of an exception; empty if the server did not respond."""
    response = getattr(error, "response", None)
    return str(response.get("Error", {}).get("Code", "")) if isinstance(response, dict) else ""


def is_rejection(error: Exception) -> bool:
    """Whether the server refused a request, as opposed to being down or overloaded."""
    response = getattr(error, "response", None) or {}
    status = response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
    return bool(status == 501 or (300 <= status < 500 and status not in (408, 429)))
