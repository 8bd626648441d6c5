"""Responds to Git clients from a stored repository, or from its origin if that has more."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing, suppress
from dataclasses import dataclass
from pathlib import Path

from hexhub.clock import Clock
from hexhub.errors import HubError
from hexhub.mirror.sources import git_program, git_relay
from hexhub.mirror.sources.origin import Origins

CLIENTS_MAX = 32

_REVIEW_REF = re.compile(rb"ref-prefix refs/(?:pull|pull-requests|merge-requests|changes|notes)/")
_UNKNOWN_OBJECT = re.compile(rb"[0-9a-f]{4}ERR upload-pack: not our ref")


@dataclass(frozen=True, slots=True)
class GitRequest:
    """A request of the smart HTTP protocol. Without a body, it lists the refs."""

    headers: Mapping[str, str]
    body: bytes | None = None


class GitServer:
    def __init__(self, origins: Origins, clock: Clock) -> None:
        self._clock = clock
        self._origins = origins
        self.clients = asyncio.Semaphore(CLIENTS_MAX)
        """Limits the git processes that serve clients."""

    async def respond(
        self, folder: Path, url: str, request: GitRequest
    ) -> AsyncGenerator[bytes, None]:
        """Yield the response's body. `url` is the repository's origin.

        Pull requests and unknown commits are relayed but not stored. A forge serves the commits of
        every fork, so any user could otherwise add them to the copy that all others fetch.
        """
        body = request.body or b""
        async with aclosing(self._run(folder, request)) as stored:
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

    async def _run(self, folder: Path, request: GitRequest) -> AsyncGenerator[bytes, None]:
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
        program = git_program.stream(folder, "http-backend", stdin=body, variables=variables)
        head: bytes | None = b""
        async with self.clients, aclosing(program):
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
