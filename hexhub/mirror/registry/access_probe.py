"""Tests whether the upstream serves this node, by requesting files that it is known to have."""

from __future__ import annotations

from itertools import islice

from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.client.upstream import PROBED_FILES, Upstream


class AccessProbe:
    def __init__(self, upstream: Upstream, index: CacheIndex) -> None:
        self._upstream = upstream
        self._index = index

    async def run(self) -> str:
        """Test whether the upstream serves this node. Return the problem, if any."""
        names = self._index.get("names")
        known: dict[str | None, str | None]
        known = {names.path: names.etag} if names else self._sample("packages/")
        if problem := await self._probe_files(known or {None: None}):
            return problem
        # A web filter may block only archives.
        if failed := self._upstream.failed_tarballs:
            known = self._sample("tarballs/") | dict.fromkeys(failed)
            if len(known) >= PROBED_FILES and not (problem := await self._probe_files(known)):
                failed.clear()
        return problem

    def _sample(self, prefix: str) -> dict[str | None, str | None]:
        with self._index.store.view() as view:
            rows = islice(self._index.scan(view, prefix=prefix), PROBED_FILES)
            return {row.path: row.etag for row in rows}

    async def _probe_files(self, etags: dict[str | None, str | None]) -> str:
        """Return the first problem, unless the upstream serves one of these files."""
        problems = []
        for path, etag in etags.items():
            if not (problem := await self._upstream.probe_access(path, etag)):
                return ""
            problems.append(problem)
        return problems[0]
