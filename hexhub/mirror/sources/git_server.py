"""Responds to Git clients from a stored repository, or from its origin if that has more."""

from __future__ import annotations

import asyncio
import hashlib
import re
from collections.abc import AsyncGenerator, Hashable, Mapping
from contextlib import AsyncExitStack, aclosing, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from weakref import WeakValueDictionary

import structlog

from hexhub.clock import Clock
from hexhub.errors import HubError
from hexhub.mirror.sources import git_program, git_relay
from hexhub.mirror.sources.git_copies import LocalCopies
from hexhub.mirror.sources.git_output import SharedOutput
from hexhub.mirror.sources.origin import Origins
from hexhub.schema import SourceRepository

PACKS_MAX = 4
"""Packfiles that are built at a time. Each needs about 0.5 KB of memory per object."""
PACED_MAX = 12
"""Further packfiles, which lack disk space, and are therefore built at their clients' pace."""
PACED_WAIT_S = 10.0
LISTINGS_MAX = 8
"""Ref lists have their own limit, so that they never wait for a packfile."""

_REVIEW_REF = re.compile(rb"ref-prefix refs/(?:pull|pull-requests|merge-requests|changes|notes)/")
_UNKNOWN_OBJECT = re.compile(rb"[0-9a-f]{4}ERR upload-pack: not our ref")


@dataclass(frozen=True, slots=True)
class GitRequest:
    """A request of the smart HTTP protocol. Without a body, it lists the refs."""

    headers: Mapping[str, str]
    body: bytes | None = None


class GitServer:
    def __init__(self, origins: Origins, copies: LocalCopies, clock: Clock) -> None:
        self._clock = clock
        self._origins = origins
        self._copies = copies
        self.packs = asyncio.Semaphore(PACKS_MAX)
        self.paced = asyncio.Semaphore(PACED_MAX)
        self.listings = asyncio.Semaphore(LISTINGS_MAX)
        self._outputs = WeakValueDictionary[Hashable, SharedOutput]()

    async def respond(
        self, row: SourceRepository, folder: Path, url: str, request: GitRequest
    ) -> AsyncGenerator[bytes, None]:
        """Yield the response's body. `url` is the repository's origin.

        Pull requests and unknown commits are relayed but not stored. A forge serves the commits of
        every fork, so any user could otherwise add them to the copy that all others fetch.
        """
        body = request.body or b""
        async with aclosing(self._read(row, folder, request)) as stored:
            first = await anext(stored, b"")
            if not (_UNKNOWN_OBJECT.match(first) or _lists_review_ref(body)):
                yield first
                async for chunk in stored:
                    yield chunk
                return
            # Reading the rest releases the git process before the wait for the origin.
            fallback = first + b"".join([chunk async for chunk in stored])
        async with aclosing(git_relay.forward(self._origins, url, request.headers, body)) as chunks:
            with suppress(HubError, TimeoutError):  # Git detects a response that ends early
                async with asyncio.timeout(self._clock.timings.git_relay_wait_s):
                    first = await anext(chunks, fallback)
                fallback = b""
                yield first
                async for chunk in chunks:
                    yield chunk
        if fallback:
            yield fallback

    async def _read(
        self, row: SourceRepository, folder: Path, request: GitRequest
    ) -> AsyncGenerator[bytes, None]:
        """Yield git's response. Identical requests for the same refs share one process."""
        sent, is_listing = request.headers, request.body is None
        variables = {
            "GIT_PROJECT_ROOT": str(folder),
            "GIT_HTTP_EXPORT_ALL": "1",
            "GIT_PROTOCOL": "version=2" if "version=2" in sent.get("Git-Protocol", "") else "",
            "REQUEST_METHOD": "GET" if is_listing else "POST",
            "PATH_INFO": "/info/refs" if is_listing else git_relay.FETCH,
            "QUERY_STRING": "service=git-upload-pack",
            "CONTENT_TYPE": "application/x-git-upload-pack-request",
            "HTTP_CONTENT_ENCODING": "gzip" if "gzip" in sent.get("Content-Encoding", "") else "",
        }
        body = request.body or b""
        digest = hashlib.sha256(body).digest()
        key = (row.id, row.refs, row.head, row.packs, digest, *variables.values())
        with self._copies.pinned(row.id):
            output = self._outputs.get(key)
            if output is None or not output.is_shareable:
                slots = self.listings if is_listing or git_relay.is_listing(body) else self.packs
                held = AsyncExitStack()
                program = self._run(held, slots, folder, body, variables)
                output = SharedOutput(
                    program, folder, self._copies.reserve, partial(self._pace, held)
                )
                self._outputs[key] = output
            async with aclosing(output.read()) as chunks:
                async for chunk in chunks:
                    yield chunk

    async def _pace(self, held: AsyncExitStack) -> None:
        """Free a process's slot for other fetches, because it now depends on its slowest client."""
        try:
            async with asyncio.timeout(PACED_WAIT_S):
                await self.paced.acquire()
        except TimeoutError:
            structlog.get_logger().warning(
                "Git fetch aborted: too many fetches lack disk space; enlarge the data volume"
            )
            raise
        await held.aclose()
        held.callback(self.paced.release)

    async def _run(
        self,
        held: AsyncExitStack,
        slots: asyncio.Semaphore,
        folder: Path,
        body: bytes,
        variables: Mapping[str, str],
    ) -> AsyncGenerator[bytes, None]:
        program = git_program.stream(folder, "http-backend", stdin=body, variables=variables)
        head: bytes | None = b""
        async with held, aclosing(program):
            await held.enter_async_context(slots)
            # Git reports a bad request, such as an unknown commit, in its own output.
            with suppress(git_program.GitFailed):
                async for chunk in program:
                    if head is not None:  # skip the CGI headers
                        head, end, chunk = (head + chunk).partition(b"\r\n\r\n")
                        head = None if end else head
                    if chunk:
                        yield chunk


def _lists_review_ref(body: bytes) -> bool:
    return git_relay.is_listing(body) and _REVIEW_REF.search(body) is not None
