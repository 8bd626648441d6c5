"""Requests one file from the upstream, conditionally if possible, and records the outcome."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import replace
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
from hexhub.formats.repository.key_chain import HEADER, Freshness as Validity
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
from hexhub.mirror.cache.storing import FileStorer
from hexhub.mirror.client.progress import Progress
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.client.response_info import ResponseInfo
from hexhub.mirror.client.upstream import AccessDenied, Upstream
from hexhub.mirror.signatures.advice import is_header_failure
from hexhub.mirror.signatures.trust import Trust
from hexhub.schema import CachedFile


class Downloader:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        trust: Trust,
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
        self._trust = trust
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
        old, trust = self._index.get(path), self._trust
        served = False

        def received(info: ResponseInfo, freshness: Validity | None, row: CachedFile) -> CachedFile:
            if freshness is not None and info.freshness is not None and not served:
                fields = ((HEADER, info.freshness),)
                self._freshness.record_headers(
                    row, ReceivedHeaders(row.checksum, self._now(), fields, freshness)
                )
            if policy.is_signed:
                return self._signature_failures.follow_report(row, is_reported=info.reports_failure)
            return row

        def serve_early(info: ResponseInfo, freshness: Validity | None, row: CachedFile) -> None:
            nonlocal served
            assert settle is not None
            settle(received(info, freshness, row))
            served = True

        async def take(fetched: Fetched) -> CachedFile:
            freshness = None
            if policy.is_signed:
                fetched, freshness = await self._admit(path, policy, fetched, old, lost=lost)
            early = partial(serve_early, fetched.info, freshness) if settle else None
            row = await self._storer.accept(path, policy, fetched, old, early, lost=lost)
            return received(fetched.info, freshness, row)

        async def unchanged(info: ResponseInfo) -> CachedFile | None:
            if rejected is not None:
                raise self._rejections.repeat(rejected)
            assert old is not None
            if not policy.is_signed:
                return old
            try:
                freshness = await trust.admit_unchanged(old, info.freshness)
            except SignatureFailure:
                return None
            # That may have updated the key lists.
            return None if trust.must_verify(old) else received(info, freshness, old)

        if policy.is_signed and trust.chain is not None and not self._upstream.settings.offline:
            trust.chain.update_soon()  # beside the request, so that it adds no round trip
        rejected = None if lost else self._rejections.unchanged(path)
        is_conditional = old and not lost and not (policy.is_signed and trust.must_verify(old))
        own_etag = self._freshness.etag(old) if old and is_conditional else None
        etag = rejected.etag if rejected else own_etag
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
            # A proxy may omit the header from a 304, so an insufficient one is requested in full.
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

    async def _admit(
        self,
        path: str,
        policy: CachePolicy,
        fetched: Fetched,
        old: CachedFile | None,
        *,
        lost: bool,
    ) -> tuple[Fetched, Validity | None]:
        """Verify the signature and the header of a registry file."""
        trust, header = self._trust, fetched.info.freshness
        # Without an admission, the row does not show that the key is still the same.
        same = old if old and old.checksum == fetched.checksum and old.admission else None
        try:
            if same is not None and not trust.must_verify(same):
                freshness = await trust.admit_unchanged(same, header)
                if not trust.must_verify(same):  # that may have updated the key lists
                    return fetched, freshness
            verified = await trust.admit(path, fetched.read, fetched.size, header)
        except HubError as error:
            if same is not None and lost:  # serving a cached file needs no valid response
                await self._storer.restore(same, policy, fetched)
            if isinstance(error, SignatureFailure) and old and policy.differs:
                error.hides_changes = await policy.differs(old, fetched)
            # The same file can arrive with a valid header next time.
            if isinstance(error, BadUpstreamResponse) and not is_header_failure(error):
                self._rejections.add(path, fetched, error)
            raise
        return replace(fetched, verified=verified), verified.freshness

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
