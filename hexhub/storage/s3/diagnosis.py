"""Maps a failed S3 request to its likely cause and the setting that corrects it.

`/health` shows the result to anonymous callers. It is therefore built only from the constants in
this module, never from a setting's value, a response or an exception's text.

A probe ends before the SDK's retries do, so `Connection` records the failure of each attempt.
"""

from __future__ import annotations

import socket
import ssl
from collections.abc import Iterator, Mapping
from ipaddress import ip_address
from typing import NamedTuple
from urllib.parse import urlsplit

from hexhub.storage.s3.client import Bucket, error_code


class Diagnosis(NamedTuple):
    """Why requests to a bucket fail, and the operator's next step."""

    cause: str
    fix: str

    def __str__(self) -> str:
        return f"{self.cause}: {self.fix}"


STORAGE_SETTINGS = {
    "bucket": "S3_BUCKET",
    "host": "AWS_S3_HOST",
    "endpoint": "AWS_S3_HOST and AWS_S3_PORT",
    "use_http": "set AWS_S3_SCHEME=http",
    "use_https": "set AWS_S3_SCHEME=https",
    "path_style": "AWS_S3_PATH_STYLE",
    "region": "AWS_REGION",
    "key_id": "AWS_ACCESS_KEY_ID",
    "secret_key": "AWS_SECRET_ACCESS_KEY",
}
BACKUP_SETTINGS = {
    "bucket": "HEXHUB_BACKUP_DIR",
    "host": "HEXHUB_BACKUP_S3_ENDPOINT",
    "endpoint": "HEXHUB_BACKUP_S3_ENDPOINT",
    "use_http": "use http:// in HEXHUB_BACKUP_S3_ENDPOINT",
    "use_https": "use https:// in HEXHUB_BACKUP_S3_ENDPOINT",
    "path_style": "HEXHUB_BACKUP_S3_PATH_STYLE",
    "region": "HEXHUB_BACKUP_S3_REGION",
    "key_id": "HEXHUB_BACKUP_S3_ACCESS_KEY_ID",
    "secret_key": "HEXHUB_BACKUP_S3_SECRET_ACCESS_KEY",
}
ENDPOINT_KEYS = frozenset({"host", "endpoint", "use_http", "use_https"})
CREDENTIAL_KEYS = frozenset({"key_id", "secret_key"})

REGION_ERRORS = frozenset(
    {
        "301",
        "PermanentRedirect",
        "AuthorizationHeaderMalformed",
        "IllegalLocationConstraintException",
    }
)

_PERMISSIONS = "s3:PutObject, s3:GetObject, s3:DeleteObject and s3:ListBucket"
_REGION = Diagnosis("the bucket is in another region", "set {region}")
_NO_BUCKET = Diagnosis("there is no such bucket", "create it, or correct {bucket}")
_NO_CREDENTIALS = Diagnosis("no credentials were found", "set {key_id} and {secret_key}")
_NOT_S3 = Diagnosis("the server does not provide the S3 API on this port", "correct {endpoint}")
_ENCRYPTION = Diagnosis(
    "the server cannot apply the requested encryption",
    "correct HEXHUB_S3_ENCRYPTION and HEXHUB_S3_KMS_KEY",
)
_BY_CODE = {
    # The response to a HEAD request has only a status.
    "403": Diagnosis(
        "the credentials do not allow it",
        "check {key_id}, {secret_key}, their permissions and this node's clock",
    ),
    "AccessDenied": Diagnosis(
        "the credentials do not allow it", f"grant {_PERMISSIONS} to {{key_id}}, or to the role"
    ),
    "InvalidAccessKeyId": Diagnosis(
        "the access key is not known to the server", "correct {key_id}, or {host}"
    ),
    "KMS.DisabledException": Diagnosis(
        "the KMS key that encrypts the objects is disabled", "enable that key"
    ),
    "SignatureDoesNotMatch": Diagnosis("the secret key is wrong", "correct {secret_key}"),
    **dict.fromkeys(
        ("InvalidToken", "InvalidTokenId"),
        Diagnosis(
            "the session token does not belong to the access key",
            "correct or unset AWS_SESSION_TOKEN",
        ),
    ),
    "ExpiredToken": Diagnosis("the session token has expired", "replace AWS_SESSION_TOKEN"),
    "NoCredentialsError": _NO_CREDENTIALS,
    "PartialCredentialsError": _NO_CREDENTIALS,
    "NoSuchBucket": _NO_BUCKET,
    "InvalidBucketName": Diagnosis("the bucket name is invalid", "correct {bucket}"),
    "404": Diagnosis(
        "there is no such bucket, or the server does not provide the S3 API",
        "correct {bucket}, or {endpoint}",
    ),
    "405": _NOT_S3,
    "501": _NOT_S3,
    **dict.fromkeys(REGION_ERRORS, _REGION),
    "RequestTimeTooSkewed": Diagnosis(
        "the clocks of this node and the S3 server differ",
        "enable NTP on both (timedatectl set-ntp true)",
    ),
    "ProxyConnectionError": Diagnosis(
        "the proxy did not connect to the S3 server", "correct HTTPS_PROXY, HTTP_PROXY or NO_PROXY"
    ),
}
_MISREAD_BUCKET = frozenset(
    {"NoSuchBucket", "InvalidBucketName", "MalformedXML", "MethodNotAllowed", "BadRequest"}
)
"""A server that expects path-style URLs reads the start of the key as the bucket name."""
_NAME_MISMATCH, _NOT_VALID_NOW = {62, 64}, {9, 10}
"""OpenSSL's X509_V_ERR codes."""
_PLAIN_HTTP = {"WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE", "PACKET_LENGTH_TOO_LONG"}
"""OpenSSL's reasons, depending on its version, when it reads HTTP instead of a handshake."""


def diagnose(error: BaseException, bucket: Bucket, settings: Mapping[str, str]) -> Diagnosis:
    """Explain an SDK error or a timeout. `settings` names the settings that configure `bucket`."""
    found = _diagnose_response(error, bucket) or _diagnose_connection(error, bucket)
    names = {**settings, **{key: STORAGE_SETTINGS[key] for key in bucket.inherited}}
    return Diagnosis(found.cause, found.fix.format_map(names))


def _diagnose_response(error: BaseException, bucket: Bucket) -> Diagnosis | None:
    code = error_code(error)
    if code in _MISREAD_BUCKET and _may_need_path_style(bucket):
        return Diagnosis(
            "there is no such bucket, or the server requires path-style URLs",
            "set {path_style}=true, or correct {bucket}",
        )
    if known := _BY_CODE.get(code or type(error).__name__):
        return known
    if type(error).__name__ == "ParamValidationError" and "bucket name" in str(error):
        return Diagnosis(
            "the bucket name is invalid", "correct {bucket}: a bucket name contains no / or :"
        )
    if not code:
        return None
    if code == "InvalidArgument" and "API port" in str(error):  # MinIO's console
        return _NOT_S3
    if code == "400" and _uses_http(bucket) and not is_head_response(error):
        return Diagnosis("the server appears to require HTTPS", "{use_https}")
    if bucket.encryption != "none" and (code == "NotImplemented" or code.lower().startswith("kms")):
        return _ENCRYPTION
    return Diagnosis("the S3 server returns errors", "check its status and its log")


def _diagnose_connection(error: BaseException, bucket: Bucket) -> Diagnosis:
    for cause in _causes(error):
        # aiohttp's wrapper has the same base class, but no code.
        if isinstance(cause, ssl.SSLCertVerificationError) and hasattr(cause, "verify_code"):
            return _diagnose_certificate(cause.verify_code, bucket)
        if isinstance(cause, ssl.SSLError) and getattr(cause, "reason", None) in _PLAIN_HTTP:
            return Diagnosis("the server uses plain HTTP instead of HTTPS", "{use_http}")
        if isinstance(cause, socket.gaierror):
            fix = "correct {host}" if bucket.endpoint else "correct {region}, or set {host}"
            if _may_need_path_style(bucket):
                fix = "set {path_style}=true, or correct {host}"
            return Diagnosis("the host name cannot be resolved", fix)
        if isinstance(cause, ConnectionRefusedError):
            fix = "start the S3 server, or correct {endpoint}"
            return Diagnosis("the connection is refused", fix)
    if any(isinstance(cause, TimeoutError) for cause in _causes(error)):
        return Diagnosis(
            "the server does not respond in time", "check {endpoint}, the server and the firewall"
        )
    fix = "check {endpoint}, and the server's log"
    if _uses_http(bucket):  # a TLS server may close the connection without a response
        fix += "; if the server requires HTTPS, {use_https}"
    return Diagnosis("the connection failed", fix)


def _diagnose_certificate(code: int, bucket: Bucket) -> Diagnosis:
    if code in _NAME_MISMATCH:
        fix = "use a name from the certificate in {host}"
        if _may_need_path_style(bucket):
            fix = "set {path_style}=true, or " + fix
        return Diagnosis("the server's certificate is for another host name", fix)
    if code in _NOT_VALID_NOW:
        return Diagnosis(
            "the server's certificate has expired or is not valid yet",
            "renew it, or correct this node's clock",
        )
    return Diagnosis(
        "the server's certificate is not trusted",
        "add its certificate authority to HEXHUB_UPSTREAM_CA_FILE",
    )


def is_head_response(error: BaseException) -> bool:
    """Whether the error has no body, and therefore no S3 error code."""
    return getattr(error, "operation_name", None) == "HeadObject"


def _causes(error: BaseException | None) -> Iterator[BaseException]:
    """Yield an exception and those that it wraps. The SDK wraps aiohttp's, which wrap the system's."""
    for _ in range(10):  # a chain can contain a cycle
        if error is None:
            return
        yield error
        error = error.__cause__ or error.__context__


def _uses_http(bucket: Bucket) -> bool:
    return (bucket.endpoint or "").startswith("http:")


def _may_need_path_style(bucket: Bucket) -> bool:
    """Whether the bucket name is part of the host name of a server other than Amazon S3."""
    if bucket.endpoint is None or bucket.path_style:
        return False
    try:
        ip_address(urlsplit(bucket.endpoint).hostname or "")
    except ValueError:
        return True
    return False  # the SDK always uses path-style URLs with an IP address
