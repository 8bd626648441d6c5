"""Conditional requests: whether the client already has the current version."""

from __future__ import annotations

from datetime import UTC, datetime
from email.utils import parsedate_to_datetime

from aiohttp.web import BaseRequest

from hexhub.http.response_cache.cache import etag_matches


def is_fresh(request: BaseRequest, etag: str, modified: datetime | None = None) -> bool:
    """Whether the client's copy is current; an empty `If-None-Match` counts as absent."""
    tags = request.headers.get("If-None-Match", "").strip()
    since = _date(request.headers.get("If-Modified-Since")) if modified else None
    if tags and not etag_matches(tags, etag):
        return False
    if since and modified and modified.replace(microsecond=0) > since:
        return False
    return bool(tags or since)


def _date(text: str | None) -> datetime | None:
    try:
        moment = parsedate_to_datetime(text) if text else None
    except (TypeError, ValueError, OverflowError):
        return None
    return moment.replace(tzinfo=UTC) if moment and moment.tzinfo is None else moment
