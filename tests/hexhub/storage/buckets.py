"""An S3 server in a thread, behind a fault-injecting proxy.

With TEST_S3_SERVER another server is used, such as MinIO at http://127.0.0.1:9000; TEST_S3_KEY and
TEST_S3_SECRET are its credentials.
"""

from __future__ import annotations

import asyncio
import io
import os
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from threading import Thread
from unittest.mock import patch

from aiobotocore.httpsession import AIOHTTPSession
from aiohttp import ClientSession, ClientTimeout
from aiohttp.web import BaseRequest, Response, Server, ServerRunner, StreamResponse, TCPSite
from moto.moto_server.werkzeug_app import MotoRequestHandler, create_backend_app
from werkzeug.serving import make_server

from hexhub.storage.s3.client import Bucket
from hexhub.storage.s3.storage import PROBE_INTERVAL_S, S3Storage

CODES = {
    404: "NoSuchUpload",
    403: "AccessDenied",
    429: "TooManyRequests",
    500: "InternalError",
    503: "SlowDown",
}
KEYS = {
    "access_key_id": os.environ.get("TEST_S3_KEY", "AKIAEXAMPLE"),
    "secret_access_key": os.environ.get("TEST_S3_SECRET", "example"),
}

_build_verify_context = AIOHTTPSession._build_verify_context
_verify_contexts = {}


def _verify_context(session):
    """The SDK would load all public authorities for each client, even for plain HTTP."""
    if type(session) is not AIOHTTPSession:  # it has the hub's authorities
        return _build_verify_context(session)
    if session._verify not in _verify_contexts:
        _verify_contexts[session._verify] = _build_verify_context(session)
    return _verify_contexts[session._verify]


class _Handler(MotoRequestHandler):
    def log(self, *_):
        pass


@contextmanager
def server() -> Iterator[str]:
    """The URL of the configured S3 server, or else of an empty, temporary one."""
    if named := os.environ.get("TEST_S3_SERVER"):
        yield named
        return
    # Moto's own server searches all its services for each request.
    running = make_server("127.0.0.1", 0, create_backend_app("s3"), True, request_handler=_Handler)
    thread = Thread(target=running.serve_forever, args=(0.01,))
    thread.start()
    try:
        with patch.object(AIOHTTPSession, "_build_verify_context", _verify_context):
            yield f"http://127.0.0.1:{running.port}"
    finally:
        running.shutdown()
        thread.join()


async def make_bucket(server: str, **more: str) -> Bucket:
    """A new bucket of that server."""
    name = f"hub-{uuid.uuid4().hex[:12]}"
    bucket = Bucket(name=name, endpoint=server, path_style=True, **KEYS, **more)
    storage = await S3Storage.connect(bucket)
    await storage.connection.client.create_bucket(Bucket=name)
    await storage.close()
    return bucket


@dataclass
class Faults:
    """The faults that the proxy injects. `seen` has the method and path of every request."""

    statuses: list[int] = field(default_factory=list)
    """Return these statuses instead of forwarding; 0 closes the connection."""
    cut_after: list[int] = field(default_factory=list)
    """Truncate response bodies after this many bytes."""
    flip: bool = False
    """Corrupt one byte of each object's body."""
    down: bool = False
    latency_s: float = 0.0
    missing_is_403: bool = False
    """Respond as S3 does without permission to list the bucket."""
    lose_completion: bool = False
    """Complete the next multipart upload, drop the response, and then forget the upload."""
    completed: set[str] = field(default_factory=set)
    refuse_completion: bool = False
    """Fail to complete multipart uploads."""
    keep_versions: bool = False
    """Deny the deletion of object versions."""
    no_delete_markers: bool = False
    """Omit the header of a delete marker, as Google Cloud Storage does."""
    refuse: Callable[[BaseRequest], tuple[int, str] | None] = lambda request: None
    """Returns the status and error code for a request that must fail."""
    seen: list[tuple[str, str]] = field(default_factory=list)
    tokens: set[str | None] = field(default_factory=set)
    """The session tokens of all requests."""


@asynccontextmanager
async def faulty(upstream: str) -> AsyncIterator[tuple[str, Faults]]:
    """A proxy in front of a server, and its faults."""
    faults = Faults()
    async with ClientSession(auto_decompress=False, timeout=ClientTimeout(total=30)) as session:

        async def handle(request: BaseRequest) -> StreamResponse:
            faults.seen.append((request.method, request.path))
            faults.tokens.add(request.headers.get("X-Amz-Security-Token"))
            await asyncio.sleep(faults.latency_s)
            if faults.down or (faults.statuses and faults.statuses[0] == 0):
                if not faults.down:
                    faults.statuses.pop(0)
                assert request.transport is not None
                request.transport.abort()
                return Response()
            completes = request.method == "POST" and "uploadId" in request.query
            if (faults.refuse_completion and completes) or (
                faults.keep_versions and "versionId" in request.query
            ):
                await request.content.read()
                return _refused(503 if completes else 403)
            if completes and request.query["uploadId"] in faults.completed:
                await request.content.read()
                return _refused(404)
            if request.headers.get("Expect", "").lower() == "100-continue":
                await request.writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
                request.writer.output_size = 0
            if refusal := faults.refuse(request):
                await request.content.read()
                return _refused(*refusal)
            if faults.statuses:
                await request.content.read()
                return _refused(faults.statuses.pop(0))
            return await _passed(request, session, upstream, faults)

        runner = ServerRunner(Server(handle))
        await runner.setup()
        await TCPSite(runner, "127.0.0.1", 0).start()
        port = runner.addresses[0][1]
        try:
            yield f"http://127.0.0.1:{port}", faults
        finally:
            await runner.cleanup()


def _refused(status: int, code: str = "") -> Response:
    body = f"<Error><Code>{code or CODES[status]}</Code></Error>".encode()
    return Response(status=status, body=body, content_type="application/xml")


async def _passed(
    request: BaseRequest, session: ClientSession, upstream: str, faults: Faults
) -> StreamResponse:
    # The Host header remains the proxy's, because it is signed.
    headers = {k: v for k, v in request.headers.items() if k.lower() != "expect"}
    body = await request.content.read()
    async with session.request(
        request.method,
        upstream + request.raw_path,
        headers=headers,
        data=io.BytesIO(body) if body else None,
    ) as found:
        data = await found.read()
        retained = {
            k: v
            for k, v in found.headers.items()
            if k.lower() not in ("transfer-encoding", "connection", "date", "server")
        }
        if faults.no_delete_markers:
            retained = {k: v for k, v in retained.items() if k.lower() != "x-amz-delete-marker"}
        if faults.flip and request.method == "GET" and data and "list-type" not in request.raw_path:
            data = bytes([data[0] ^ 1]) + data[1:]
        if faults.lose_completion and request.method == "POST" and "uploadId" in request.query:
            faults.lose_completion = False
            faults.completed.add(request.query["uploadId"])
            assert request.transport is not None
            request.transport.abort()
            return Response()
        status = found.status
        if faults.missing_is_403 and request.method == "HEAD" and status == 404:
            status = 403
        response = StreamResponse(status=status, headers=retained)
        await response.prepare(request)
        if request.method == "GET" and faults.cut_after:
            await response.write(data[: faults.cut_after.pop(0)])
            assert request.transport is not None
            request.transport.abort()
            return response
        if request.method != "HEAD":
            await response.write(data)
        await response.write_eof()
        return response


async def probe(storage: S3Storage) -> bool:
    """Whether the bucket is writable, according to a new probe."""
    storage.clock.advance(PROBE_INTERVAL_S + 0.1)
    return await storage.writable()
