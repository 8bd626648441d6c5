"""Allowed sources, and the rows of the files and Git repositories that were fetched from them."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from itertools import takewhile
from typing import TypeVar

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.budget import Budget
from hexhub.errors import BadUpstreamResponse, Forbidden, Invalid, Malformed, NotFound
from hexhub.formats.network import outbound_url
from hexhub.formats.network.outbound_url import OutboundUrl
from hexhub.schema import AllowedSource, SourceFile, SourceRepository

Content = TypeVar("Content", SourceFile, SourceRepository)

SOURCES_MAX = 500


class NotAllowed(Forbidden):
    """A URL is below no allowed source. The message names the command that allows it."""

    def __init__(self, url: OutboundUrl) -> None:
        # A forge's repository has two segments, and its release files are below them.
        prefix = replace(url, segments=url.segments[: min(2, len(url.segments))]).without_git()
        super().__init__(
            f"{url.location} is not below an allowed source. An administrator can allow it: "
            f"hexhub mirror source add {prefix.url}"
        )


def parse(text: str) -> OutboundUrl:
    """Parse a source's URL prefix. Raises Invalid."""
    try:
        url = outbound_url.parse(text).without_git()
    except Malformed as error:
        raise Invalid({"url": str(error)}) from None
    with suppress(ValueError):  # host names are checked whenever they are resolved
        if ipaddress.ip_address(url.host).is_link_local:
            raise Invalid({"url": "must not be a link-local address"})
    return url


def allow(tx: Transaction, origin: Origin, text: str, now: datetime) -> AllowedSource:
    """Add a source, or change its scheme. Raises Invalid."""
    url = parse(text)
    before = tx.get(AllowedSource, url.location)
    if before is not None and before.scheme == url.scheme:
        return before
    if before is None and tx.count(AllowedSource) >= SOURCES_MAX:
        raise Invalid({"url": f"exceeds the limit of {SOURCES_MAX} sources: use shorter prefixes"})
    row = AllowedSource(location=url.location, scheme=url.scheme, created_at=now)
    tx.put(row)
    audit.record(tx, origin, "source.add", {"url": row.url}, now)
    return row


def disallow(tx: Transaction, origin: Origin, location: str, now: datetime) -> AllowedSource:
    """Remove a source. Its content is retained, but no longer served. Raises NotFound."""
    row = tx.get(AllowedSource, location)
    if row is None:
        raise NotFound(f"{location} is not an allowed source")
    tx.delete(row)
    tx.mark_revocation()
    audit.record(tx, origin, "source.remove", {"url": row.url}, now)
    return row


def find(view: View, url: OutboundUrl) -> AllowedSource | None:
    """Return the longest source whose whole path segments are a prefix of the URL's."""
    for length in range(len(url.segments), -1, -1):
        prefix = replace(url, segments=url.segments[:length]).without_git()
        if (row := view.get(AllowedSource, prefix.location)) is not None:
            return row
    return None


def require_allowed(view: View, url: OutboundUrl) -> OutboundUrl:
    """Return the URL with the scheme of its source. Raises NotAllowed."""
    source = find(view, url)
    if source is None:
        raise NotAllowed(url)
    return replace(url, scheme=source.scheme)


def record_file(tx: Transaction, row: SourceFile, *, is_signed: bool) -> SourceFile:
    """Store a downloaded file. Only a checksum from a signed package can replace a pin."""
    before = tx.get(SourceFile, row.location)
    if before is not None and before.checksum != row.checksum and not is_signed:
        raise pin_mismatch(row.location)
    if before is not None and before.checksum == row.checksum and not before.evicted:
        return before
    if before is not None:
        row = msgspec.structs.replace(row, prefetched=before.prefetched)
    tx.put(row)
    return row


def pin_mismatch(location: str) -> BadUpstreamResponse:
    """Return the error for a file that has changed since its first download."""
    return BadUpstreamResponse(
        f"{location} differs from its first download. An administrator can accept the change: "
        f"hexhub mirror source evict https://{location}"
    )


def record_uses(tx: Transaction, locations: Iterable[str], now: datetime) -> None:
    """Record that files were served."""
    for location in locations:
        if (row := tx.get(SourceFile, location)) is not None:
            tx.put(msgspec.structs.replace(row, used_at=now))


def mark_prefetched(tx: Transaction, location: str) -> None:
    """Make the quota evict a file last."""
    if (row := tx.get(SourceFile, location)) is not None:
        tx.put(msgspec.structs.replace(row, prefetched=True))


def evict_for_quota(tx: Transaction, locations: Iterable[str]) -> None:
    """Release the content of files, and retain their pins."""
    for location in locations:
        if (row := tx.get(SourceFile, location)) is not None:
            tx.put(msgspec.structs.replace(row, evicted=True))


def record_repository(
    tx: Transaction, before: SourceRepository | None, row: SourceRepository
) -> bool:
    """Replace a repository. Returns False if it has changed, since commits could then be lost."""
    if tx.get(SourceRepository, row.location) != before:
        return False
    tx.put(row)
    return True


def record_access(tx: Transaction, location: str, inaccessible_since: datetime | None) -> None:
    """Record that the origin has begun to refuse a stored repository, or serves it again."""
    row = tx.get(SourceRepository, location)
    if row is not None and bool(row.inaccessible_since) != bool(inaccessible_since):
        tx.put(msgspec.structs.replace(row, inaccessible_since=inaccessible_since))


def inaccessible_repositories(view: View) -> list[SourceRepository]:
    """Return the served repositories that may have newer, private commits at their origins."""
    rows = (row for row in view.scan(SourceRepository) if row.inaccessible_since)
    return [row for row in rows if find(view, outbound_url.parse(row.url))]


def content_below(view: View, table: type[Content], location: str) -> Iterator[Content]:
    """Yield the rows at or below a location."""
    if (row := view.get(table, location)) is not None:
        yield row
    prefix = f"{location}/"
    yield from takewhile(
        lambda row: row.location.startswith(prefix), view.scan(table, after=(prefix,))
    )


def evict(tx: Transaction, origin: Origin, location: str, now: datetime) -> tuple[int, bool]:
    """Delete one batch of the content at or below a location. Returns its count, and if more remain."""
    budget, count = Budget(tx), 0
    for rows in (
        content_below(tx, SourceFile, location),
        content_below(tx, SourceRepository, location),
    ):
        for row in budget.take(rows):
            tx.delete(row)
            count += 1
    if count:
        audit.record(tx, origin, "source.evict", {"location": location, "count": count}, now)
    return count, budget.has_more
