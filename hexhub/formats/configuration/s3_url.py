"""Parses `s3://BUCKET/PREFIX`."""

from __future__ import annotations

import re
from dataclasses import dataclass

_URL = re.compile(r"[sS]3://([A-Za-z0-9][A-Za-z0-9._-]{1,254})(?:/([^?#\\\x00-\x1f]{0,800}))?")


@dataclass(frozen=True, slots=True)
class S3Url:
    """A bucket, and a key prefix without surrounding slashes."""

    bucket: str
    prefix: str

    def __str__(self) -> str:
        return f"s3://{self.bucket}/{self.prefix}".removesuffix("/")


def parse(text: str) -> S3Url | None:
    """Parse an S3 URL; None if the text has another scheme or none. Raises ValueError."""
    if not text.lower().startswith("s3:"):
        return None
    match = _URL.fullmatch(text)
    parts = [part for part in (match[2] or "").split("/") if part] if match else []
    if match is None or {".", ".."} & set(parts):
        raise ValueError("must have the form s3://BUCKET/PREFIX")
    return S3Url(match[1], "/".join(parts))
