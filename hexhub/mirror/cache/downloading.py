"""Requests one file from the upstream, conditionally if possible, and records the outcome."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import partial

import structlog

from hexhub.clock import Clock
from hexhub.errors import (
    BadUpstreamResponse,
    HubError,
    NotFound,
    SignatureFailure,
    StorageFull,
)
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.failures import Failures
from hexhub.mirror.cache.freshness import Freshness
from hexhub.mirror.cache.local_records import (
    ReceivedHeaders,
)
from hexhub.mirror.cache.policies import (
    CachePolicy,
)
from hexhub.mirror.cache.rejections import Rejections
from hexhub.mirror.cache.signature_failures import SignatureFailures
from hexhub.mirror.cache.storing import FileStorer, must_verify
from hexhub.mirror.client.progress import Progress
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.client.response_info import ResponseInfo
from hexhub.mirror.client.upstream import AccessDenied, Upstream
from hexhub.schema import CachedFile


class Downloader:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        freshness: Freshness,
        storer: FileStorer,
        failures: Failures,
        rejections: Rejections,
        signature_failures: SignatureFailures,
        answers: Counter[str],
        clock: Clock,
    ) -> None:
        self._upstream = upstream
        self._index = index
        self._freshness = freshness
        self._storer = storer
        self._failures = failures
        self._rejections = rejections
        self._signature_failures = signature_failures
        self._answers = answers
        self._now = clock.now

    async def download(
        self,
        path: str,
        policy: CachePolicy,
        settle: Callable[[CachedFile], None] | None,
        progress: Progress | None,
        *,
        lost: bool,
    ) -> CachedFile:
        """Return the file's row. `settle` receives it earlier if it is served while being stored."""
        old = self._index.get(path)
        served = False

        def received(info: ResponseInfo, row: CachedFile) -> CachedFile:
            if policy.has_headers and not served:
                self._freshness.record_headers(
                    row, ReceivedHeaders(row.checksum, self._now(), info.headers)
                )
            if policy.is_signed:
                return self._signature_failures.follow_report(row, is_reported=info.reports_failure)
            return row

        def serve_early(info: ResponseInfo, row: CachedFile) -> None:
            nonlocal served
            assert settle is not None
            settle(received(info, row))
            served = True

        async def take(fetched: Fetched) -> CachedFile:
            early = partial(serve_early, fetched.info) if settle else None
            row = await self._storer.accept(path, policy, fetched, old, early, lost=lost)
            return received(fetched.info, row)

        def unchanged(info: ResponseInfo) -> CachedFile | None:
            if rejected is not None:
                raise self._rejections.repeat(rejected)
            assert old is not None
            lacks_headers = (
                policy.has_headers
                and not info.headers
                and self._freshness.headers.are_expected(old)
            )
            return None if lacks_headers or must_verify(old, policy, info) else received(info, old)

        rejected = None if lost else self._rejections.unchanged(path)
        etag = (
            rejected.etag if rejected else self._freshness.etag(old) if old and not lost else None
        )
        request = partial(
            self._upstream.fetch,
            policy.site,
            path.removeprefix("api/"),
            take,
            size_max=policy.size_max,
            accept=policy.accept,
            urgent=old is None or lost or policy.is_list or policy.is_urgent,
            progress=(progress or Progress()) if policy.is_archive else None,
            is_read_ahead=policy.is_read_ahead,
        )
        try:
            # A proxy may omit the headers from a 304, so an insufficient one is requested in full.
            row = await request(etag=etag, unchanged=unchanged) or await request()
        except NotFound as missing:
            if not policy.is_read_ahead:
                failure = self._failures.record(path)
                failure.absent_until = self._now() + policy.absent
                failure.is_denied = isinstance(missing, AccessDenied)
            raise
        except HubError as error:
            if policy.is_signed and isinstance(error, SignatureFailure):
                self._signature_failures.add(path, error)
            # A cached failure would make clients receive the previous file, which is outdated.
            # Room for a temporary copy can return with the end of any response.
            if not (served or isinstance(error, StorageFull)):
                self._note_failure(path, policy, error)
            raise
        assert row is not None
        return row

    def _note_failure(self, path: str, policy: CachePolicy, error: HubError) -> None:
        if not policy.is_read_ahead:
            self._failures.add_error(path, error)
        if isinstance(error, BadUpstreamResponse):
            self._answers["refused"] += 1
            structlog.get_logger().warning(
                "upstream response rejected",
                upstream=self._upstream.name,
                path=path,
                reason=str(error),
            )
